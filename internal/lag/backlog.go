package lag

import "time"

// backlog follows a group's unread records in one partition, to tell a consumer that works through overdue records
// from one that keeps up. It has no clock and does no I/O.
type backlog struct {
	committed int64
	// The records below the offset mark were unread at markedAt. Once they are committed, the mark moves to the end
	// offset.
	mark     int64
	markedAt time.Time
	// unreadFor is how long the marked records are known to have stayed unread, and previousUnreadFor is the same for the
	// previous mark.
	unreadFor, previousUnreadFor time.Duration
}

// age returns how long recent records have stayed unread. From stalledAfter on, the backlog is overdue: a consumer that
// keeps up commits each record sooner.
func (b backlog) age() time.Duration { return max(b.unreadFor, b.previousUnreadFor) }

// lagChange is what a member has done about its lag since the previous sample. A higher value is more.
type lagChange int

const (
	lagNotReduced lagChange = iota
	// recentLagReduced means that the lag consisted of records that aren't overdue, or not yet known to be.
	recentLagReduced
	backlogReduced
)

func newBacklog(p Position, now time.Time) backlog {
	return backlog{committed: p.Committed, mark: p.End, markedAt: now}
}

// observe returns the state that follows b, given the partition's position at a later time.
func (b backlog) observe(p Position, now time.Time) (backlog, lagChange) {
	markReached := p.Next >= b.mark
	if !markReached {
		b.unreadFor = now.Sub(b.markedAt)
	}

	change := lagNotReduced
	if p.Committed > b.committed {
		change = recentLagReduced
		if b.age() >= stalledAfter {
			change = backlogReduced
		}
	}

	if markReached {
		next := newBacklog(p, now)
		next.previousUnreadFor = b.unreadFor
		return next, change
	}
	b.committed = p.Committed
	return b, change
}
