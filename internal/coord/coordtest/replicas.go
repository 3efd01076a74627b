package coordtest

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Replicas simulates the replicas of some topics on several brokers. They are real partitions with in-memory logs,
// which replicate from their leaders. The test chooses the leaders (SetLeader) and when each broker learns of a change
// (PublishMetadata), so brokers can have stale metadata.
type Replicas struct {
	t     testing.TB
	topic map[string]*metadata.TopicInfo
	nodes []*replicaNode // the index is the node ID

	copying sync.Mutex
	work    chan struct{}
	done    sync.WaitGroup

	mu       sync.Mutex
	isolated map[int32]bool
}

type replicaNode struct {
	id      int32
	manager *dirs.Manager
	parts   map[storage.TopicPartition]*replica.Partition
	// known is this node's current view of the partitions.
	known       map[storage.TopicPartition]*metadata.PartitionInfo
	subscribers []func(d metadata.Delta)
}

// NewReplicas returns topics with the given numbers of partitions, all led by broker 0.
func NewReplicas(t testing.TB, nodes int, topics map[string]int) *Replicas {
	r := &Replicas{t: t, topic: map[string]*metadata.TopicInfo{}, work: make(chan struct{}, 1), isolated: map[int32]bool{}}
	var all []int32
	for id := range int32(nodes) {
		all = append(all, id)
		m, err := dirs.OpenManager(context.Background(), dirs.ManagerConfig{
			FS: vfs.NewMem(vfs.MemOptions{}), Dirs: []string{"/data"}, NodeID: id, Logger: slog.New(slog.DiscardHandler),
			NowMillis: nowMillis,
		})
		if err != nil {
			t.Fatal(err)
		}
		r.nodes = append(r.nodes, &replicaNode{
			id: id, manager: m, parts: map[storage.TopicPartition]*replica.Partition{},
			known: map[storage.TopicPartition]*metadata.PartitionInfo{},
		})
	}
	n := byte(0)
	for name, partitions := range topics {
		n++
		topic := &metadata.TopicInfo{Name: name, ID: metadata.TopicID{15: n}}
		for i := range int32(partitions) {
			info := &metadata.PartitionInfo{Replicas: all, ISR: all}
			topic.Partitions = append(topic.Partitions, info)
			for _, node := range r.nodes {
				tp := storage.TopicPartition{Topic: name, Partition: i}
				host := &replica.Host{NodeID: node.id, NowMillis: nowMillis, LagMillis: 1 << 40,
					// The test may elect any replica, so every election counts as unclean.
					Metadata: &metadatatest.View{Unclean: new(int32(math.MaxInt32))},
					Open: func(*replica.Partition) (*storage.Log, error) {
						return node.manager.Open(tp, topic.ID, storage.DefaultLogConfig())
					},
					Background: func(f func()) { f() },
					FlushLater: func(p *replica.Partition, _ int64) { p.Flush() }}
				p := replica.NewPartition(host, tp, topic.ID, info, 0, &replica.TopicStats{})
				if _, err := node.manager.Open(tp, topic.ID, storage.DefaultLogConfig()); err != nil {
					t.Fatal(err)
				}
				node.parts[tp], node.known[tp] = p, info
				p.WatchEnd(r)
			}
		}
		r.topic[name] = topic
	}
	stop := make(chan struct{})
	r.done.Go(func() {
		for {
			select {
			case <-r.work:
				r.replicate()
			case <-stop:
				return
			}
		}
	})
	t.Cleanup(func() {
		for _, node := range r.nodes {
			for _, p := range node.parts {
				p.UnwatchEnd(r)
				p.Stop(replica.ErrShuttingDown)
			}
		}
		close(stop)
		r.done.Wait()
		for _, node := range r.nodes {
			_ = node.manager.Close()
		}
	})
	return r
}

// Partition returns a broker's replica.
func (r *Replicas) Partition(node int32, topic string, partition int32) (*replica.Partition, error) {
	p := r.nodes[node].parts[storage.TopicPartition{Topic: topic, Partition: partition}]
	if p == nil {
		return nil, replica.ErrUnknownTopicOrPartition
	}
	return p, nil
}

// Leader returns the leader of a partition, according to a broker's metadata.
func (r *Replicas) Leader(node int32, tp storage.TopicPartition) (leader int32, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	info := r.nodes[node].known[tp]
	if info == nil {
		return -1, false
	}
	return info.Leader, true
}

// Subscribe registers a callback for each metadata change on a broker. The first call contains the broker's entire
// metadata.
func (r *Replicas) Subscribe(node int32, onChange func(d metadata.Delta)) {
	n := r.nodes[node]
	var d metadata.Delta
	for _, t := range r.topic {
		d.CreatedTopics = append(d.CreatedTopics, t)
		for i, info := range t.Partitions {
			d.Partitions = append(d.Partitions, metadata.PartitionChange{Topic: t, Partition: int32(i), New: info})
		}
	}
	n.subscribers = append(n.subscribers, onChange)
	onChange(d)
}

// SetLeader makes a broker the leader of a partition, and returns the new leader epoch. If node is -1, the partition
// has no leader. isr is the new ISR; if it is omitted, all replicas are in sync. No broker knows about the change until
// PublishMetadata is called.
func (r *Replicas) SetLeader(topic string, partition, node int32, isr ...int32) int32 {
	t := r.topic[topic]
	old := t.Partitions[partition]
	info := *old
	info.Leader, info.LeaderEpoch, info.PartitionEpoch = node, old.LeaderEpoch+1, old.PartitionEpoch+1
	info.ISR = old.Replicas
	if len(isr) > 0 {
		info.ISR = isr
	}
	next := *t
	next.Partitions = slices.Clone(t.Partitions)
	next.Partitions[partition] = &info
	r.topic[topic] = &next
	return info.LeaderEpoch
}

// PublishMetadata sends the latest metadata to the given brokers, or to all brokers if there are no arguments.
func (r *Replicas) PublishMetadata(nodes ...int32) {
	if len(nodes) == 0 {
		for _, n := range r.nodes {
			nodes = append(nodes, n.id)
		}
	}
	for _, id := range nodes {
		n := r.nodes[id]
		var d metadata.Delta
		for _, t := range r.topic {
			for i, info := range t.Partitions {
				tp := storage.TopicPartition{Topic: t.Name, Partition: int32(i)}
				if n.known[tp] == info {
					continue
				}
				d.Partitions = append(d.Partitions, metadata.PartitionChange{Topic: t, Partition: int32(i), Old: n.known[tp],
					New: info})
				n.parts[tp].Update(info, 1)
				r.mu.Lock()
				n.known[tp] = info
				r.mu.Unlock()
			}
		}
		for _, onChange := range n.subscribers {
			onChange(d)
		}
	}
	r.Wake(0, false)
}

// Isolate stops all replication to and from a broker until Reconnect is called.
func (r *Replicas) Isolate(node int32) { r.setIsolated(node, true) }

// Reconnect undoes Isolate.
func (r *Replicas) Reconnect(node int32) { r.setIsolated(node, false) }

func (r *Replicas) setIsolated(node int32, isolated bool) {
	r.mu.Lock()
	r.isolated[node] = isolated
	r.mu.Unlock()
	if !isolated {
		r.Wake(0, false)
		return
	}
	r.copying.Lock()   // waits until the current replication ends
	r.copying.Unlock() //nolint:staticcheck // the lock is taken only to wait for its holder
}

func (r *Replicas) isIsolated(node int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isolated[node]
}

// Wake implements replica.Watcher.
func (r *Replicas) Wake(int64, bool) {
	wake.Signal(r.work)
}

// replicate runs one round of replication from leaders to followers.
func (r *Replicas) replicate() {
	for _, node := range r.nodes {
		for tp, p := range node.parts {
			r.copying.Lock()
			if f, ok := p.Following(); ok && !r.isIsolated(node.id) && !r.isIsolated(f.Leader) {
				if err := replicateOne(node.id, p, r.nodes[f.Leader].parts[tp], f); err != nil {
					r.t.Errorf("replicating %v to broker %d: %v", tp, node.id, err)
				}
			}
			r.copying.Unlock()
		}
	}
}

func replicateOne(id int32, p, leader *replica.Partition, f replica.FollowerPosition) error {
	for {
		got, err := leader.ReadAsReplica(replica.ReplicaRead{
			ReplicaID: id, ReplicaEpoch: -1, Offset: f.Offset, LogStart: f.LogStart, MaxBytes: 1 << 20, AtLeastOne: true,
			CurrentLeaderEpoch: f.LeaderEpoch, LastFetchedEpoch: f.LastFetchedEpoch,
		})
		switch {
		case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrFencedLeaderEpoch),
			errors.Is(err, replica.ErrUnknownLeaderEpoch), errors.Is(err, replica.ErrShuttingDown):
			return nil // wait until both brokers know the new leader
		case err != nil:
			return err
		case got.Diverging != nil:
			err = p.ApplyDiverging(f.LeaderEpoch, *got.Diverging, replica.Fetched{LogStart: got.LogStartOffset,
				Compaction: got.Compaction})
		default:
			records, e := metadata.AppendRecords(nil, got.Records)
			if e != nil {
				return e
			}
			err = p.Replicated(f.LeaderEpoch, records, got.HighWatermark, got.LogStartOffset)
		}
		if errors.Is(err, replica.ErrFencedLeaderEpoch) || errors.Is(err, replica.ErrShuttingDown) {
			return nil
		}
		if errors.Is(err, replica.ErrResigning) {
			return nil // the test has elected a leader without all committed records, and decides about the ISR
		}
		if err != nil {
			return err
		}
		before := f
		var ok bool
		if f, ok = p.Following(); !ok || f == before {
			return nil
		}
	}
}

func nowMillis() int64 { return time.Now().UnixMilli() }
