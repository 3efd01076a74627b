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
	// Host defaults to the process's own.
	Host Host
	// CommitTimeout is how long a write may wait for its commit.
	CommitTimeout time.Duration
	// Codec compresses the batches; the zero value is no compression.
	Codec batch.Codec
	// Loaded is called, with no lock held, after a partition's log is replayed and its shard is active. May be nil.
	Loaded func(partition int32)
	// ParallelLoads is how many shards with short logs may load at the same time; 0 means defaultParallelLoads.
	ParallelLoads int
}

const (
	defaultParallelLoads = 4
	// loadWaitTimeout is how long requests wait for a load, counted from when the partition was taken over. After that
	// they get a retriable error. Most loads finish before a client would retry.
	loadWaitTimeout = 200 * time.Millisecond
	// noSpaceLoadRetry is the wait before a load is retried that had no memory or disk space to open the log. Such a
	// retry costs nothing.
	noSpaceLoadRetry = time.Second
	// failedLoadRetry is the wait before a load is retried that failed for any other reason.
	failedLoadRetry = time.Minute
	// loadReadBytes is how much of a log a load reads at a time.
	loadReadBytes = 1 << 20
	// maxDecompressedBytes limits one compressed batch of an internal topic.
	maxDecompressedBytes = 64 << 20
)

// Runtime holds the shards that this broker coordinates.
type Runtime[M Machine] struct {
	cfg        Config
	newMachine func(partition, leaderEpoch int32) M
	loadQueues *loadQueues
	loads      sync.WaitGroup
	shortLoads sync.WaitGroup // loads that aren't known to be long
	watchers   watchers
	unloading  atomic.Pointer[func(partition, leaderEpoch int32, m M)]

	mu     sync.RWMutex
	shards map[int32]*shard[M]
	closed bool
}

// New returns a Runtime without shards. newMachine creates an empty machine for a partition under a leader epoch.
func New[M Machine](cfg Config, newMachine func(partition, leaderEpoch int32) M) *Runtime[M] {
	cfg.Host = cfg.Host.OrProcess()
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

// LoadEmpty takes over a partition that was just created. It reads nothing, and the shard is active when it returns. An
// earlier shard of the partition is unloaded.
func (r *Runtime[M]) LoadEmpty(partition, leaderEpoch int32, log Log) {
	if s := r.add(partition, leaderEpoch, log); s != nil {
		s.activate(r.newMachine(partition, leaderEpoch), -1)
	}
}

// Load takes over a partition under a leader epoch. It replays the log in the background, when it reaches the front of
// the queue or a request arrives for the partition. An earlier shard of the partition is unloaded, even while it loads;
// the new shard uses nothing of it.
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
			return // a request has loaded it already, or it was unloaded
		}
		defer release()
		s.load()
		<-s.loaded // a request may have started the load
	})
}

// loadNow starts a load without waiting for its turn.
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

// Unload gives a partition up. Parked requests and later operations fail with ErrNotCoordinator.
func (r *Runtime[M]) Unload(partition int32) {
	r.mu.Lock()
	s := r.shards[partition]
	delete(r.shards, partition)
	r.mu.Unlock()
	if s != nil {
		s.unload()
	}
}

// Close unloads everything and waits for loads to end. Nothing can be loaded afterwards.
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

// AwaitLoads waits until no load is running, except for long ones: groups of other shards needn't wait for them.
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

// DoLoaded runs an operation of the broker itself, not of a client. It doesn't wait for a load, and also runs while
// this broker isn't sure that it still leads.
func (r *Runtime[M]) DoLoaded(partition int32, op func(m M, out *Output)) error {
	r.mu.RLock()
	s := r.shards[partition]
	r.mu.RUnlock()
	if s == nil {
		return fmt.Errorf("%w: partition %d", ErrNotCoordinator, partition)
	}
	return s.do(op, false)
}

// Do runs a client's request on a shard. If this broker may no longer lead the partition, Do returns ErrNotCoordinator
// without running it: another broker may coordinate the shard by now, and know more. While the shard loads, Do waits
// until loadWaitTimeout after the load was requested, then returns ErrLoading.
func (r *Runtime[M]) Do(partition int32, op func(m M, out *Output)) error {
	r.mu.RLock()
	s := r.shards[partition]
	r.mu.RUnlock()
	if s == nil {
		return fmt.Errorf("%w: partition %d", ErrNotCoordinator, partition)
	}
	return s.do(op, true)
}
