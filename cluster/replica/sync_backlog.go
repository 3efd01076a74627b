package replica

import "time"

const (
	// LateSyncWait is the wait for a slot beyond which a sync is late.
	LateSyncWait = time.Second
	// LastingSyncBacklog is the length from which a backlog means that the disk is too slow. Healthy bursts queue too,
	// but end sooner. The alert KbrokerDiskTooSlow has the same threshold.
	LastingSyncBacklog = 30 * time.Second
	// syncBacklogGap is the longest break within a backlog. The queue empties briefly if producers wait for all of their
	// responses before they send again.
	syncBacklogGap = time.Second
	// syncBacklogMemory is how long a backlog is reported after its latest sync has ended. The next late sync may take
	// two rounds of a slow disk to end.
	syncBacklogMemory = 15 * time.Second
)

// syncBacklog is the latest period throughout which some late sync was waiting or running. Syncs that aren't late don't
// end it, because they may be those of another disk. It has no clock and does no I/O.
type syncBacklog struct{ start, end time.Time }

// addLate records a late sync that has just ended.
func (b *syncBacklog) addLate(queuedAt, now time.Time) {
	continues := queuedAt.Sub(b.end) <= syncBacklogGap
	if !continues || queuedAt.Before(b.start) {
		b.start = queuedAt
	}
	b.end = now
}

// length returns how long the backlog has lasted, or 0 if it is over.
func (b *syncBacklog) length(now time.Time) time.Duration {
	if now.Sub(b.end) > syncBacklogMemory {
		return 0
	}
	return b.end.Sub(b.start)
}
