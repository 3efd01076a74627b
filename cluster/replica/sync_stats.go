package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/histogram"
	"github.com/kbroker/kbroker/storage"
)

// syncBounds reach from a disk with a protected cache to one that is about to count as stalled.
var syncBounds = []time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// SyncStats measures the syncs that fsync durability or flush.ms cause, for the metrics. It is safe for concurrent use.
// A nil *SyncStats measures nothing, and reads no clock.
type SyncStats struct {
	// Duration excludes the wait for a slot.
	Duration *histogram.Durations
	// Queued is the number of syncs that wait for a slot of their data directory. QueueNanos is the sum of the waits.
	Queued, QueueNanos atomic.Int64

	mu      sync.Mutex
	backlog syncBacklog
}

// NewSyncStats returns empty statistics.
func NewSyncStats() *SyncStats { return &SyncStats{Duration: histogram.New(syncBounds)} }

// Backlog returns for how long syncs have continuously waited more than LateSyncWait for a slot, or 0 if they don't.
func (s *SyncStats) Backlog() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.backlog.length(time.Now())
}

// DiskTooSlow reports whether the backlog has lasted for LastingSyncBacklog.
func (s *SyncStats) DiskTooSlow() bool { return s.Backlog() >= LastingSyncBacklog }

// sync syncs a log.
func (s *SyncStats) sync(l *storage.Log) error {
	if s == nil {
		return l.Sync()
	}
	started := time.Now()
	err := l.Sync()
	s.Duration.Observe(time.Since(started))
	return err
}

// inSlot runs a job in a slot of the log's data directory.
func (s *SyncStats) inSlot(l *storage.Log, job func()) {
	if s == nil {
		l.SyncSlots().Do(job)
		return
	}
	queuedAt := time.Now()
	s.Queued.Add(1)
	l.SyncSlots().Do(func() {
		waited := time.Since(queuedAt)
		s.Queued.Add(-1)
		s.QueueNanos.Add(int64(waited))
		job()

		if waited > LateSyncWait {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.backlog.addLate(queuedAt, time.Now())
		}
	})
}
