package console

import "time"

// backlog follows a group's unread records in one partition, to tell a consumer that catches up from one that only
// keeps up. The lag of both falls with each commit. It has no clock and does no I/O.
type backlog struct {
	committed int64
	// The records below the offset mark were unread at markedAt. Once they are committed, the mark moves to the end
	// offset. peakLag is the highest lag since markedAt.
	mark     int64
	markedAt time.Time
	peakLag  int64
	// unreadFor is how long the marked records are known to have stayed unread, and previousUnreadFor is the same for the
	// previous mark.
	unreadFor, previousUnreadFor time.Duration
}

// age returns how long recent records have stayed unread. From stalledAfter on, the backlog is overdue: a consumer that
// keeps up commits each record sooner.
func (b backlog) age() time.Duration { return max(b.unreadFor, b.previousUnreadFor) }

// lagChange is what a member has done about its lag since the previous snapshot. A higher value is more.
type lagChange int

const (
	lagNotReduced lagChange = iota
	// recentLagReduced means that the lag consisted of records that aren't overdue, or not yet known to be.
	recentLagReduced
	backlogReduced
)

func newBacklog(p progress, now time.Time) backlog {
	return backlog{committed: p.Committed, mark: p.End, markedAt: now, peakLag: p.Lag}
}

// observe returns the state that follows b, given the partition's progress at a later time.
func (b backlog) observe(p progress, now time.Time) (backlog, lagChange) {
	markReached := p.Next >= b.mark
	if !markReached {
		b.unreadFor = now.Sub(b.markedAt)
	}

	change := lagNotReduced
	if p.Committed > b.committed && b.peakLag-p.Lag > b.fluctuation(p, now) {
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
	b.peakLag = max(b.peakLag, p.Lag)
	return b, change
}

// fluctuation returns how far the lag may fall merely because commits are periodic. That is the number of records that
// arrive in stalledAfter, at the average rate since the mark was set.
func (b backlog) fluctuation(p progress, now time.Time) int64 {
	arrived := max(0, p.End-b.mark)
	elapsed := max(now.Sub(b.markedAt), time.Millisecond)
	return int64(float64(arrived) * stalledAfter.Seconds() / elapsed.Seconds())
}
