package brokers

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
)

// coordinators holds a broker's coordinators and their inter-broker clients, assembled as in package broker.
type coordinators struct {
	*txncoord.Service
	groups *groupcoord.Service
	// local writes markers into this broker's partitions. WriteTxnMarkers requests use it.
	local     *txncoord.LocalMarkers
	admission *txncoord.Admission
	// transactions and offsets are the two coordinators' internal topics. A shard is loaded while this broker leads its
	// partition.
	transactions, offsets *coord.Topic
	// following is set while the shards are notified of a metadata change. A load that starts during the notification is
	// delayed.
	following bool
	// known is set after the first change, which contains the whole metadata.
	known bool
}

func (l *life) coordinate(logger *slog.Logger) {
	t := &coordinators{}
	l.coordinators = t
	host := l.CoordinatorHost(l.n.wall)
	host.Go = func(_ *sync.WaitGroup, f func()) {
		if t.following {
			l.Later(l.w.Between(0, 400*events.Millisecond), "load", f)
			return
		}
		f()
	}
	gc := groupcoord.DefaultConfig()
	gc.InitialRebalanceDelayMillis, gc.MinSessionTimeoutMillis = 100, 100
	t.groups = groupcoord.NewHosted(host, func() string { return fmt.Sprintf("%016x", l.w.Rand.Uint64()) }, gc, logger,
		groupcoord.ImageTopics(l.Image, l.w.static, l.n.id))
	if !l.w.cfg.Faulty.OldOffsets {
		t.groups.SetReadBarrier(l.awaitLatestMetadata)
	}
	t.local = &txncoord.LocalMarkers{
		Partition: func(tp storage.TopicPartition) (txncoord.MarkerPartition, error) {
			p, err := l.hosted(tp)
			return markedPartition{p, l}, err
		},
		OffsetsTopic: groupcoord.OffsetsTopic, EndTransaction: t.groups.EndTransaction, WallMillis: l.n.wall,
	}
	t.Service = txncoord.New(txncoord.DefaultConfig(), logger, txncoord.Deps{
		Partitions: func() int32 {
			if topic := l.img.Topic(txncoord.StateTopic); topic != nil {
				return int32(len(topic.Partitions))
			}
			return 0
		},
		ProducerIDs: l, Host: host,
		Markers: txncoord.NewClusterMarkers(l.n.id, t.local, l.leaderOf, l.newPeers()),
	})
	t.admission = txncoord.NewAdmission(l.n.id, t.Service, func(partition int32) (int32, bool) {
		node, _, ok := l.leaderOf(storage.TopicPartition{Topic: txncoord.StateTopic, Partition: partition})
		return node, ok
	}, l.newPeers(), host)
	t.transactions, t.offsets = l.coordinatorTopic(txncoord.StateTopic), l.coordinatorTopic(groupcoord.OffsetsTopic)
}

// coordinatorTopic describes a coordinator's topic on this broker.
func (l *life) coordinatorTopic(name string) *coord.Topic {
	topic := &coord.Topic{
		Name: name, NodeID: l.n.id, MaxBatchBytes: func() int { return storage.DefaultLogConfig().MaxMessageBytes },
		Partition: func(partition int32) (coord.Partition, error) {
			p, err := l.hosted(storage.TopicPartition{Topic: name, Partition: partition})
			if err != nil {
				return nil, err
			}
			l.w.stats.Coordinators++
			return p, nil
		},
		Failed: func(partition int32, err error) {
			if !l.Dead && l.n != l.w.damaged {
				l.w.Broken("Progress", "node %d can't take up partition %d of %s: %v", l.n.id, partition, name, err)
			}
		},
	}
	if !l.w.cfg.Faulty.UnconfirmedErrors {
		topic.AwaitLatestMetadata = l.awaitLatestMetadata
	}
	return topic
}

// follow loads and unloads the coordinators' shards after a metadata change.
func (t *coordinators) follow(d metadata.Delta) {
	t.following = true
	coord.ApplyDelta(t.groups.Runtime(), t.offsets, d, t.known)
	coord.ApplyDelta(t.Runtime(), t.transactions, d, t.known)
	t.following, t.known = false, true
}

func (t *coordinators) close() {
	t.admission.Close()
	t.Close()
	t.groups.Close()
}

// hosted returns a partition that this broker has.
func (l *life) hosted(tp storage.TopicPartition) (*replica.Partition, error) {
	return l.hosting.Partition(tp.Topic, tp.Partition)
}

func (l *life) leaderOf(tp storage.TopicPartition) (node, epoch int32, ok bool) {
	p := l.img.Partition(tp.Topic, tp.Partition)
	if p == nil {
		return -1, -1, false
	}
	return p.Leader, p.LeaderEpoch, true
}

// NextProducerID is part of txncoord.ProducerIDs. The controller allocates blocks of IDs, and never reuses one.
func (l *life) NextProducerID(context.Context) (int64, error) {
	l.w.nextPID++
	return l.w.nextPID, nil
}
