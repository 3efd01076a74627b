package object

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// Errors of a Reader.
var (
	// ErrPending means that the data isn't available yet. Repeat the read once Log.Waiter has been notified.
	ErrPending = errors.New("waiting for tiered storage")
	// ErrThrottled wraps ErrPending, and means that the fetch quota is exceeded.
	ErrThrottled = fmt.Errorf("%w: remote.log.manager.fetch.max.bytes.per.second is exceeded", ErrPending)
	// ErrUnavailable is returned for every failed download, including corrupt and missing objects. It doesn't mean that
	// the offset is out of range or that the local disk has failed.
	ErrUnavailable = errors.New("reading from tiered storage failed")
)

const (
	// downloadTimeout is the timeout of one download.
	downloadTimeout = time.Minute
	// failureBackoff is the backoff before a failed download is retried. During that time, reads return the download's
	// error.
	failureBackoff = time.Second
	// retryInterval is the backoff for reads that are waiting for the quota, or for space in the queue or the cache.
	retryInterval = 50 * time.Millisecond
	// The size of the index cache is Config.CacheBytes/indexShare.
	indexShare = 8
)

// Waiter is notified when a read that returned ErrPending should be repeated. It must be comparable.
type Waiter interface {
	// RemoteReady is called without locks held. It must not block.
	RemoteReady()
}

// Log identifies a partition and lists the remote segments that a read may use.
type Log struct {
	Name    storage.TopicPartition
	TopicID metadata.TopicID
	// Segments are in ascending order.
	Segments []metadata.RemoteSegment
	// Lost are the offsets that reads skip, sorted.
	Lost   storage.OffsetSet
	Waiter Waiter
}

// Config holds the dependencies of a Reader.
type Config struct {
	Store Store
	// StoreID returns metadata.Image.RemoteStoreID.
	StoreID func() string
	// Image, if set, returns the metadata with the acknowledged losses.
	Image func() *metadata.Image
	// CacheBytes limits the memory of cached blocks and indexes, including running downloads.
	CacheBytes int64
	Log        *slog.Logger
	// Now is a monotonic clock whose values are never negative. AfterFunc starts a timer on the same clock.
	Now       func() time.Duration
	AfterFunc func(d time.Duration, f func()) (stop func() bool)
	// Go runs a download in the background.
	Go func(f func())
}

// Settings holds Kafka's configs for reads from tiered storage. All values must be positive.
type Settings struct {
	// Downloads is the maximum number of concurrent block downloads, and also of concurrent index downloads. MaxQueued is
	// how many further downloads may be queued.
	Downloads, MaxQueued int
	// BytesPerSecond is the fetch quota. Usage is measured over QuotaSamples samples, each of duration QuotaSample.
	BytesPerSecond int64
	QuotaSamples   int
	QuotaSample    time.Duration
}

// Reader reads remote segments through a cache. A broker has one. It is safe for concurrent use.
type Reader struct {
	cfg     Config
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	buffers bufferPool

	mu              sync.Mutex
	settings        Settings
	blocks, indexes cache
	quota           quota
	queue           []*entry // entries that readers are waiting for, oldest first
	// postponed are the waiters that are blocked by the quota or by a full queue, at most one for each partition.
	postponed   []Waiter
	isPostponed map[Waiter]bool
	stopRetry   func() bool // nil if the timer isn't set
	stopCleanup func() bool
	stats       Stats
	failedAt    time.Duration // the time of stats.Err
}

// NewReader returns a Reader. It starts nothing until the first read.
func NewReader(cfg Config, s Settings) *Reader {
	r := &Reader{cfg: cfg, settings: s, buffers: make(bufferPool, maxSpareBuffers), isPostponed: map[Waiter]bool{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.indexes = cache{maxBytes: cfg.CacheBytes / indexShare, entries: map[entryKey]*entry{}}
	r.blocks = cache{maxBytes: cfg.CacheBytes - r.indexes.maxBytes, entries: map[entryKey]*entry{}}
	return r
}

// Configure replaces the settings.
func (r *Reader) Configure(s Settings) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settings = s
	r.startQueued()
}

// Close cancels all downloads, waits for them, and frees the cache. Later reads return storage.ErrClosed. The results
// of earlier reads stay valid until they are released.
func (r *Reader) Close() {
	r.mu.Lock()
	r.cancel()
	for _, stop := range []func() bool{r.stopRetry, r.stopCleanup} {
		if stop != nil {
			stop()
		}
	}
	waiters := r.postponed
	for _, e := range r.queue {
		waiters = append(waiters, e.waiters...)
	}
	r.postponed, r.queue = nil, nil
	r.mu.Unlock()
	notify(waiters)
	r.running.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocks.removeAll()
	r.indexes.removeAll()
	r.buffers.drain()
}

func notify(waiters []Waiter) {
	for _, w := range waiters {
		w.RemoteReady()
	}
}

func (r *Reader) cacheOf(k entryKey) *cache {
	if k.part == indexPart {
		return &r.indexes
	}
	return &r.blocks
}

// part identifies a segment's index or one of its blocks.
type part struct {
	log    *Log
	seg    metadata.RemoteSegment
	number int
	info   blockInfo
}

func (p part) key() entryKey {
	return entryKey{segmentKey{p.log.TopicID, p.log.Name.Partition, p.seg}, p.number}
}

func (r *Reader) newEntry(p part) *entry {
	key := p.seg.Key(r.cfg.StoreID(), p.log.TopicID, p.log.Name.Partition)
	e := &entry{key: p.key(), source: source{r.cfg.Store, key, p.seg}, name: p.log.Name, info: p.info,
		bytes: bufferBytes(p.info.bytes)}
	if p.number == indexPart {
		e.bytes = min(p.seg.ObjectBytes-p.seg.Bytes, tailBytes)
	}
	e.bytes = max(e.bytes, minEntryBytes)
	return e
}

// demand returns the entry for p if it is ready. If the entry's download has failed recently, demand returns that
// error. Otherwise it queues the download if necessary, and returns ErrPending. r.mu must be held.
func (r *Reader) demand(p part) (*entry, error) {
	c, now := r.cacheOf(p.key()), r.cfg.Now()
	e := c.entries[p.key()]
	if e != nil && e.state == failed && (!e.demanded || now-e.finishedAt >= failureBackoff) {
		c.remove(e)
		e = nil
	}
	switch {
	case e != nil && e.state == ready:
		c.touch(e, now)
		return e, nil
	case r.ctx.Err() != nil:
		return nil, storage.ErrClosed
	case e != nil && e.state == failed:
		return nil, e.err
	case e == nil && len(r.queue) >= r.settings.MaxQueued:
		r.postpone(p.log.Waiter)
		return nil, ErrPending
	case e == nil:
		e = r.newEntry(p)
		c.entries[e.key] = e
		r.queue = append(r.queue, e)
	}
	e.demanded, e.stalled = true, true
	if !slices.Contains(e.waiters, p.log.Waiter) {
		e.waiters = append(e.waiters, p.log.Waiter)
	}
	r.startQueued()
	return nil, ErrPending
}

// prefetch returns the entry for p, in any state. If there is none, it starts the download, unless that would delay a
// reader; in that case it returns nil. r.mu must be held.
func (r *Reader) prefetch(p part) *entry {
	c, now := r.cacheOf(p.key()), r.cfg.Now()
	if e := c.entries[p.key()]; e != nil {
		c.touch(e, now)
		return e
	}
	if len(r.queue) > 0 || c.downloads >= r.maxWindow() || r.ctx.Err() != nil {
		return nil
	}
	e := r.newEntry(p)
	if !c.reserve(e, now) {
		return nil
	}
	c.entries[e.key] = e
	r.start(e)
	return e
}

// maxWindow returns how many blocks may be read ahead. One download slot is reserved for a reader that is waiting.
func (r *Reader) maxWindow() int { return r.settings.Downloads - 1 }

func (r *Reader) startQueued() {
	for len(r.queue) > 0 && r.cacheOf(r.queue[0].key).downloads < r.settings.Downloads {
		e := r.queue[0]
		if !r.cacheOf(e.key).reserve(e, r.cfg.Now()) {
			r.retryLater()
			return
		}
		r.queue = slices.Delete(r.queue, 0, 1)
		r.start(e)
	}
}

func (r *Reader) start(e *entry) {
	e.state = downloading
	r.cacheOf(e.key).downloads++
	// Take the buffer now, while the pool has the one that was evicted for this download. Several downloads often start
	// together, and the pool would have freed most of their buffers by the time they run.
	var buffer *sharedBuffer
	if e.key.part != indexPart {
		buffer = r.buffers.get(e.info.bytes)
	}
	r.running.Add(1)
	r.cfg.Go(func() {
		defer r.running.Done()
		r.download(e, buffer)
	})
}

func (r *Reader) download(e *entry, buffer *sharedBuffer) {
	ctx, cancel := context.WithTimeout(r.ctx, downloadTimeout)
	defer cancel()
	var (
		x     *index
		b     *block
		bytes int64
		err   error
	)
	if e.key.part == indexPart {
		x, err = e.source.index(ctx)
	} else {
		b, err = e.source.pooledBlock(ctx, e.info, buffer)
	}
	switch {
	case err != nil:
		err = e.source.named(err)
	case x != nil:
		bytes = int64(len(x.blocks))*2*blockEntryBytes + int64(len(x.aborted))*txnEntryBytes
	default:
		bytes = int64(len(b.buffer.Bytes) + 4*cap(b.bounds))
	}

	r.mu.Lock()
	e.state, e.index, e.block = ready, x, b
	if err != nil {
		// The cause isn't wrapped, so that callers don't mistake it for their own timeout or for a failure of the local disk.
		e.state, e.err = failed, fmt.Errorf("%w: %s", ErrUnavailable, err.Error())
	}
	r.cacheOf(e.key).finish(e, bytes, r.cfg.Now())
	r.cacheOf(e.key).downloads--
	waiters := e.waiters
	e.waiters = nil
	if r.ctx.Err() == nil {
		r.record(e, err)
		r.startQueued()
		r.cleanUpLater()
	}
	r.mu.Unlock()
	notify(waiters)
}

func (r *Reader) postpone(w Waiter) {
	if !r.isPostponed[w] {
		r.isPostponed[w], r.postponed = true, append(r.postponed, w)
	}
	r.retryLater()
}

func (r *Reader) retryLater() {
	if r.stopRetry != nil || r.ctx.Err() != nil {
		return
	}
	r.stopRetry = r.cfg.AfterFunc(retryInterval, func() {
		r.mu.Lock()
		waiters := r.postponed
		r.stopRetry, r.postponed = nil, nil
		clear(r.isPostponed)
		r.startQueued()
		r.mu.Unlock()
		notify(waiters)
	})
}

func (r *Reader) cleanUpLater() {
	if r.stopCleanup != nil || r.ctx.Err() != nil || r.blocks.bytes+r.indexes.bytes == 0 {
		return
	}
	r.stopCleanup = r.cfg.AfterFunc(maxIdle, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.stopCleanup = nil
		r.blocks.removeIdle(r.cfg.Now())
		r.indexes.removeIdle(r.cfg.Now())
		r.buffers.drain()
		r.cleanUpLater()
	})
}
