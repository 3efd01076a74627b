package console

import (
	"container/heap"
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// A lane (one partition of a merge) first reads a window of firstWindow offsets. Each further window is twice as
	// large, as long as the records in a window total less than windowBytes.
	firstWindow = 4
	windowBytes = 4 << 20
	// recordOverhead is added to the size of each record's key and value when a window's size is computed.
	recordOverhead = 16
	// laneReaders is how many partitions are read concurrently when a merge starts.
	laneReaders = 4
)

// scanner is the type of kafka.scan. Tests substitute their own implementation.
type scanner func(ctx context.Context, id partitionID, s span, each func(*record) error) error

// merge orders the records of several partitions by timestamp. Records of the same partition stay in offset order.
type merge struct {
	scan scanner
	// pick returns the row for a record, or nil if it does not match.
	pick     func(*record) *recordRow
	backward bool
	limit    int
	lanes    []*lane
}

// lane is the read state of one partition in a merge.
type lane struct {
	id partitionID
	// left is the offset range that the merge has not consumed yet. unread is the part of that range that has not been
	// fetched into steps yet.
	left, unread span
	steps        []step
	window       int64
}

// step is an entry in a lane's queue: either a matching record, or a placeholder for the end of a window of offsets
// that has been read. The placeholder has a timestamp too, namely that of the last record read. The merge therefore
// reads this lane's next window before it returns records from other lanes that sort after that timestamp.
type step struct {
	millis int64
	// edge is the offset at which the lane continues after this step.
	edge int64
	row  *recordRow
}

func newLane(id partitionID, s span) *lane {
	return &lane{id: id, left: s, unread: s, window: firstWindow}
}

// run returns the next rows. It stops at the deadline, but only after it has made some progress. Afterwards, each lane
// holds the offsets that remain to be read.
func (m *merge) run(ctx context.Context, deadline time.Time) ([]*recordRow, error) {
	var first errgroup.Group
	first.SetLimit(laneReaders)
	for _, l := range m.lanes {
		first.Go(func() error { return m.fill(ctx, l) })
	}
	if err := first.Wait(); err != nil {
		return nil, err
	}
	order := &laneOrder{backward: m.backward}
	for _, l := range m.lanes {
		if len(l.steps) > 0 {
			heap.Push(order, l)
		}
	}
	rows := []*recordRow{}
	for order.Len() > 0 {
		l := order.lanes[0]
		s := l.steps[0]
		if s.row != nil && len(rows) == m.limit {
			break
		}
		l.steps = l.steps[1:]
		m.trimTo(&l.left, s.edge)
		if s.row != nil {
			rows = append(rows, s.row)
		}
		if len(l.steps) == 0 && l.unread.start < l.unread.end && (len(rows) == m.limit || time.Now().After(deadline)) {
			break
		}
		if err := m.fill(ctx, l); err != nil {
			return nil, err
		}
		if len(l.steps) == 0 {
			heap.Pop(order)
		} else {
			heap.Fix(order, 0)
		}
	}
	return rows, nil
}

// trimTo trims s to the offsets that remain once the merge has reached edge.
func (m *merge) trimTo(s *span, edge int64) {
	if m.backward {
		s.end = edge
	} else {
		s.start = edge
	}
}

// fill reads until the lane has at least one step or has reached its end.
func (m *merge) fill(ctx context.Context, l *lane) (err error) {
	for err == nil && len(l.steps) == 0 && l.unread.start < l.unread.end {
		if m.backward {
			err = m.readBackward(ctx, l)
		} else {
			err = m.readForward(ctx, l)
		}
		if err == nil && len(l.steps) == 0 {
			l.left = l.unread
		}
	}
	return err
}

func recordSize(r *record) int { return len(r.key) + len(r.value) + recordOverhead }

func (m *merge) readForward(ctx context.Context, l *lane) error {
	var seen int64
	bytes, last, whole := 0, step{}, true
	err := m.scan(ctx, l.id, l.unread, func(r *record) error {
		seen, bytes, last = seen+1, bytes+recordSize(r), step{r.millis, r.offset + 1, m.pick(r)}
		if last.row != nil {
			l.steps = append(l.steps, last)
		}
		if seen == l.window || bytes >= windowBytes || len(l.steps) == m.limit {
			whole = false
			return errStopScan
		}
		return nil
	})
	if whole {
		last.edge = l.unread.end
	}
	if seen > 0 {
		l.steps = append(l.steps, step{millis: last.millis, edge: last.edge})
	}
	l.unread.start, l.window = last.edge, 2*seen
	return err
}

// readBackward reads the highest unread offsets of a lane. Logs can only be read forward, so it reads a window that
// ends at the highest unread offset. If the window holds too much data, it shrinks the window for the next call.
func (m *merge) readBackward(ctx context.Context, l *lane) error {
	window := span{max(l.unread.start, l.unread.end-l.window), l.unread.end}
	var found []step
	bytes, oldest, heavy := 0, step{edge: window.start}, false
	err := m.scan(ctx, l.id, window, func(r *record) error {
		if bytes == 0 {
			oldest.millis = r.millis
		}
		heavy = bytes > 4*windowBytes
		if heavy {
			return errStopScan
		}
		bytes += recordSize(r)
		if row := m.pick(r); row != nil {
			if found = append(found, step{r.millis, r.offset, row}); len(found) > m.limit {
				found = found[1:]
				oldest = step{millis: found[0].millis, edge: found[0].edge}
			}
		}
		return nil
	})
	if heavy || err != nil {
		l.window = max(1, (window.end-window.start)/4)
		return err
	}
	for i := len(found) - 1; i >= 0; i-- {
		l.steps = append(l.steps, found[i])
	}
	if bytes > 0 {
		l.steps = append(l.steps, oldest)
	}
	l.unread.end = oldest.edge
	if bytes < windowBytes && len(found) < m.limit {
		l.window = 2 * (window.end - window.start)
	}
	return nil
}

// laneOrder is a heap of lanes, ordered by the timestamp of each lane's next step.
type laneOrder struct {
	lanes    []*lane
	backward bool
}

func (o *laneOrder) Len() int      { return len(o.lanes) }
func (o *laneOrder) Swap(i, j int) { o.lanes[i], o.lanes[j] = o.lanes[j], o.lanes[i] }
func (o *laneOrder) Push(l any)    { o.lanes = append(o.lanes, l.(*lane)) }

func (o *laneOrder) Pop() any {
	last := o.lanes[len(o.lanes)-1]
	o.lanes = o.lanes[:len(o.lanes)-1]
	return last
}

func (o *laneOrder) Less(i, j int) bool {
	a, b := o.lanes[i], o.lanes[j]
	if a.steps[0].millis == b.steps[0].millis {
		return a.id.Partition < b.id.Partition != o.backward
	}
	return a.steps[0].millis < b.steps[0].millis != o.backward
}
