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
	// blockedBy is the open transaction that starts before the next visible record or at it, or nil.
	blockedBy *openTransaction
	// backlogReducedAt is when the partition's owner last reduced a backlog in another partition.
	backlogReducedAt time.Time
	// earlyProgressAt is when the owner last reduced any other lag within stalledAfter of the start. A backlog that has
	// arrived together with this partition's records can't be overdue by then, so the verdict is postponed.
	earlyProgressAt time.Time
}

// noteTransaction records whether the partition's oldest open transaction blocks the group. open is nil if there is
// none. nothingIn reports whether a range is known to have no visible records.
func (w *stall) noteTransaction(open *openTransaction, now time.Time, nothingIn func(span) bool) {
	if w.blockedBy != nil {
		if open != nil && *open == *w.blockedBy {
			return
		}
		// The transaction has ended. The group could only now read its records, so it gets the usual time for them.
		w.blockedBy, w.since = nil, now
	}

	switch {
	case open == nil:
	case open.Offset <= w.next:
		w.blockedBy = open
	case open.Offset-w.next <= maxMarkers && nothingIn(span{w.next, open.Offset}):
		w.blockedBy = open
	}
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
		if w.blockedBy != nil {
			p.BlockedBy = new(*w.blockedBy) // a copy, to which each caller adds the ID that it may see
		}
	}
}
