package replica

// commitWaiter is a call of AwaitCommitted that waits for the high watermark to pass an offset.
type commitWaiter struct {
	offset     int64
	done       func(error)
	prev, next *commitWaiter
	waiting    bool // it is in the list
}

// commitWaiters is a list sorted by offset. Waiters arrive nearly in that order, so adding and removing are cheap. The
// mutex of the Partition guards it.
type commitWaiters struct{ first, last *commitWaiter }

func (l *commitWaiters) add(w *commitWaiter) {
	prev := l.last
	for prev != nil && prev.offset > w.offset {
		prev = prev.prev
	}

	w.waiting = true
	w.prev = prev
	if prev == nil {
		w.next = l.first
		l.first = w
	} else {
		w.next = prev.next
		prev.next = w
	}
	if w.next == nil {
		l.last = w
	} else {
		w.next.prev = w
	}
}

// remove removes a waiter and reports whether it was still in the list.
func (l *commitWaiters) remove(w *commitWaiter) bool {
	if !w.waiting {
		return false
	}
	w.waiting = false
	if w.prev == nil {
		l.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		l.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.prev, w.next = nil, nil
	return true
}

// take removes all waiters with an offset below highWatermark and appends them to dst.
func (l *commitWaiters) take(dst []*commitWaiter, highWatermark int64) []*commitWaiter {
	for w := l.first; w != nil && w.offset < highWatermark; w = l.first {
		l.remove(w)
		dst = append(dst, w)
	}
	return dst
}

// takeAll removes all waiters and appends them to dst.
func (l *commitWaiters) takeAll(dst []*commitWaiter) []*commitWaiter {
	for w := l.first; w != nil; w = l.first {
		l.remove(w)
		dst = append(dst, w)
	}
	return dst
}
