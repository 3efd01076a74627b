package tier

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/parallel"
)

// evictionWait is how long Evict waits for the store.
const evictionWait = time.Second

// Release is a request to delete the oldest local segments of a partition, because the store has their records.
type Release struct {
	Partition *replica.Partition
	// Drop deletes segments that end at or before intactEnd, and reports whether more should be deleted.
	Drop func(intactEnd int64) (more bool)
}

// releaser gives up local copies of records that the store has: for local retention, for the disk budget, and for
// reassignments (reassignment.go).
type releaser struct {
	*env
	identity *storeIdentity
	checker  *checker

	// reassigned signals that a reassignment waits for this broker.
	reassigned chan struct{}

	mu sync.Mutex
	// releasing has an entry for each partition that release has worked on.
	releasing           map[*replica.Partition]lock
	retaining, evicting backgroundTask
}

func (rl *releaser) releaseAll(ctx context.Context, releases ...Release) {
	_ = parallel.ForEach(ctx, min(rl.parallelism, maxChecks), len(releases), func(_ context.Context, i int) error {
		if err := rl.identity.confirmUnlessRecent(ctx); err != nil {
			return err
		}
		rl.release(ctx, releases[i])
		return nil
	})
}

func (rl *releaser) release(ctx context.Context, r Release) {
	p := r.Partition
	busy := rl.releaseLock(p)
	if busy.acquire(ctx) != nil {
		return
	}
	defer busy.release()
	if !r.Drop(0) { // the previous holder of the lock has done the work
		return
	}
	for _, s := range p.RemoteLog().From(p.OpenedLog().LogStartOffset()) {
		if s.End > p.CopiedEnd() || rl.checker.requireReleasable(ctx, p, s) != nil || !r.Drop(min(s.End, p.CopiedEnd())) {
			return
		}
	}
}

// releaseLock returns the lock that keeps two tasks from downloading the same objects of a partition.
func (rl *releaser) releaseLock(p *replica.Partition) lock {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if rl.releasing[p] == nil {
		rl.releasing[p] = newLock()
	}
	return rl.releasing[p]
}

func (rl *releaser) forgetStopped() {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	maps.DeleteFunc(rl.releasing, func(p *replica.Partition, _ lock) bool { return p.Stopped() })
}

// awaitsRelease reports whether local retention is due for segments that are copied.
func (rl *releaser) awaitsRelease(p *replica.Partition) bool {
	return rl.identity.verified() && p.OpenedLog() != nil && p.RetentionDue(rl.cfg.Clock.NowMillis())
}

// localRetention returns the Release that applies local.retention.*.
func (rl *releaser) localRetention(p *replica.Partition) Release {
	return Release{Partition: p, Drop: func(intactEnd int64) bool {
		rl.retainLocal(p, intactEnd)
		return rl.awaitsRelease(p)
	}}
}

// retainLocal applies local retention below intactEnd, and reports whether that deleted a segment.
func (rl *releaser) retainLocal(p *replica.Partition, intactEnd int64) bool {
	segments := p.ApplyLocalRetention(rl.cfg.Clock.NowMillis(), intactEnd)
	rl.cfg.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
	return segments > 0
}

// checkAndRetain applies local retention to a partition. It blocks on the store if a copied segment is due.
func (rl *releaser) checkAndRetain(p *replica.Partition) {
	if r := rl.localRetention(p); r.Drop(0) {
		rl.releaseAll(rl.stopped, r)
	}
}

// retainInBackground runs the releases of a round, unless those of an earlier round are still running. It then calls
// after for each partition.
func (rl *releaser) retainInBackground(releases []Release, after func(*replica.Partition)) {
	rl.startOnce(&rl.retaining, func() {
		rl.releaseAll(rl.stopped, releases...)
		for _, r := range releases {
			after(r.Partition)
		}
	})
}

func (rl *releaser) evict(ctx context.Context, evict func(context.Context) (bytes int64)) int64 {
	result := make(chan int64, 1)
	select {
	case <-rl.startOnce(&rl.evicting, func() { result <- evict(rl.stopped) }):
	case <-time.After(evictionWait):
	case <-ctx.Done():
	}
	if len(result) == 0 {
		return 0
	}
	return <-result
}

// backgroundTask is work of which one instance runs at a time. releaser.mu guards it.
type backgroundTask struct {
	// done is nil unless the task is running.
	done chan struct{}
}

// startOnce starts work unless the task is running. The result is closed when the task has ended.
func (rl *releaser) startOnce(t *backgroundTask, work func()) <-chan struct{} {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if t.done != nil {
		return t.done
	}
	done := make(chan struct{})
	started := rl.spawn(func() {
		work()
		rl.mu.Lock()
		defer rl.mu.Unlock()
		t.done = nil
		close(done)
	})
	if started {
		t.done = done
	} else {
		close(done)
	}
	return done
}
