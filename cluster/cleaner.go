package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// cleaner compacts the node's logs: it is the shell of cleanQueue. Each of log.cleaner.threads workers takes the next
// log, compacts it, and asks for another. If none is due, it waits for log.cleaner.backoff.ms or for new settings.
// Memory is held only while a log is compacted, and only as much as its keys need.
type cleaner struct {
	log *slog.Logger
	// settings returns the current settings.
	settings func() cleanerSettings
	// logs calls fn for each log that may be compacted.
	logs func(fn func(*storage.Log))
	// find returns a partition's log if it may be compacted; nil: it may not.
	find  func(storage.TopicPartition) *storage.Log
	clock *clock.Clock

	pace   pacer
	pauses cleanerPauses

	mu      sync.Mutex
	queue   cleanQueue
	workers int
	changed chan struct{} // closed and replaced when the settings change

	// runs counts compactions, read and written their bytes.
	runs, read, written atomic.Int64
	// uncleanable is how many logs are damaged and left alone.
	uncleanable atomic.Int64
	// lastMillis is when the last compaction ended. dirtyParts is the highest dirty ratio, in millionths.
	lastMillis, dirtyParts atomic.Int64
}

// cleanerSettings are the settings log.cleaner.*.
type cleanerSettings struct {
	threads        int
	backoff        time.Duration
	dedupeBytes    int64
	loadFactor     float64
	bufferBytes    int
	bytesPerSecond float64
}

func cleanerSettingsOf(l config.Layers) cleanerSettings {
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
	return s
}

// maxCleanerThreads is how many logs are compacted at once at most, whatever log.cleaner.threads says.
const maxCleanerThreads = 64

// minBackoff is the shortest pause, so that a backoff of 0 doesn't mean looking for work all the time.
const minBackoff = 10 * time.Millisecond

// CleanerStats says what log compaction has done since the start.
type CleanerStats struct {
	Runs                    int64
	BytesRead, BytesWritten int64
	// UncleanablePartitions is how many partitions are damaged and aren't compacted any more.
	UncleanablePartitions int64
	// LastRunMillis is when the last compaction ended; 0: there was none.
	LastRunMillis int64
	// MaxDirtyRatio is the ratio of the dirtiest log when the cleaner last looked for work.
	MaxDirtyRatio float64
}

// CleanerStats returns what log compaction has done since the start.
func (n *Node) CleanerStats() CleanerStats { return n.cleaner.stats() }

func (c *cleaner) stats() CleanerStats {
	return CleanerStats{Runs: c.runs.Load(), BytesRead: c.read.Load(), BytesWritten: c.written.Load(),
		UncleanablePartitions: c.uncleanable.Load(),
		LastRunMillis:         c.lastMillis.Load(), MaxDirtyRatio: float64(c.dirtyParts.Load()) / 1e6}
}

// newCleaner returns the cleaner of a node.
func newCleaner(n *Node) *cleaner {
	c := &cleaner{log: n.log, clock: n.cfg.Clock, changed: make(chan struct{})}
	c.settings = func() cleanerSettings { return cleanerSettingsOf(n.layers(n.newest.Load(), "")) }
	c.logs = func(fn func(*storage.Log)) {
		n.Partitions(func(p *replica.Partition) bool {
			if l := p.Cleanable(); l != nil {
				fn(l)
			}
			return true
		})
	}
	c.find = func(tp storage.TopicPartition) *storage.Log {
		p, err := n.Partition(tp.Topic, tp.Partition)
		if err != nil {
			return nil
		}
		return p.Cleanable()
	}
	return c
}

// run starts workers, as many as the settings say, until ctx ends. It calls begun when the clock knows of the first
// ones.
func (c *cleaner) run(ctx context.Context, begun func()) {
	begun = sync.OnceFunc(begun)
	defer begun()
	var workers sync.WaitGroup
	defer workers.Wait()
	for ctx.Err() == nil {
		changed := c.change()
		s := c.settings()
		c.pace.setRate(s.bytesPerSecond)
		c.mu.Lock()
		for ; c.workers < s.threads; c.workers++ {
			i := c.workers
			rounds := c.clock.Rounds(0, minBackoff, c.due)
			rounds.Begin()
			workers.Go(func() { c.work(ctx, i, rounds) })
		}
		c.mu.Unlock()
		begun()
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// settingsChanged makes the cleaner read its settings again.
func (c *cleaner) settingsChanged() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.changed = make(chan struct{})
}

// change returns a channel that is closed when the settings change.
func (c *cleaner) change() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// work runs worker i.
func (c *cleaner) work(ctx context.Context, i int, rounds *clock.Rounds) {
	defer rounds.Stop()
	worked := false
	for ctx.Err() == nil {
		rounds.Begin()
		changed := c.change()
		s := c.settings()
		if c.leave(i, s.threads) {
			return
		}
		if i < s.threads {
			if tp, ok := c.next(); ok {
				c.clean(ctx, s, tp)
				worked = true
				continue
			}
		}
		rounds.SetInterval(max(s.backoff, minBackoff))
		rounds.Over(worked)
		worked = false
		select {
		case <-ctx.Done():
		case <-changed:
		case <-rounds.C:
		}
	}
}

// leave reports whether worker i has to end because fewer are wanted. Workers end from the last one on. Until its turn
// comes a surplus worker does nothing.
func (c *cleaner) leave(i, threads int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i < threads || i != c.workers-1 {
		return false
	}
	c.workers--
	if c.workers > threads {
		close(c.changed) // wake the worker before this one: it has to end, too
		c.changed = make(chan struct{})
	}
	return true
}

// next returns the log to compact now.
func (c *cleaner) next() (storage.TopicPartition, bool) {
	if c.pauses.active(time.Now()) {
		return storage.TopicPartition{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if tp, ok := c.queue.next(); ok {
		return tp, true
	}
	now := c.clock.NowMillis()
	var candidates []cleanCandidate
	dirtiest := 0.0
	c.logs(func(l *storage.Log) {
		state, err := l.CleanState(now)
		if err != nil {
			return // whoever reads the log gets the error, too
		}
		cfg := l.Config()
		dirtiest = max(dirtiest, state.DirtyRatio())
		candidates = append(candidates, cleanCandidate{tp: l.Partition(), due: state.Due(&cfg), ratio: state.DirtyRatio(),
			start: logStartOf(l)})
	})
	c.dirtyParts.Store(int64(dirtiest * 1e6))
	c.queue.plan(now, candidates)
	c.uncleanable.Store(int64(c.queue.uncleanable()))
	return c.queue.next()
}

// due reports whether a log has to be compacted at a time of day.
func (c *cleaner) due(wallMillis int64) (due bool) {
	if c.pauses.active(time.Now()) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logs(func(l *storage.Log) {
		if due || c.queue.postpones(wallMillis, l.Partition(), logStartOf(l)) {
			return
		}
		state, err := l.CleanState(wallMillis)
		cfg := l.Config()
		due = err == nil && state.Due(&cfg)
	})
	return due
}

// clean compacts a partition's log, if that is still due.
func (c *cleaner) clean(ctx context.Context, s cleanerSettings, tp storage.TopicPartition) {
	outcome, start := cleanDone, logStart{}
	var err error
	if l := c.find(tp); l != nil {
		start = logStartOf(l)
		outcome, err = c.cleanLog(ctx, s, l)
	}
	c.mu.Lock()
	first := c.queue.done(c.clock.NowMillis(), tp, outcome, start)
	c.uncleanable.Store(int64(c.queue.uncleanable()))
	c.mu.Unlock()
	switch {
	case outcome == cleanDamaged:
		c.log.Error("log is corrupt; marking the partition as uncleanable", "partition", tp.String(), "error", err)
	case first:
		c.log.Warn("failed to compact log; retrying later", "partition", tp.String(), "error", err)
	}
}

// cleanLog compacts l and says how that went.
func (c *cleaner) cleanLog(ctx context.Context, s cleanerSettings, l *storage.Log) (cleanOutcome, error) {
	now := c.clock.NowMillis()
	state, err := l.CleanState(now)
	cfg := l.Config()
	if err != nil {
		return cleanFailed, err
	}
	if !state.Due(&cfg) {
		return cleanDone, nil
	}
	threads := int64(max(s.threads, 1))
	began := time.Now()
	r, err := l.Clean(storage.CleanRequest{
		NowMillis:   now,
		Keys:        storage.NewOffsetMap(s.dedupeBytes/threads, s.loadFactor),
		BufferBytes: s.bufferBytes / int(threads) / 2,
		Pace:        func(n int) (bool, error) { return c.pace.wait(ctx, n) },
	})
	c.read.Add(r.MapBytesRead + r.BytesRead)
	c.written.Add(r.BytesWritten)
	switch {
	case err == nil:
		c.runs.Add(1)
		c.clock.Note(clock.Due{LogsCompacted: 1})
		c.lastMillis.Store(c.clock.NowMillis())
		c.log.Debug("compacted log", "partition", l.Partition().String(), "from", r.FirstDirty, "to", r.CleanedTo,
			"keys", r.Keys,
			"recordsRead", r.RecordsRead, "recordsKept", r.RecordsKept, "bytesRead", r.BytesRead, "bytesWritten", r.BytesWritten,
			"segments", r.SegmentsRead, "segmentsKept", r.SegmentsKept, "mapFull", r.MapFull, "took", time.Since(began))
		if r.MapFull && r.CleanedTo <= r.FirstDirty {
			return cleanFailed, errors.New("log.cleaner.dedupe.buffer.size is too small for a single key")
		}
		return cleanDone, nil
	case ctx.Err() != nil, errors.Is(err, storage.ErrCleaningAborted), errors.Is(err, storage.ErrClosed), l.Err() != nil:
		return cleanDone, nil // the log has reported its own error
	case errors.Is(err, storage.ErrCorruptMessage):
		return cleanDamaged, err
	}
	return cleanFailed, err
}

// pacer keeps all workers together below log.cleaner.io.max.bytes.per.second.
type pacer struct {
	mu   sync.Mutex
	rate float64 // bytes per second
	owed float64 // bytes that were processed ahead of the rate
	last time.Time
}

const (
	// maxPacedRate is the rate from which on the pacer doesn't wait.
	maxPacedRate = 1e12
	// pacerSlice is how long one wait takes at most, so that changes of the rate and of the log are noticed soon.
	pacerSlice = 100 * time.Millisecond
)

func (p *pacer) setRate(bytesPerSecond float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate = max(bytesPerSecond, 1)
}

// wait waits until n more bytes fit within the rate, but no longer than pacerSlice. more says that the wait isn't over:
// call it again with n = 0.
func (p *pacer) wait(ctx context.Context, n int) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	left := p.take(float64(n))
	if left <= 0 {
		return false, nil
	}
	t := time.NewTimer(min(left, pacerSlice))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false, ctx.Err()
	case <-t.C:
		return p.take(0) > 0, nil
	}
}

// take adds n to the bytes owed and returns how long to wait for them.
func (p *pacer) take(n float64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pay(time.Now())
	p.owed += n
	if p.rate >= maxPacedRate {
		p.owed = 0
	}
	return time.Duration(min(p.owed/p.rate, 1e6) * float64(time.Second))
}

// pay reduces the bytes owed by what the rate allows for the time since the last call. Idle time isn't saved up.
func (p *pacer) pay(now time.Time) {
	if !p.last.IsZero() {
		p.owed = max(p.owed-now.Sub(p.last).Seconds()*p.rate, 0)
	}
	p.last = now
}
