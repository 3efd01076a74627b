package coord

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/storage/batch"
)

// Config configures a Runtime.
type Config struct {
	Logger *slog.Logger
	// Host defaults to the system clock and real goroutines.
	Host Host
	// CommitTimeout is how long a write may wait for its commit.
	CommitTimeout time.Duration
	// Codec compresses the batches; the zero value is no compression.
	Codec batch.Codec
	// Loaded is called, with no lock held, after a partition's log is replayed and its shard is active. May be nil.
	Loaded func(partition int32)
	// ParallelLoads limits the concurrent loads of small logs; 0 means defaultParallelLoads.
	ParallelLoads int
}

const (
	defaultParallelLoads = 4
	// loadWaitTimeout is how long requests wait for their shard to load, measured from when this broker became the leader.
	// After that they fail with a retriable error. Waiting is worthwhile because most loads finish before a client would
	// have retried.
	loadWaitTimeout = 200 * time.Millisecond
	// passingLoadRetry is the backoff after a load failed for lack of memory or disk space, or because the log awaits a
	// repair. It is short, because these causes pass by themselves.
	passingLoadRetry = time.Second
	// failedLoadRetry is the backoff after a load failed for any other reason.
	failedLoadRetry = time.Minute
	// loadReadBytes is the number of bytes per read while a log is loaded.
	loadReadBytes = 1 << 20
	// maxDecompressedBytes limits the decompressed size of one batch of an internal topic.
	maxDecompressedBytes = 64 << 20
)

// Runtime holds the shards that this broker coordinates.
type Runtime[M Machine] struct {
	cfg        Config
	newMachine func(partition, leaderEpoch int32) M
	loadQueues *loadQueues
	loads      sync.WaitGroup
	shortLoads sync.WaitGroup // tracks all loads, except those whose log turns out to be large
	watchers   watchers
	unloading  atomic.Pointer[func(partition, leaderEpoch int32, m M)]

	mu     sync.RWMutex
	shards map[int32]*shard[M]
	closed bool
}

// New returns a Runtime without shards. newMachine creates an empty machine for a partition under a leader epoch.
func New[M Machine](cfg Config, newMachine func(partition, leaderEpoch int32) M) *Runtime[M] {
	cfg.Host = cfg.Host.OrDefault()
	if cfg.ParallelLoads <= 0 {
		cfg.ParallelLoads = defaultParallelLoads
	}
	return &Runtime[M]{
		cfg: cfg, newMachine: newMachine,
		loadQueues: newLoadQueues(cfg.ParallelLoads), shards: map[int32]*shard[M]{},
	}
}

func (r *Runtime[M]) output() *Output {
	h := &r.cfg.Host
	return &Output{Now: h.NowMillis(), Wall: h.WallMillis(), Real: h.RealMillis()}
}

// LoadEmpty creates the shard of a newly created partition without reading its log. The shard is active on return. Any
// previous shard of the partition is unloaded.
func (r *Runtime[M]) LoadEmpty(partition, leaderEpoch int32, log Log) {
	if s := r.add(partition, leaderEpoch, log); s != nil {
		s.activate(r.newMachine(partition, leaderEpoch), -1)
	}
}

// Load creates the shard of a partition for a leader epoch. The log is replayed in the background, once the load
// reaches the front of the queue or a request arrives for the partition. Any previous shard of the partition is
// unloaded, even if it is still loading, and none of its state is reused.
func (r *Runtime[M]) Load(partition, leaderEpoch int32, log Log) {
	s := r.add(partition, leaderEpoch, log)
	if s == nil {
		return
	}
	r.shortLoads.Add(1)
	counted := sync.OnceFunc(r.shortLoads.Done)
	r.cfg.Host.Go(&r.loads, func() {
		defer counted()
		release := r.loadQueues.acquire(log, s.loaded, counted)
		if release == nil {
			return // a request has already triggered the load, or the shard was unloaded
		}
		defer release()
		s.load()
		// If a request has already started the load, s.load returns immediately. Hold the slot until that load has finished.
		<-s.loaded
	})
}

// loadNow starts a load immediately, bypassing the queue.
func (r *Runtime[M]) loadNow(s *shard[M]) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.closed {
		r.cfg.Host.Go(&r.loads, s.load)
	}
}

func (r *Runtime[M]) add(partition, leaderEpoch int32, log Log) *shard[M] {
	s := &shard[M]{runtime: r, partition: partition, leaderEpoch: leaderEpoch, log: log, state: loading,
		loadRequestedAt: r.cfg.Host.RealMillis(), loaded: make(chan struct{})}
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return nil
	}
	s.hold = r.cfg.Host.Hold()
	old := r.shards[partition]
	r.shards[partition] = s
	r.mu.Unlock()
	if old != nil {
		old.unload()
	}
	return s
}

// Unload unloads a partition's shard. Delayed requests and later operations fail with ErrNotCoordinator.
func (r *Runtime[M]) Unload(partition int32) {
	r.mu.Lock()
	s := r.shards[partition]
	delete(r.shards, partition)
	r.mu.Unlock()
	if s != nil {
		s.unload()
	}
}

// Close unloads all shards and waits for running loads to finish. Nothing can be loaded afterwards.
func (r *Runtime[M]) Close() {
	r.mu.Lock()
	r.closed = true
	shards := r.shards
	r.shards = nil
	r.mu.Unlock()
	for _, p := range slices.Sorted(maps.Keys(shards)) {
		shards[p].unload()
	}
	r.loads.Wait()
}

// AwaitLoads waits for all running loads, except those of large logs. Large logs can take seconds, and the caller would
// meanwhile keep the clients of all other shards waiting.
func (r *Runtime[M]) AwaitLoads() { r.shortLoads.Wait() }

// Partitions lists the partitions that have a shard, including loading ones, in order.
func (r *Runtime[M]) Partitions() []int32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Sorted(maps.Keys(r.shards))
}

// LeaderEpoch returns the leader epoch of a partition's shard; ok is false if there is none.
func (r *Runtime[M]) LeaderEpoch(partition int32) (epoch int32, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s := r.shards[partition]
	if s == nil {
		return -1, false
	}
	return s.leaderEpoch, true
}

// shardOf returns a partition's shard, or ErrNotCoordinator if there is none.
func (r *Runtime[M]) shardOf(partition int32) (*shard[M], error) {
	r.mu.RLock()
	s := r.shards[partition]
	r.mu.RUnlock()
	if s == nil {
		return nil, fmt.Errorf("%w: partition %d", ErrNotCoordinator, partition)
	}
	return s, nil
}

// DoLoaded runs an internal operation, as opposed to a client request. It does not wait for a load, and it runs even if
// this broker cannot confirm that it is still the leader.
func (r *Runtime[M]) DoLoaded(partition int32, op func(m M, out *Output)) error {
	s, err := r.shardOf(partition)
	if err != nil {
		return err
	}
	return s.do(op, false)
}

// Do runs a client request on a shard. If this broker may have lost the partition's leadership, Do returns
// ErrNotCoordinator without running op, because another coordinator may have newer state. If the shard is loading, Do
// waits for the load. It returns ErrLoading if the load hasn't finished within loadWaitTimeout of the call to Load.
//
// A Kafka request that op may reject must use Serve instead.
func (r *Runtime[M]) Do(partition int32, op func(m M, out *Output)) error {
	s, err := r.shardOf(partition)
	if err != nil {
		return err
	}
	return s.do(op, true)
}
