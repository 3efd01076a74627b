package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/byterate"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// cleaner compacts the node's logs in the order that cleanQueue decides. It has log.cleaner.threads workers, each of
// which repeatedly takes the next log and compacts it. If no log is due, the worker waits until log.cleaner.backoff.ms
// has elapsed or wake is called. The offset map is allocated only while a log is being compacted, and is only as
// large as the log's keys require.
type cleaner struct {
	log *slog.Logger
	// settings returns the current settings.
	settings func() cleanerSettings
	// logs calls fn for each log that may be compacted, with replica.Partition.KeepsDeletions.
	logs func(fn func(l *storage.Log, keepDeletions bool))
	// find returns a partition's log, or nil if it must not be compacted, and replica.Partition.KeepsDeletions. An
	// error means that the log's compaction has to be postponed.
	find  func(context.Context, storage.TopicPartition) (l *storage.Log, keepDeletions bool, err error)
	clock *clock.Clock
	// budget knows how much room the logs have.
	budget *diskBudget

	// rate limits the combined I/O of all workers to log.cleaner.io.max.bytes.per.second.
	rate   byterate.Limiter
	pauses cleanerPauses

	mu      sync.Mutex
	queue   cleanQueue
	workers int
	changed chan struct{} // closed and replaced by wake

	// runs counts compactions. read and written count the bytes that compactions have read and written.
	runs, read, written atomic.Int64
	// uncleanable is the number of logs that are skipped because they are corrupt.
	uncleanable atomic.Int64
	// lastMillis is when the last compaction finished. maxDirtyPPM is the highest dirty ratio of any log, in parts per
	// million.
	lastMillis, maxDirtyPPM atomic.Int64
}

// cleanerSettings holds the log.cleaner.* configs.
type cleanerSettings struct {
	threads        int
	backoff        time.Duration
	dedupeBytes    int64
	loadFactor     float64
	bufferBytes    int
	bytesPerSecond float64
}

// dedupeMemoryDivisor limits the default log.cleaner.dedupe.buffer.size to a quarter of the memory limit.
const dedupeMemoryDivisor = 4

// cleanerSettings returns the current settings, for the cleaner and for compactions on demand.
func (n *Node) cleanerSettings() cleanerSettings {
	l := n.layers(n.latest.Load(), "")
	s := cleanerSettings{
		threads:        min(l.Int(config.Broker, "log.cleaner.threads"), maxCleanerThreads),
		backoff:        replica.SaturatedMillis(l.Long(config.Broker, "log.cleaner.backoff.ms")),
		dedupeBytes:    l.Long(config.Broker, "log.cleaner.dedupe.buffer.size"),
		loadFactor:     l.Double(config.Broker, "log.cleaner.io.buffer.load.factor"),
		bufferBytes:    l.Int(config.Broker, "log.cleaner.io.buffer.size"),
		bytesPerSecond: l.Double(config.Broker, "log.cleaner.io.max.bytes.per.second"),
	}
	if !l.Bool(config.Broker, "log.cleaner.enable") {
		s.threads = 0
	}
	if n.cfg.MemoryLimit > 0 && !l.IsSet(config.Broker, "log.cleaner.dedupe.buffer.size") {
		s.dedupeBytes = min(s.dedupeBytes, n.cfg.MemoryLimit/dedupeMemoryDivisor)
	}
	return s
}

// maxCleanerThreads caps log.cleaner.threads.
const maxCleanerThreads = 64

// minBackoff is the minimum backoff, so that log.cleaner.backoff.ms=0 doesn't cause a busy loop.
const minBackoff = 10 * time.Millisecond

// CleanerStats holds the log cleaner's statistics since startup.
type CleanerStats struct {
	Runs                    int64
	BytesRead, BytesWritten int64
	// UncleanablePartitions is the number of partitions that are no longer compacted because they are corrupt.
	UncleanablePartitions int64
	// LastRunMillis is when the last compaction finished, or 0 if there was none.
	LastRunMillis int64
	// MaxDirtyRatio is the highest dirty ratio at the cleaner's last scan.
	MaxDirtyRatio float64
}

// CleanerStats returns the log cleaner's statistics since startup.
func (n *Node) CleanerStats() CleanerStats { return n.cleaner.stats() }

func (c *cleaner) stats() CleanerStats {
	return CleanerStats{Runs: c.runs.Load(), BytesRead: c.read.Load(), BytesWritten: c.written.Load(),
		UncleanablePartitions: c.uncleanable.Load(),
		LastRunMillis:         c.lastMillis.Load(), MaxDirtyRatio: float64(c.maxDirtyPPM.Load()) / 1e6}
}

// newCleaner returns the cleaner of a node.
func newCleaner(n *Node) *cleaner {
	c := &cleaner{log: n.log, clock: n.cfg.Clock, budget: n.disk, changed: make(chan struct{})}
	c.settings = n.cleanerSettings
	c.logs = func(fn func(*storage.Log, bool)) {
		if !n.mayLead() {
			return
		}
		n.Partitions(func(p *replica.Partition) bool {
			if l := p.Cleanable(); l != nil {
				fn(l, p.KeepsDeletions())
			}
			return true
		})
	}
	c.find = func(ctx context.Context, tp storage.TopicPartition) (*storage.Log, bool, error) {
		p, err := n.Partition(tp.Topic, tp.Partition)
		if err != nil {
			return nil, false, nil //nolint:nilerr // it was deleted or moved
		}
		if l := p.Cleanable(); l != nil {
			if err := n.scrubber.ConfirmBeforeCompaction(ctx, p, l); err != nil && ctx.Err() == nil {
				return l, false, err
			}
		}
		if ctx.Err() != nil || !n.configsAreCurrent(ctx) {
			return nil, false, nil
		}
		return p.Cleanable(), p.KeepsDeletions(), nil
	}
	return c
}

// run maintains the configured number of workers until ctx is done. It calls started once the initial workers are
// registered with the clock.
func (c *cleaner) run(ctx context.Context, started func()) {
	started = sync.OnceFunc(started)
	defer started()
	var workers sync.WaitGroup
	defer workers.Wait()
	for ctx.Err() == nil {
		changed := c.change()
		s := c.settings()
		c.rate.SetRate(max(s.bytesPerSecond, 1))
		c.mu.Lock()
		for ; c.workers < s.threads; c.workers++ {
			i := c.workers
			rounds := c.clock.Rounds(0, minBackoff, c.due)
			rounds.Begin()
			workers.Go(func() { c.work(ctx, i, rounds) })
		}
		c.mu.Unlock()
		started()
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// wake makes the cleaner read its settings again, and look for work.
func (c *cleaner) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.changed = make(chan struct{})
}

// change returns a channel that is closed by the next call of wake.
func (c *cleaner) change() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// work is the main loop of worker i.
func (c *cleaner) work(ctx context.Context, i int, rounds *clock.Rounds) {
	defer rounds.Stop()
	worked := false
	for ctx.Err() == nil {
		rounds.Begin()
		changed := c.change()
		s := c.settings()
		if c.shouldExit(i, s.threads) {
			return
		}
		if i < s.threads {
			if tp, ok := c.next(s); ok {
				c.clean(ctx, s, tp)
				worked = true
				continue
			}
		}
		rounds.SetInterval(max(s.backoff, minBackoff))
		rounds.EndRound(worked)
		worked = false
		select {
		case <-ctx.Done():
		case <-changed:
		case <-rounds.C:
		}
	}
}

// shouldExit reports whether worker i must exit because the thread count was lowered. Workers exit in descending order
// of index: a surplus worker stays idle until all workers with a higher index have exited.
func (c *cleaner) shouldExit(i, threads int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i < threads || i != c.workers-1 {
		return false
	}
	c.workers--
	if c.workers > threads {
		close(c.changed) // wake the worker with the next lower index, which must exit too
		c.changed = make(chan struct{})
	}
	return true
}

// next returns the next log to compact, if any.
func (c *cleaner) next(s cleanerSettings) (storage.TopicPartition, bool) {
	if c.pauses.active(time.Now()) {
		return storage.TopicPartition{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if tp, ok := c.queue.next(); ok {
		return tp, true
	}
	now := c.clock.NowMillis()
	states := map[*storage.Log]cleanState{}
	dirtiest := 0.0
	c.logs(func(l *storage.Log, keepDeletions bool) {
		state, err := cleanStateOf(l, now, keepDeletions, s)
		if err != nil {
			// Skip this log without reporting the error, because the log's readers get the same error.
			return
		}
		states[l] = state
		dirtiest = max(dirtiest, state.DirtyRatio())
	})
	c.budget.recordDirtyBytes(states)

	candidates := make([]cleanCandidate, 0, len(states))
	for l, state := range states {
		due := state.work(c.budget.pressureOn(l)) != cleanNothing
		candidates = append(candidates,
			cleanCandidate{tp: l.Partition(), due: due, ratio: state.DirtyRatio(), start: logStartOf(l)})
	}
	c.maxDirtyPPM.Store(int64(dirtiest * 1e6))
	c.queue.plan(now, candidates)
	c.uncleanable.Store(int64(c.queue.uncleanable()))
	return c.queue.next()
}

func cleanStateOf(l *storage.Log, now int64, keepDeletions bool, s cleanerSettings) (cleanState, error) {
	state, err := l.CleanState(now)
	return cleanState{CleanState: state, minDirtyRatio: l.Config().MinCleanableRatio, keepDeletions: keepDeletions,
		backingOff: now-state.CleanedMillis < max(s.backoff, minBackoff).Milliseconds()}, err
}

// due reports whether any log needs compaction at the given wall-clock time.
func (c *cleaner) due(wallMillis int64) (due bool) {
	if c.pauses.active(time.Now()) {
		return false
	}
	s := c.settings()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logs(func(l *storage.Log, keepDeletions bool) {
		if due || c.queue.isPostponed(wallMillis, l.Partition(), logStartOf(l)) {
			return
		}
		state, err := cleanStateOf(l, wallMillis, keepDeletions, s)
		due = err == nil && state.work(c.budget.pressureOn(l)) != cleanNothing
	})
	return due
}

// clean compacts a partition's log if it still needs compaction.
func (c *cleaner) clean(ctx context.Context, s cleanerSettings, tp storage.TopicPartition) {
	outcome, start := cleanDone, logStart{}
	l, keepDeletions, err := c.find(ctx, tp)
	if l != nil {
		outcome, start = cleanFailed, logStartOf(l)
		if err == nil {
			outcome, err = c.cleanLog(ctx, s, l, keepDeletions)
		}
	}
	c.mu.Lock()
	first := c.queue.done(c.clock.NowMillis(), tp, outcome, start)
	c.uncleanable.Store(int64(c.queue.uncleanable()))
	c.mu.Unlock()
	switch {
	case outcome == cleanCorrupt:
		c.log.Error("log is corrupt; marking the partition as uncleanable", "partition", tp.String(), "error", err)
	case first:
		c.log.Warn("failed to compact log; retrying later", "partition", tp.String(), "error", err)
	}
}

// cleanLog compacts l and returns the outcome.
func (c *cleaner) cleanLog(ctx context.Context, s cleanerSettings, l *storage.Log, keepDeletions bool,
) (cleanOutcome, error) {
	now := c.clock.NowMillis()
	state, err := cleanStateOf(l, now, keepDeletions, s)
	if err != nil {
		return cleanFailed, err
	}
	work := state.work(c.budget.pressureOn(l))
	if work == cleanNothing {
		return cleanDone, nil
	}
	threads := int64(max(s.threads, 1))
	began := time.Now()
	r, err := l.Clean(c.budget.limitCleaning(l, storage.CleanRequest{
		NowMillis:     now,
		KeepDeletions: keepDeletions,
		OnlyExpired:   work == cleanExpired,
		Keys:          storage.NewOffsetMap(s.dedupeBytes/threads, s.loadFactor),
		BufferBytes:   s.bufferBytes / int(threads) / 2,
		Throttle:      func(n int) (bool, error) { return throttleCleaning(ctx, &c.rate, n) },
	}))
	c.read.Add(r.MapBytesRead + r.BytesRead)
	c.written.Add(r.BytesWritten)
	switch {
	case err == nil:
		c.runs.Add(1)
		c.clock.RecordDue(clock.Due{LogsCompacted: 1})
		c.lastMillis.Store(c.clock.NowMillis())
		c.log.Debug("compacted log", "partition", l.Partition().String(), "from", r.FirstDirty, "to", r.CleanedTo,
			"keys", r.Keys,
			"recordsRead", r.RecordsRead, "recordsKept", r.RecordsKept, "bytesRead", r.BytesRead, "bytesWritten", r.BytesWritten,
			"segments", r.SegmentsRead, "segmentsKept", r.SegmentsKept, "mapFull", r.MapFull, "took", time.Since(began))
		if r.MapFull && r.CleanedTo <= r.FirstDirty {
			return cleanFailed, errors.New("log.cleaner.dedupe.buffer.size is too small for a single key; increase it")
		}
		return cleanDone, nil
	case ctx.Err() != nil, errors.Is(err, storage.ErrCleaningAborted), errors.Is(err, storage.ErrClosed), l.Err() != nil:
		// The compaction was aborted, or the log has failed and has already reported the error.
		return cleanDone, nil
	case errors.Is(err, storage.ErrCorruptMessage):
		return cleanCorrupt, err
	}
	return cleanFailed, err
}

// maxThrottleWait is the maximum duration of one wait, so that changes to the rate or the log are noticed promptly.
const maxThrottleWait = 100 * time.Millisecond

// throttleCleaning blocks until the rate allows n more bytes, but for no longer than maxThrottleWait. If that wasn't
// long enough, it returns true, and the caller must call it again with n = 0.
func throttleCleaning(ctx context.Context, rate *byterate.Limiter, n int) (more bool, err error) {
	left := rate.Take(time.Now(), int64(n))
	if !wake.Sleep(ctx, min(left, maxThrottleWait)) {
		return false, ctx.Err()
	}
	return left > 0 && rate.Take(time.Now(), 0) > 0, nil
}
