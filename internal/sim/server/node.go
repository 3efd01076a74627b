package server

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// node replaces cluster.Node for the handlers.
type node struct{ s *Server }

func (n node) Image() *metadata.Image { return n.s.b.Image() }

func (n node) ApplyingImage() *metadata.Image { return n.s.b.Image() }

func (n node) Subscribe(fn func(metadata.Delta, *metadata.Image)) {
	fn(n.Image().FullDelta(), n.Image())
	n.s.subscribers = append(n.s.subscribers, fn)
}

func (n node) Do(ctx context.Context, op metadata.Operation) (result any, err error) {
	if !n.s.p.Await(ctx, time.Minute, func(done func()) {
		n.s.b.Decide(op, func(r any, e error) {
			result, err = r, e
			done()
		})
	}) {
		return nil, context.DeadlineExceeded
	}
	return result, err
}

func (n node) Partition(topic string, partition int32) (handlers.Partition, error) {
	p, err := n.s.b.Partition(storage.TopicPartition{Topic: topic, Partition: partition})
	if err != nil {
		return nil, err
	}
	return preemptedPartition{mistakenPartition{p, n.s}, n.s}, nil
}

func (node) MoveReplica(string, int32, string) error { return errors.ErrUnsupported }

func (node) RecordReplicaFetch(int32) {}

func (node) Endpoint(_ *wire.Conn, b *metadata.BrokerInfo) (host string, port int32, ok bool) {
	return "localhost", 9092 + b.ID, true
}

// On a real broker, other connections' requests can run between a handler's transaction check and its append.
// descheduled is the probability of that in the simulation.
const descheduled = 0.2

type preemptedPartition struct {
	handlers.Partition
	s *Server
}

func (p preemptedPartition) AppendBatches(rs []replica.AppendRequest, done []storage.Appended) {
	if w := p.s.w; rs[0].Verified != nil && w.Chance(descheduled) {
		p.s.p.Sleep(w.Delay())
	}
	p.Partition.AppendBatches(rs, done)
}

type preemptedGroups struct {
	*groupcoord.Service
	s *Server
}

func (g preemptedGroups) TxnOffsetCommit(r *kmsg.TxnOffsetCommitRequest, verified *storage.TxnPoint,
	done func(*kmsg.TxnOffsetCommitResponse)) {
	commit := func() { g.Service.TxnOffsetCommit(r, verified, done) }
	if w := g.s.w; w.Chance(descheduled) {
		g.s.p.Later(w.Delay(), "descheduled", commit)
		return
	}
	commit()
}
