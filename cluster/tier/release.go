package tier

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
)

// evictionWait is how long Evict waits for the store.
const evictionWait = time.Second

// Release is a request to delete the oldest local segments of a partition, because the store has their records.
type Release struct {
	Partition *replica.Partition
	// Drop deletes segments that end at or before intactEnd, and reports whether more should be deleted.
	Drop func(intactEnd int64) (more bool)
}

// Release checks the objects of each partition's oldest local records in order, and calls Drop after each intact one.
// It blocks on the store, and works on several partitions concurrently. Errors are reported by Status.
func (m *Manager) Release(ctx context.Context, releases ...Release) {
	_ = forEach(ctx, min(m.parallelism(), maxChecks), len(releases), func(i int) error {
		if err := m.confirmUnlessRecent(ctx); err != nil {
			return err
		}
		m.release(ctx, releases[i])
		return nil
	})
}

func (m *Manager) release(ctx context.Context, r Release) {
	p := r.Partition
	busy := m.releaseLock(p)
	if busy.acquire(ctx) != nil {
		return
	}
	defer busy.release()
	if !r.Drop(0) { // the previous holder of the lock has done the work
		return
	}
	for _, s := range p.RemoteLog().From(p.OpenedLog().LogStartOffset()) {
		if s.End > p.CopiedEnd() || m.requireIntact(ctx, p, s) != nil || !r.Drop(min(s.End, p.CopiedEnd())) {
			return
		}
	}
}

// releaseLock returns the lock that keeps two tasks from downloading the same objects of a partition.
func (m *Manager) releaseLock(p *replica.Partition) lock {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.releasing[p] == nil {
		m.releasing[p] = newLock()
	}
	return m.releasing[p]
}

// awaitsRelease reports whether local retention is due for segments that are copied.
func (m *Manager) awaitsRelease(p *replica.Partition) bool {
	return m.Verified() && p.OpenedLog() != nil && p.RetentionDue(m.cfg.Clock.NowMillis())
}

// localRetention returns the Release that applies local.retention.*.
func (m *Manager) localRetention(p *replica.Partition) Release {
	return Release{Partition: p, Drop: func(intactEnd int64) bool {
		m.retainLocal(p, intactEnd)
		return m.awaitsRelease(p)
	}}
}

// retainLocal applies local retention below intactEnd, and reports whether that deleted a segment.
func (m *Manager) retainLocal(p *replica.Partition, intactEnd int64) bool {
	segments := p.ApplyLocalRetention(m.cfg.Clock.NowMillis(), intactEnd)
	m.cfg.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
	return segments > 0
}

// checkAndRetain applies local retention to a partition. It blocks on the store if a copied segment is due.
func (m *Manager) checkAndRetain(p *replica.Partition) {
	if r := m.localRetention(p); r.Drop(0) {
		m.Release(m.stopped, r)
	}
}

// retainInBackground runs the releases of a round, unless those of an earlier round are still running.
func (m *Manager) retainInBackground(releases []Release) {
	m.startOnce(&m.retaining, func() {
		m.Release(m.stopped, releases...)
		for _, r := range releases {
			m.startCopier(r.Partition) // local retention may have rolled the active segment
		}
	})
}

// Evict runs evict, which calls Release to free disk space, and returns its result. If the store is slow, evict
// continues in the background and Evict returns 0, so that the caller can free space in other ways.
func (m *Manager) Evict(ctx context.Context, evict func(context.Context) (bytes int64)) int64 {
	result := make(chan int64, 1)
	select {
	case <-m.startOnce(&m.evicting, func() { result <- evict(m.stopped) }):
	case <-time.After(evictionWait):
	case <-ctx.Done():
	}
	if len(result) == 0 {
		return 0
	}
	return <-result
}

// backgroundTask is work of which one instance runs at a time. Manager.mu guards it.
type backgroundTask struct {
	// done is nil unless the task is running.
	done chan struct{}
}

// startOnce starts work unless the task is running. The result is closed when the task has ended.
func (m *Manager) startOnce(t *backgroundTask, work func()) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.done != nil {
		return t.done
	}
	done := make(chan struct{})
	if m.closed {
		close(done)
		return done
	}
	t.done = done
	hold := m.cfg.Clock.Hold()
	m.running.Go(func() {
		defer hold.Release()
		work()
		m.mu.Lock()
		defer m.mu.Unlock()
		t.done = nil
		close(done)
	})
	return done
}
