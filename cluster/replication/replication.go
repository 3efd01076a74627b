package replication

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// Replicator replicates this node's follower partitions from their leaders. There is one leaderFetcher, with its own
// connection, for each broker that leads a partition that is followed here. The goroutine of Run assigns partitions to
// fetchers. Follow only queues a partition, so that applying metadata never waits for a log or a connection.
type Replicator struct {
	cfg          Config
	truncations  chan struct{} // limits how many logs are truncated concurrently
	queueChanged chan struct{} // signals that partitions are queued
	quota        replica.ReplicationQuota
	diskJobs     diskjobs.Queue

	mu       sync.Mutex
	queued   []fetcher.Key                      // queued partitions, oldest first
	replicas map[fetcher.Key]*replica.Partition // replica of each queued partition; nil if removed from this node
	placed   map[fetcher.Key]placedReplica
	fetchers map[int32]*leaderFetcher
	syncing  map[fetcher.Key]bool // partitions whose log is being fsynced before fetching starts
	// truncating holds the partitions whose log is being truncated. If an entry's value isn't nil, that partition is
	// queued again once the truncation has finished.
	truncating map[fetcher.Key]*replica.Partition
	running    sync.WaitGroup
}

// placedReplica is a replica and the fetcher that it is assigned to.
type placedReplica struct {
	partition *replica.Partition
	fetcher   *leaderFetcher
}

// Config configures a Replicator.
type Config struct {
	Self  int32
	Dial  Dial
	Log   *slog.Logger
	Now   func() int64
	Fsync bool
	// BrokerEpoch returns this broker's epoch in the latest image.
	BrokerEpoch func() int64
	// Throttled reports whether the topic's configs throttle replication of this partition to this broker. The throttle
	// applies only while the replica isn't in sync.
	Throttled func(tp storage.TopicPartition) bool
	// Fetcher is the configuration that all fetchers share.
	Fetcher fetcher.Config
	// SocketTimeout is how long a leader may be unresponsive. It is capped at maxResponseDelay. MaxRequestBytes is
	// socket.request.max.bytes.
	SocketTimeout   time.Duration
	MaxRequestBytes int
}

const (
	// replicaDialTimeout is how long connecting to a leader may take.
	replicaDialTimeout = 3 * time.Second
	// maxResponseDelay is the maximum time that a response may take in addition to the fetch's max wait.
	maxResponseDelay = 5 * time.Second
	// replicaLinger is how long a fetcher without partitions keeps its connection.
	replicaLinger = 3 * time.Second
	// maxConcurrentTruncations is how many follower logs are truncated concurrently. A truncation can't use a data
	// directory's sync slot instead, because it ends with a sync that takes one.
	maxConcurrentTruncations = 16
	// maxConcurrentAdvances is how many log start offsets a fetcher advances concurrently.
	maxConcurrentAdvances = 256
	// keepBufferResponses is the number of consecutive small responses after which a fetcher frees its large read buffer.
	// On an idle connection with the default replica.fetch.wait.max.ms, that takes 16 s.
	keepBufferResponses = 32
	// maxResponseOverheadBytes is the maximum size of a response, excluding its records.
	maxResponseOverheadBytes = 32 << 20
)

// New creates a Replicator without starting it.
func New(cfg Config) *Replicator {
	return &Replicator{
		cfg:          cfg,
		truncations:  make(chan struct{}, maxConcurrentTruncations),
		queueChanged: make(chan struct{}, 1),
		replicas:     map[fetcher.Key]*replica.Partition{},
		placed:       map[fetcher.Key]placedReplica{},
		fetchers:     map[int32]*leaderFetcher{},
		syncing:      map[fetcher.Key]bool{},
		truncating:   map[fetcher.Key]*replica.Partition{},
	}
}

// Follow queues a partition that is new, or whose leader, ISR or settings may have changed. It doesn't wait.
func (r *Replicator) Follow(p *replica.Partition) {
	r.enqueue(fetcher.KeyOf(p.TopicID(), p.Name().Partition), p)
}

// Unfollow stops following a partition that this node doesn't host any more.
func (r *Replicator) Unfollow(topic metadata.TopicID, partition int32) {
	r.enqueue(fetcher.KeyOf(topic, partition), nil)
}

func (r *Replicator) enqueue(key fetcher.Key, p *replica.Partition) {
	r.mu.Lock()
	// Ignore a stopped replica, so that it can't replace a re-created partition with the same name.
	if p != nil && p.Stopped() {
		r.mu.Unlock()
		return
	}
	if _, queued := r.replicas[key]; !queued {
		r.queued = append(r.queued, key)
	}
	r.replicas[key] = p
	r.mu.Unlock()
	wake.Signal(r.queueChanged)
}

// ConnectedTo reports whether this node has a connection for fetching from a leader.
func (r *Replicator) ConnectedTo(leader int32) bool {
	r.mu.Lock()
	f := r.fetchers[leader]
	r.mu.Unlock()
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.conn != nil
}

// SetRate sets the combined limit for all throttled followers of this node, in bytes per second.
func (r *Replicator) SetRate(bytesPerSecond int64) { r.quota.SetRate(bytesPerSecond) }

// Run replicates until ctx is done. When it returns, all its goroutines have exited.
func (r *Replicator) Run(ctx context.Context) {
	defer r.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	for {
		select {
		case <-ctx.Done():
			return
		case <-r.queueChanged:
		}

		r.mu.Lock()
		keys, replicas := r.queued, r.replicas
		r.queued, r.replicas = nil, map[fetcher.Key]*replica.Partition{}
		r.mu.Unlock()

		touched := map[*leaderFetcher]bool{}
		for _, key := range keys {
			if ctx.Err() != nil {
				return
			}
			r.place(ctx, key, replicas[key], touched)
		}
		for f := range touched {
			// Send in the background, so that a leader that doesn't read its requests can't delay the other fetchers.
			r.running.Go(f.send)
		}
	}
}

// place assigns a partition to the fetcher of its leader, or removes it from its fetcher if it is no longer followed.
// Fetchers that may now have a request to send are added to the touched set.
func (r *Replicator) place(ctx context.Context, key fetcher.Key, p *replica.Partition,
	touched map[*leaderFetcher]bool) {
	at, ready := r.prepareToFetch(ctx, key, p)
	throttled := ready && !at.InSync && r.cfg.Throttled(p.Name())

	r.mu.Lock()
	defer r.mu.Unlock()
	old, wasPlaced := r.placed[key]
	stays := wasPlaced && ready && old.partition == p && old.fetcher.leader == at.Leader
	if wasPlaced && !stays {
		old.fetcher.unfollow(key)
		touched[old.fetcher] = true
		delete(r.placed, key)
		r.retire(old.fetcher)
	}
	if !ready {
		return
	}

	f := r.fetchers[at.Leader]
	if f == nil {
		f = r.newFetcher(ctx, at.Leader)
		r.fetchers[at.Leader] = f
	}
	r.placed[key] = placedReplica{partition: p, fetcher: f}
	f.follow(key, p, at, throttled)
	touched[f] = true
}

// prepareToFetch returns the position from which to fetch a partition. ready is false if this node doesn't follow it,
// or if its log must first be truncated or synced. In the latter cases, the partition is queued again afterwards. p is
// nil if the replica was removed.
func (r *Replicator) prepareToFetch(ctx context.Context, key fetcher.Key,
	p *replica.Partition) (at replica.FollowerPosition, ready bool) {
	if p == nil {
		return at, false
	}

	at, following := p.Following()
	switch {
	case !following || at.Leader == r.cfg.Self:
		return at, false
	case r.follows(key, p, at): // its fetcher itself waits for truncations and syncs
		return at, true
	case r.awaitsTruncation(key, p):
		return at, false
	case at.Unsynced:
		r.syncFirst(ctx, key, p)
		return at, false
	}
	return at, true
}

// follows reports whether a partition is already being fetched from the given position's leader, in that position's
// leader epoch.
func (r *Replicator) follows(key fetcher.Key, p *replica.Partition, at replica.FollowerPosition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	old, known := r.placed[key]
	return known && old.partition == p && old.fetcher.leader == at.Leader && old.fetcher.follows(key, at.LeaderEpoch)
}

// syncFirst fsyncs a log and then queues its partition again. The fsync is needed because a fetch from the log end
// offset tells the leader that all earlier records are durable.
func (r *Replicator) syncFirst(ctx context.Context, key fetcher.Key, p *replica.Partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.syncing[key] {
		return
	}
	r.syncing[key] = true

	r.running.Go(func() {
		if err := p.SyncFollower(); err != nil {
			wake.Sleep(ctx, replica.SyncRetryMillis*time.Millisecond)
		}
		r.mu.Lock()
		delete(r.syncing, key)
		r.mu.Unlock()
		r.Follow(p)
	})
}

// retire stops a fetcher that has had no partitions for replicaLinger. r.mu is held.
func (r *Replicator) retire(f *leaderFetcher) {
	if !f.empty() {
		return
	}
	time.AfterFunc(replicaLinger, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.fetchers[f.leader] == f && f.empty() {
			delete(r.fetchers, f.leader)
			f.cancel()
		}
	})
}

func (r *Replicator) newFetcher(ctx context.Context, leader int32) *leaderFetcher {
	f := &leaderFetcher{r: r, leader: leader, partitions: map[fetcher.Key]*replica.Partition{}}
	cfg := r.cfg.Fetcher
	cfg.Self = r.cfg.Self
	cfg.Leader = leader
	cfg.BrokerEpoch = r.cfg.BrokerEpoch
	cfg.Quota = &r.quota
	f.core = fetcher.New(cfg)

	ctx, f.cancel = context.WithCancel(ctx)
	r.running.Go(func() { f.run(ctx) })
	return f
}

// Dial opens a Kafka protocol connection to another broker's internal port.
type Dial func(ctx context.Context, node int32) (net.Conn, error)
