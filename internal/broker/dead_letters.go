package broker

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/share/deadletter"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// deadLetterTopics finds the dead-letter topics of share groups and appends to them (deadletter.Cluster).
type deadLetterTopics struct {
	s *state
	// peers is a dedicated client for dead letters, because these produce requests wait for the commit and would block
	// other requests.
	peers interbroker.Requester
}

// deadLetterTopic returns the name of a group's dead-letter topic, "" if it has none.
func deadLetterTopic(group config.Layers) string {
	return group.Effective(config.Group, "errors.deadletterqueue.topic.name")
}

// Topic implements deadletter.Cluster.
func (t deadLetterTopics) Topic(ctx context.Context, group string) (deadletter.Topic, error) {
	img := t.s.node.Image()
	l := img.GroupLayers(t.s.broker.cfg.Static, t.s.broker.cfg.NodeID, group)
	name := deadLetterTopic(l)
	prefix := l.Effective(config.Broker, "errors.deadletterqueue.topic.name.prefix")
	switch {
	case name == "":
		return deadletter.Topic{}, errors.New("the group no longer has a dead-letter topic configured")
	case strings.HasPrefix(name, "__"):
		return deadletter.Topic{}, fmt.Errorf("topic %s is internal, so it can't be a dead-letter topic", name)
	case !strings.HasPrefix(name, prefix):
		return deadletter.Topic{}, fmt.Errorf("the name of dead-letter topic %s doesn't start with %s "+
			"(errors.deadletterqueue.topic.name.prefix)", name, prefix)
	}
	if img.Topic(name) == nil {
		if !l.Bool(config.Broker, "errors.deadletterqueue.auto.create.topics.enable") {
			return deadletter.Topic{}, fmt.Errorf("dead-letter topic %s doesn't exist; create it, or set "+
				"errors.deadletterqueue.auto.create.topics.enable=true", name)
		}
		if err := t.create(ctx, name); err != nil {
			return deadletter.Topic{}, fmt.Errorf("failed to create dead-letter topic %s: %w", name, err)
		}
		img = t.s.node.Image()
	}
	topic, of := img.Topic(name), img.Layers(t.s.broker.cfg.Static, t.s.broker.cfg.NodeID, name)
	if topic == nil || !of.Bool(config.Topic, "errors.deadletterqueue.group.enable") {
		return deadletter.Topic{}, fmt.Errorf("topic %s is not enabled as a dead-letter topic; set "+
			"errors.deadletterqueue.group.enable=true on it", name)
	}
	return deadletter.Topic{Name: name, Partitions: int32(len(topic.Partitions)),
		MaxBatchBytes: of.Int(config.Topic, "max.message.bytes"),
		CopyRecords:   l.Bool(config.Group, "errors.deadletterqueue.copy.record.enable")}, nil
}

func (t deadLetterTopics) create(ctx context.Context, name string) error {
	enabled, createTime := "true", "CreateTime"
	result, err := t.s.node.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: name, Partitions: -1,
		ReplicationFactor: -1, ClampReplicas: t.s.broker.cfg.ClampReplicas, Configs: []metadata.ConfigValue{
			{Key: "errors.deadletterqueue.group.enable", Value: &enabled},
			{Key: "message.timestamp.type", Value: &createTime},
		}}}})
	if err != nil {
		return err
	}
	for _, row := range result.([]metadata.CreatedTopic) {
		if row.Err != nil && row.Err.Kafka != kerr.TopicAlreadyExists {
			return row.Err
		}
	}
	return nil
}

// TopicName implements deadletter.Cluster.
func (t deadLetterTopics) TopicName(id [16]byte) string {
	if topic := t.s.node.Image().TopicByID(id); topic != nil {
		return topic.Name
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// Append implements deadletter.Cluster.
func (t deadLetterTopics) Append(ctx context.Context, topic string, partition int32, raw []byte) error {
	leader, ok := t.s.leaderOf(storage.TopicPartition{Topic: topic, Partition: partition})
	appended := make(chan error, 1)
	switch {
	case !ok:
		return replica.ErrUnknownTopicOrPartition
	case leader < 0:
		return deadletter.ErrTryAgain
	case leader == t.s.broker.cfg.NodeID:
		p, err := t.s.node.Partition(topic, partition)
		if err != nil {
			return markRetriable(err)
		}
		parsed, err := batch.Parse(raw)
		if err != nil {
			return err
		}
		info, err := p.Append(replica.AppendRequest{Batch: parsed, Acks: -1})
		if err != nil {
			return markRetriable(err)
		}
		if already, _ := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, func(err error) { appended <- err }); already {
			return nil
		}
	default:
		t.peers.Request(leader, produceOf(topic, partition, raw), func(r kmsg.Response, err error) {
			if resp, ok := r.(*kmsg.ProduceResponse); ok && err == nil {
				appended <- kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
				return
			}
			appended <- errors.Join(deadletter.ErrTryAgain, err)
		})
	}
	select {
	case err := <-appended:
		return markRetriable(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// markRetriable marks an error as retriable if it was caused by a leader change.
func markRetriable(err error) error {
	if errors.Is(err, replica.ErrNotLeader) || errors.Is(err, kerr.NotLeaderForPartition) ||
		errors.Is(err, replica.ErrNotEnoughReplicas) || errors.Is(err, kerr.NotEnoughReplicas) {
		return errors.Join(deadletter.ErrTryAgain, err)
	}
	return err
}

// produceVersion is the version of the Produce requests for dead letters. They need no feature of a later version.
const produceVersion = 9

// deadLetterCommitTimeout is how long another broker may take to commit dead letters. It is much longer than the time
// needed to fence a failed follower, because a retry can duplicate the records.
const deadLetterCommitTimeout = 30 * time.Second

func produceOf(topic string, partition int32, raw []byte) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = produceVersion, -1, int32(deadLetterCommitTimeout.Milliseconds())
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, raw
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, []kmsg.ProduceRequestTopicPartition{p}
	r.Topics = []kmsg.ProduceRequestTopic{t}
	return r
}
