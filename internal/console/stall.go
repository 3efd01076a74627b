package console

import "time"

// stalledAfter is how long a group must stay at one offset to count as stalled. It is more than twice the clients'
// default auto-commit interval of 5 seconds.
const stalledAfter = 12 * time.Second

// stall is a period during which a group has unread records and does not advance. It has no clock and does no I/O.
type stall struct {
	next, end int64
	// firstEnd is the partition's end offset when the stall started.
	firstEnd int64
	since    time.Time
	// peeked is set once the unread offsets, from next to end, have been fetched. noVisibleRecords is set if none of those
	// offsets has a record that is visible to consumers.
	peeked, noVisibleRecords bool
	// backlogReducedAt is when the partition's owner last reduced a backlog in another partition.
	backlogReducedAt time.Time
	// earlyProgressAt is when the owner last reduced any other lag within stalledAfter of the start. A backlog that has
	// arrived together with this partition's records can't be overdue by then, so the verdict is postponed.
	earlyProgressAt time.Time
}

// noteOwner records what the partition's owner has done in its other partitions.
func (w *stall) noteOwner(change lagChange, now time.Time) {
	if change == backlogReduced {
		w.backlogReducedAt = now
	}
	if change == recentLagReduced && now.Sub(w.since) < stalledAfter {
		w.earlyProgressAt = now
	}
}

// mark sets the verdict in the progress of a group that has members and is still at w.next.
func (w *stall) mark(p *progress, now time.Time) {
	switch {
	case now.Sub(w.since) < stalledAfter:
	case now.Sub(w.backlogReducedAt) < stalledAfter:
		p.Waiting = true
	case now.Sub(w.earlyProgressAt) < stalledAfter:
	default:
		p.StalledMillis = now.Sub(w.since).Milliseconds()
	}
}
