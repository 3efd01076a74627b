package broker

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

var errLeaderUnavailable = errors.New("the partition's leader is unavailable")

// appendOnLeader appends a batch on a partition's leader, which may be another broker, and waits for the commit. After
// an error, the batch may have been appended.
func (s *state) appendOnLeader(ctx context.Context, peers interbroker.Requester, topic string, partition int32,
	raw []byte) error {
	leader, ok := s.leaderOf(storage.TopicPartition{Topic: topic, Partition: partition})
	appended := make(chan error, 1)
	switch {
	case !ok:
		return replica.ErrUnknownTopicOrPartition
	case leader < 0:
		return errLeaderUnavailable
	case leader == s.broker.cfg.NodeID:
		p, err := s.node.Partition(topic, partition)
		if err != nil {
			return err
		}
		parsed, err := batch.Parse(raw)
		if err != nil {
			return err
		}
		info, err := p.Append(replica.AppendRequest{Batch: parsed, Acks: -1})
		if err != nil {
			return err
		}
		if already, _ := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, func(err error) { appended <- err }); already {
			return nil
		}
	default:
		peers.Request(leader, produceOf(topic, partition, raw), func(r kmsg.Response, err error) {
			if resp, ok := r.(*kmsg.ProduceResponse); ok && err == nil {
				appended <- kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
				return
			}
			appended <- errors.Join(errLeaderUnavailable, err)
		})
	}
	select {
	case err := <-appended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// produceVersion is the version of the Produce requests to other brokers. They need no feature of a later version.
const produceVersion = 9

// remoteCommitTimeout is how long another broker may take to commit a batch. It is much longer than the time
// needed to fence a failed follower, because a retry can duplicate the records.
const remoteCommitTimeout = 30 * time.Second

func produceOf(topic string, partition int32, raw []byte) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = produceVersion, -1, int32(remoteCommitTimeout.Milliseconds())
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, raw
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, []kmsg.ProduceRequestTopicPartition{p}
	r.Topics = []kmsg.ProduceRequestTopic{t}
	return r
}
