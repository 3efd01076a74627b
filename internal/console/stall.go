package console

import (
	"errors"
	"time"

	"github.com/kbroker/kbroker/internal/base/unread"
)

// stalledAfter is how long a group must stay at one offset to count as stalled. It is more than twice the clients'
// default auto-commit interval of 5 seconds.
const stalledAfter = 12 * time.Second

// searchAfter is how long a group must stay at one offset before its lag is searched. A healthy group has committed by
// then, and a fetch for each of its partitions would load the brokers.
const searchAfter = stalledAfter / 2

// searchBackoff is how long a search for a group's next record rests after a fetch has failed.
const searchBackoff = 30 * time.Second

// stall is a period during which a group has unread records and does not advance. It has no clock and does no I/O.
type stall struct {
	next, end int64
	// firstEnd is the partition's end offset when the stall started.
	firstEnd int64
	since    time.Time
	// reachedAt is when the group was first seen at next. Unlike since, it never changes.
	reachedAt time.Time
	// search looks for the group's next record, and cause is its result. After a failure, it rests until retryAt.
	search  unread.Search
	cause   unread.Cause
	retryAt time.Time
	// searched is set once the search has had its turn.
	searched bool
	// blockedBy is the open transaction that starts before the next visible record or at it, or nil.
	blockedBy *openTransaction
	// backlogReducedAt is when the partition's owner last reduced a backlog in another partition.
	backlogReducedAt time.Time
	// earlyProgressAt is when the owner last reduced any other lag within stalledAfter of the start. A backlog that has
	// arrived together with this partition's records can't be overdue by then, so the verdict is postponed.
	earlyProgressAt time.Time
}

// follow returns the stall that continues w, given the partition's progress at a later time.
func (w stall) follow(p progress, now time.Time) stall {
	if w.cause == unread.NoRecords && w.end != p.End { // the group had nothing to read until now
		return stall{next: p.Next, end: p.End, firstEnd: p.End, since: now, reachedAt: w.reachedAt, search: w.search}
	}
	w.end = p.End
	return w
}

// diagnose determines the cause. open is the partition's oldest open transaction, or nil. fetch is nil if the search
// must not continue now.
func (w *stall) diagnose(open *openTransaction, now time.Time, fetch func(unread.Fetch) (unread.Fetched, error)) {
	log := unread.Log{LastStable: w.end, End: w.end}
	if open != nil {
		log.LastStable = min(open.Offset, w.end)
	}
	if fetch != nil && !now.Before(w.retryAt) {
		err := w.search.Continue(log, fetch)
		w.searched = !errors.Is(err, errNoTimeLeft)
		if err != nil && w.searched {
			w.retryAt = now.Add(searchBackoff)
		}
	}
	w.cause = w.search.Cause(log)

	if w.cause != unread.OpenTransaction {
		open = nil
	}
	isSame := open != nil && w.blockedBy != nil && open.Offset == w.blockedBy.Offset
	if w.blockedBy != nil && !isSame {
		// The transaction has ended. The group could only now read its records, so it gets the usual time for them.
		w.since = now
	}
	w.blockedBy = open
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
		p.CauseUnknown = w.cause == unread.Unknown
		if w.blockedBy != nil {
			p.BlockedBy = new(*w.blockedBy) // a copy, to which each caller adds the ID that it may see
		}
	}
}
