package scenarios

import (
	"fmt"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

const (
	// otherWriteLimit is how long the late partition waits for a write to another partition.
	otherWriteLimit = 2 * time.Second
	// leadTime is how much earlier the other partitions reach consumers.
	leadTime = time.Second
	// lateLimit is how long the partition is late at most, and how long a consumer may then take to fetch it.
	lateLimit = 10 * time.Second
	// omitDelay delays a response whose records were all omitted, because the consumer fetches again immediately.
	omitDelay = 50 * time.Millisecond
)

// latePartition omits the first partition that is written to from fetch responses, until consumers have received the
// records of the other partitions.
type latePartition struct {
	*stage
	late *traffic.Partition
	// others holds the partitions that were written to afterwards, and whether they have been delivered.
	others map[traffic.Partition]bool
	// omittedAt is when the late partition was first omitted, and overtakenAt when the last of the others was delivered.
	omittedAt, overtakenAt time.Time
	released, over         bool
}

func newLatePartition(s *stage) *latePartition {
	s.Summary = "no records have been written"
	if s.Topic != "" {
		s.Summary += " to " + s.Topic
	}
	return &latePartition{stage: s, others: map[traffic.Partition]bool{}}
}

func (l *latePartition) write(w write) []writeChange {
	for _, p := range w.partitions {
		_, known := l.others[p]
		switch {
		case l.late == nil && l.covers(p.Topic):
			l.late = &p
			l.Summary = fmt.Sprintf("no consumer has fetched from %v", p)
		case l.late != nil && p != *l.late && !known && !l.released && len(l.others) < maxPartitions:
			l.others[p] = false
		}
	}
	return nil
}

func (l *latePartition) deliver(f fetch, records []traffic.Delivery) (change fetchChange) {
	if l.late == nil || l.over {
		return change
	}
	for _, d := range records {
		delivered, written := l.others[d.Partition]
		switch {
		case l.Group != "" && len(l.readers(f.clientID, d.Partition)) == 0:
		case d.Partition == *l.late && l.released:
			l.arrive(f, d)
			return change
		case d.Partition == *l.late:
			change.omit = l.late
			if len(records) == 1 {
				change.delay = hold{gate: untilEnd, limit: omitDelay}
			}
			if l.omittedAt.IsZero() {
				l.omittedAt = l.now
				l.waitFor(graceTime, fmt.Sprintf("%v is held back until the other partitions are delivered", *l.late))
			}
		case written && !delivered && !l.released:
			l.others[d.Partition] = true
			l.overtakenAt = l.now
			l.note("delivered first", d.Partition, f.first(d), d.Next)
		}
	}
	return change
}

func (l *latePartition) arrive(f fetch, d traffic.Delivery) {
	l.over = true
	if l.overtakenAt.IsZero() {
		l.settle(fmt.Sprintf("%v was held back, but no other partition was written and delivered meanwhile", d.Partition))
		return
	}
	l.TookEffect = true
	l.Evidence = l.Evidence[:min(len(l.Evidence), maxEvidence-1)]
	l.note("delivered late", d.Partition, f.first(d), d.Next)
	l.settle(fmt.Sprintf("%v was written first, and reached consumers after other partitions", d.Partition))
}

func (l *latePartition) advance() {
	switch {
	case l.omittedAt.IsZero() || l.over:
	case l.released:
		if l.timedOut() {
			l.over = true
			l.settle(fmt.Sprintf("%v was held back, and no consumer fetched it afterwards", *l.late))
		}
	case l.now.Before(l.releaseAt()):
		l.wakeAt = l.releaseAt()
	default:
		l.released = true
		l.waitFor(lateLimit, fmt.Sprintf("waiting for a consumer to fetch %v", *l.late))
	}
}

func (l *latePartition) releaseAt() time.Time {
	// A partition that overtakes the late one within the grace time gets that time as its lead.
	start := earlier(later(l.omittedAt, l.overtakenAt), l.omittedAt.Add(graceTime))
	return l.test.holdUntil(start, l.wantedRelease())
}

// wantedRelease is when the late partition is released if the test waits.
func (l *latePartition) wantedRelease() time.Time {
	limit := l.omittedAt.Add(lateLimit)
	for p, delivered := range l.others {
		if !delivered && l.isConsumed(p) {
			return limit
		}
	}
	if l.overtakenAt.IsZero() {
		return l.omittedAt.Add(otherWriteLimit)
	}
	return earlier(l.overtakenAt.Add(leadTime), limit)
}
