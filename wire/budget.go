package wire

import (
	"slices"
	"sync"
)

// budget is a memory limit that all connections share. Anything that reserves some of this memory, such as a read
// buffer, is called a holder.
//
// When the budget is exhausted, allocations wait in a FIFO queue, so that small frames can't starve a large one.
// Holders that already have memory take priority over those that have none yet. A partially read frame therefore
// completes or times out before other frames start, instead of going to the back of the queue each time it grows.
//
// One holder at a time may exceed the budget; the excess is called the overdraft. Without the overdraft, partially read
// frames could fill the budget and then all wait forever for more memory.
type budget struct {
	mu        sync.Mutex
	max       int64
	used      int64           // bytes in use, excluding the overdraft
	overdraft int64           // bytes that one holder was granted beyond the budget
	growing   []*budgetWaiter // waiters that already hold memory
	starting  []*budgetWaiter // waiters that hold no memory yet

	queues longQueues
}

// budgetWaiter is a queued request for memory.
type budgetWaiter struct {
	budget      *budget
	reservation *reservation
	n           int64
	since       int64     // when it was queued, in Server.nanos
	ready       chan bool // receives true if granted, false if canceled
}

// reservation is the part of a budget that is reserved by one holder, such as a buffer.
type reservation struct {
	n            int64
	hasOverdraft bool // this holder is the one that may exceed the budget
}

func newBudget(maxBytes int64) *budget { return &budget{max: maxBytes} }

// tryReserve adds n bytes to the reservation s if they fit in the budget and there are no waiters.
func (b *budget) tryReserve(s *reservation, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting() > 0 {
		return false
	}
	return b.grant(s, n, false)
}

// grant adds n bytes to s if they are available. If mayOverdraw is set and no other holder has the overdraft, they
// always are. b.mu must be held.
func (b *budget) grant(s *reservation, n int64, mayOverdraw bool) bool {
	switch {
	case s.hasOverdraft:
		b.overdraft += n
	case b.used+n <= b.max:
		b.used += n
	case mayOverdraw && b.overdraft == 0:
		// The whole reservation moves to the overdraft, including the bytes that it already had.
		s.hasOverdraft = true
		b.used -= s.n
		b.overdraft = s.n + n
	default:
		return false
	}
	s.n += n
	return true
}

// reserveOrWait adds n bytes to s and returns nil if the memory is available. Otherwise it queues the request, and
// returns a waiter whose channel receives the outcome. now is the current time, as Server.nanos returns it.
func (b *budget) reserveOrWait(s *reservation, n, now int64) *budgetWaiter {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isFirstInLine(s) && b.grant(s, n, true) {
		return nil
	}

	w := &budgetWaiter{budget: b, reservation: s, n: n, since: now, ready: make(chan bool, 1)}
	if s.n > 0 {
		b.growing = append(b.growing, w)
	} else {
		b.starting = append(b.starting, w)
	}
	return w
}

// isFirstInLine reports whether no waiter has priority over s. b.mu must be held.
func (b *budget) isFirstInLine(s *reservation) bool {
	switch {
	case s.hasOverdraft:
		return true // the waiters may need this holder to finish and return the overdraft
	case s.n > 0:
		return len(b.growing) == 0
	default:
		return b.waiting() == 0
	}
}

// cancel removes w from the queue. It does nothing if w has already been granted.
func (w *budgetWaiter) cancel() {
	b := w.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, queue := range []*[]*budgetWaiter{&b.growing, &b.starting} {
		if i := slices.Index(*queue, w); i >= 0 {
			*queue = slices.Delete(*queue, i, i+1)
			w.ready <- false
			b.grantWaiters()
			return
		}
	}
}

// release returns all bytes of the reservation s to the budget.
func (b *budget) release(s *reservation) {
	if s.n == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.hasOverdraft {
		b.overdraft -= s.n
	} else {
		b.used -= s.n
	}
	*s = reservation{}
	b.grantWaiters()
}

// releasePart returns n bytes of s to the budget.
func (b *budget) releasePart(s *reservation, n int64) {
	if n >= s.n {
		b.release(s)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s.n -= n
	if s.hasOverdraft {
		b.overdraft -= n
	} else {
		b.used -= n
	}
	b.grantWaiters()
}

// grantWaiters grants memory to the waiters in order, and stops at the first whose request doesn't fit. b.mu must be
// held.
func (b *budget) grantWaiters() {
	for b.waiting() > 0 {
		queue := &b.growing
		if len(b.growing) == 0 {
			queue = &b.starting
		}
		first := (*queue)[0]
		if !b.grant(first.reservation, first.n, true) {
			return
		}
		first.ready <- true
		(*queue)[0] = nil
		*queue = (*queue)[1:]
	}
}

func (b *budget) waiting() int { return len(b.growing) + len(b.starting) }

func (b *budget) setMax(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.max = n
	b.grantWaiters()
}

// longestWait returns how long the first waiter has waited. ok is false if there are no waiters.
func (b *budget) longestWait(now int64) (nanos int64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, queue := range [][]*budgetWaiter{b.growing, b.starting} {
		if len(queue) > 0 {
			nanos, ok = max(nanos, now-queue[0].since), true
		}
	}
	return nanos, ok
}

// state returns the bytes in use, the size of the budget, and the number of waiters.
func (b *budget) state() (used, maxBytes int64, waiting int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used + b.overdraft, b.max, b.waiting()
}
