package replica

import (
	"sync"

	"github.com/kbroker/kbroker/internal/base/clock"
)

// deletionQueue deletes the followers' old segments in the background, one partition at a time. A deletion takes
// several fsyncs, and one fetcher serves all partitions of a leader. A partition is queued at most once.
type deletionQueue struct {
	mu     sync.Mutex
	order  []*Partition // the first is being worked on
	queued map[*Partition]func() int
}

// add schedules a partition's deletion, in place of one that hasn't started yet.
func (q *deletionQueue) add(p *Partition, deletion func() (segments int)) {
	q.mu.Lock()
	idle := len(q.order) == 0
	if idle {
		q.queued = map[*Partition]func() int{}
	}
	if q.queued[p] == nil {
		q.order = append(q.order, p)
	}
	q.queued[p] = deletion
	q.mu.Unlock()
	if !idle {
		return
	}

	var hold clock.Hold
	if p.host.Clock != nil {
		hold = p.host.Clock.Hold()
	}
	p.host.Background(func() {
		defer hold.Release()
		if segments := q.run(); p.host.Clock != nil {
			p.host.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
		}
	})
}

// run empties the queue, and returns the number of deleted segments.
func (q *deletionQueue) run() (segments int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for ; len(q.order) > 0; q.order = q.order[1:] {
		p := q.order[0]
		deletion := q.queued[p]
		delete(q.queued, p)
		q.mu.Unlock()
		if !p.Stopped() {
			segments += deletion()
		}
		q.mu.Lock()
	}
	q.order, q.queued = nil, nil
	return segments
}
