package lag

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

// stall is a period during which a group has unread records and does not advance. Its times are on the clock of
// the group's history. It does no I/O.
type stall struct {
	next, end int64
	// firstEnd is the partition's end offset when the stall started.
	firstEnd int64
	since    time.Time
	// reachedAt is when the group was first seen at next. Unlike since, it never changes.
	reachedAt time.Time
	// search looks for the group's next record, and cause is its result. After a failure, it rests until retryAt, which
	// is on the system clock.
	search  unread.Search
	cause   unread.Cause
	retryAt time.Time
	// searched is set once the search has had its turn.
	searched bool
	// blockedAt is the first offset of the open transaction, if that is the cause.
	blockedAt int64
	// backlogReducedAt is when the partition's owner last committed in an overdue backlog of another partition.
	backlogReducedAt time.Time
	// earlyProgressAt is when the owner last committed any other lag within stalledAfter of the start. A backlog that has
	// arrived together with this partition's records can't be overdue by then, so the verdict is postponed.
	earlyProgressAt time.Time
}

func newStall(p Position, now time.Time) stall {
	return stall{next: p.Next, end: p.End, firstEnd: p.End, since: now, reachedAt: now, search: unread.From(p.Next)}
}

// follow returns the stall that continues w, given the partition's position at a later time.
func (w stall) follow(p Position, now time.Time) stall {
	if w.cause == unread.NoRecords && w.end != p.End { // the group had nothing to read until now
		return stall{next: p.Next, end: p.End, firstEnd: p.End, since: now, reachedAt: w.reachedAt, search: w.search}
	}
	w.end = p.End
	return w
}

// continueSearch looks for the next record, unless the search rests.
func (w *stall) continueSearch(log unread.Log, systemNow time.Time, fetch func(unread.Fetch) (unread.Fetched, error)) {
	if systemNow.Before(w.retryAt) {
		return
	}
	err := w.search.Continue(log, fetch)
	hasFailed := err != nil && !errors.Is(err, errNoTimeLeft)
	if hasFailed {
		w.retryAt = systemNow.Add(searchBackoff)
	}
	w.searched = hasFailed || w.search.Cause(log) != unread.Unknown
}

// diagnose determines the cause from what the search has found.
func (w *stall) diagnose(log unread.Log, now time.Time) {
	wasBlocked := w.cause == unread.OpenTransaction
	w.cause = w.search.Cause(log)
	isSame := w.cause == unread.OpenTransaction && w.blockedAt == log.LastStable
	if wasBlocked && !isSame {
		// The transaction has ended. The group could only now read its records, so it gets the usual time for them.
		w.since = now
	}
	w.blockedAt = log.LastStable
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

// mark sets the verdict in the row of a group that is still at w.next.
func (w *stall) mark(p *Row, now time.Time) {
	switch {
	case now.Sub(w.since) < stalledAfter:
	case now.Sub(w.backlogReducedAt) < stalledAfter:
		p.Waiting = true
	case now.Sub(w.earlyProgressAt) < stalledAfter:
	default:
		p.StalledMillis = now.Sub(w.since).Milliseconds()
		p.CauseUnknown = w.cause == unread.Unknown
	}
}
