package sim

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// serve starts the handlers.
func (b *broker) serve() {
	b.server = server.New(&b.w.World, b.Process, b, b.groups, &handlers.Handlers{
		NodeID: nodeID, Static: b.w.static, WallMillis: b.w.WallMillis, ProducerIDs: b, Transactions: b.txns,
		Admission: b.admission, Markers: b.markers,
	})
	b.server.Mistakes, b.server.Sees, b.server.Fetched = b.w.cfg.Faulty.Mistakes, b.tamper, b.w.Marks
}

// Image implements server.Broker.
func (b *broker) Image() *metadata.Image { return b.w.img }

// Partition implements server.Broker.
func (b *broker) Partition(tp storage.TopicPartition) (handlers.Partition, error) {
	return checkedPartition{b.parts[tp], b}, nil
}

// checkedPartition wraps a partition for the handlers, and checks its results.
type checkedPartition struct {
	*replica.Partition
	b *broker
}

func (p checkedPartition) AppendBatches(rs []replica.AppendRequest, done []storage.Appended) {
	w := p.b.w
	for i, r := range rs {
		switch {
		case w.cfg.Faulty.SkipVerified:
			rs[i].Verified = nil
		case w.cfg.Faulty.AnyFirstSequence && r.Verified != nil:
			rs[i].Verified = new(*r.Verified)
			rs[i].Verified.FromZero = false
		}
	}
	stopped := p.b.logs[p.Name()].Err() != nil
	p.Partition.AppendBatches(rs, done)
	for _, d := range done {
		if stopped && d.Err == nil && p.Committed(d.Info.LastOffset, d.Info.LeaderEpoch) {
			w.Broken("Fail-stop", "%v acknowledges offset %d after its first error", p.Name(), d.Info.FirstOffset)
		}
	}
}

func (p checkedPartition) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	if w := p.b.w; !w.cfg.Faulty.LastStableAtHighWatermark || r.Isolation != replica.ReadCommitted || !w.Chance(0.2) {
		return p.Partition.Read(r)
	}
	r.Isolation = replica.ReadUncommitted
	result, err := p.Partition.Read(r)
	// Still return the aborted transactions, so that the injected bug affects only the last stable offset.
	if err == nil {
		result.Aborted, _ = p.b.logs[p.Name()].AbortedTxns(r.Offset, result.Records.Next)
	}
	return result, err
}

// tamper injects the bugs that are equivalent to a broker misreading a request.
func (b *broker) tamper(r *wire.Request) {
	faulty := &b.w.cfg.Faulty
	switch req := r.Body.(type) {
	case *kmsg.EndTxnRequest:
		if faulty.EndAnyEpoch {
			if d, found, err := b.txns.Describe(req.TransactionalID); err == nil && found {
				req.ProducerID, req.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		if faulty.OffsetsBeforeMarker {
			b.commitWithoutTransaction(req)
		}
	case *kmsg.OffsetCommitRequest:
		if faulty.AnyMemberCommits {
			b.impersonateMember(req)
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		if faulty.GivenUpAtOnce && req.ActiveTasks != nil {
			req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		}
	}
}

// commitWithoutTransaction commits the only offset of a request outside of its transaction.
func (b *broker) commitWithoutTransaction(req *kmsg.TxnOffsetCommitRequest) {
	t, p := req.Topics[0], kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = t.Partitions[0].Partition, t.Partitions[0].Offset
	b.groups.OffsetCommit(groupcoord.Caller{}, &kmsg.OffsetCommitRequest{
		Version: 8, Group: req.Group, Generation: req.Generation, MemberID: req.MemberID, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: t.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}},
	}, func(*kmsg.OffsetCommitResponse) {})
}

// impersonateMember rewrites a commit so that it appears to come from a current member of the consumer group.
func (b *broker) impersonateMember(req *kmsg.OffsetCommitRequest) {
	describe := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{req.Group}}
	b.groups.ConsumerGroupDescribe(groupcoord.Caller{}, describe, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		for _, m := range resp.Groups[0].Members {
			req.MemberID, req.Generation, req.Version = m.MemberID, m.MemberEpoch, 9
		}
	})
}
