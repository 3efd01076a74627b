package sharecoord

import (
	"encoding/base64"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// StateTopic is the internal topic that holds the share partitions.
const StateTopic = "__share_group_state"

// Deps is what a Service needs from the broker.
type Deps struct {
	// Partitions returns how many partitions the state topic has; 0 if it doesn't exist yet.
	Partitions func() int32
	Topics     Topics
	// Expected lists the topics that are about to be imported. It may be nil.
	Expected Expected
	// Prune deletes the records below an offset from a partition of the state topic.
	Prune func(partition int32, before int64)
	// Host defaults to the system clock and real goroutines.
	Host coord.Host
}

// Service is the share coordinator of a broker. It executes operations on the share partitions whose state is stored in
// a __share_group_state partition that this broker leads; other operations fail with NOT_COORDINATOR. All methods are
// safe for concurrent use.
type Service struct {
	cfg     Config
	deps    Deps
	runtime *coord.Runtime[*Shard]

	mu     sync.Mutex
	closed bool
	queues map[int32]*shardQueue
	// drains tracks the goroutines that drain queues. None starts after closed is set.
	drains sync.WaitGroup
}

// shardQueue holds the operations that wait for a shard. Operations that arrive during a write are combined into the
// next batch.
type shardQueue struct {
	waiting []*Operation
	// busy is set while a goroutine is draining the queue.
	busy bool
}

// New returns a coordinator that has no shards yet.
func New(cfg Config, log *slog.Logger, deps Deps) *Service {
	deps.Host = deps.Host.OrDefault()
	if deps.Expected == nil {
		deps.Expected = func() map[[16]byte]bool { return nil }
	}
	s := &Service{cfg: cfg, deps: deps, queues: map[int32]*shardQueue{}}
	s.runtime = coord.New(coord.Config{Host: deps.Host, Logger: log, Codec: cfg.Codec,
		CommitTimeout: time.Duration(cfg.WriteTimeoutMillis) * time.Millisecond},
		func(partition, _ int32) *Shard {
			return newShard(cfg, log, partition, deps.Topics, deps.Expected,
				func(before int64) { deps.Prune(partition, before) })
		})
	return s
}

// Runtime returns the runtime that holds the shards. The caller loads and unloads them as this broker gains and loses
// the leadership of their partitions.
func (s *Service) Runtime() *coord.Runtime[*Shard] { return s.runtime }

// Close unloads all shards. Later operations get NOT_COORDINATOR.
func (s *Service) Close() {
	s.runtime.Close()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.drains.Wait()
}

// String returns the key in FindCoordinator's format: group, topic ID and partition (Kafka's SharePartitionKey).
func (k Key) String() string {
	return k.Group + ":" + base64.RawURLEncoding.EncodeToString(k.TopicID[:]) + ":" + strconv.Itoa(int(k.Partition))
}

// PartitionFor returns the partition of the state topic that is responsible for a share partition.
func (s *Service) PartitionFor(k Key) int32 {
	n := s.cfg.NumPartitions
	if has := s.deps.Partitions(); has > 0 {
		n = has
	}
	return coord.PartitionFor(k.String(), n)
}

// Do executes operations. Operations on the same share partition are executed in call order.
func (s *Service) Do(ops []*Operation) {
	if len(ops) == 1 {
		s.queue(s.PartitionFor(ops[0].Key), ops)
		return
	}
	byShard := map[int32][]*Operation{}
	for _, op := range ops {
		shard := s.PartitionFor(op.Key)
		byShard[shard] = append(byShard[shard], op)
	}
	for _, shard := range slices.Sorted(maps.Keys(byShard)) {
		s.queue(shard, byShard[shard])
	}
}

func (s *Service) queue(shard int32, ops []*Operation) {
	s.mu.Lock()
	q := s.queues[shard]
	if q == nil {
		q = &shardQueue{}
		s.queues[shard] = q
	}
	full := len(q.waiting) >= s.cfg.Limits.Queued
	if !full {
		q.waiting = append(q.waiting, ops...)
	}
	busy := q.busy
	q.busy = true
	s.mu.Unlock()
	if full {
		fail(ops, kerr.CoordinatorNotAvailable.Code)
	}
	if busy || !s.executeQueued(shard, q) {
		return
	}
	// More operations have arrived. Hand them to a goroutine, so that the caller can return.
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.drains.Add(1)
	}
	s.mu.Unlock()
	drain := func() {
		for s.executeQueued(shard, q) {
		}
	}
	if closed {
		drain()
		return
	}
	s.deps.Host.Go(&s.drains, func() {
		defer s.drains.Done()
		drain()
	})
}

// executeQueued executes the waiting operations, and reports whether more have arrived in the meantime.
func (s *Service) executeQueued(shard int32, q *shardQueue) (more bool) {
	s.mu.Lock()
	ops := q.waiting
	q.waiting = nil
	s.mu.Unlock()
	failAll := func(err error) { fail(ops, coord.ResponseCode(err)) }
	s.runtime.Serve(shard, failAll, func(m *Shard, out *coord.Output, guard coord.Guard) {
		m.Do(out, guarded(ops, guard))
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	q.busy = len(q.waiting) > 0
	return q.busy
}

// guarded returns copies of the operations whose results pass through the guard, each on its own.
func guarded(ops []*Operation, guard coord.Guard) []*Operation {
	copies := make([]*Operation, len(ops))
	for i, op := range ops {
		own := guard.Or(func(err error) { op.Done(op.Kind.failed(coord.ResponseCode(err))) })
		copies[i] = new(*op)
		copies[i].Done = func(a Result) { own.Send(func() { op.Done(a) }, a.Code) }
	}
	return copies
}

func fail(ops []*Operation, code int16) {
	var a Result
	for i, op := range ops {
		if i == 0 || op.Kind != ops[i-1].Kind {
			a = op.Kind.failed(code)
		}
		op.Done(a)
	}
}

// DeletedTopics removes the share partitions of deleted topics.
func (s *Service) DeletedTopics(ids map[[16]byte]bool) {
	for _, shard := range s.runtime.Partitions() {
		// A shard that is still loading checks for deleted topics later.
		_ = s.runtime.DoLoaded(shard, func(m *Shard, out *coord.Output) { m.deletedTopics(out, ids) })
	}
}
