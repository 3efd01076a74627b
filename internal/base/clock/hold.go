package clock

import (
	"context"
	"sync"
)

// Hold represents work in progress that Clock.Advance waits for. The zero value represents no work.
type Hold struct {
	of   *holds
	wave uint64
}

// Hold makes Advance wait until the returned hold is released. Take a hold for work that a timer may have started, such
// as committing a write or writing transaction markers. If the work continues in another goroutine or component, that
// code must take its own hold before the first one is released.
func (c *Clock) Hold() Hold { return c.holds.add() }

// Release ends a hold. Call it once.
func (h Hold) Release() {
	if h.of != nil {
		h.of.release(h.wave)
	}
}

// maxHoldChain is the maximum number of consecutive holds in one operation, each taken before the previous one is
// released. The longest chain, a transaction timeout, has six: the timer fires, PrepareAbort is written, the
// transaction coordinator waits for its earlier writes, the markers are written, the group coordinator writes its
// marker, and CompleteAbort is written. The value 8 leaves a margin.
const maxHoldChain = 8

// holds counts the work that an advance waits for. Clients keep starting new work, so the total may never reach zero.
// Holds are therefore grouped into generations, called waves. An advance starts a new wave and waits until the holds of
// all earlier waves are released. That work may have taken new holds, so the advance repeats this up to maxHoldChain
// times.
type holds struct {
	mu   sync.Mutex
	wave uint64
	// open is the number of unreleased holds in each wave. Waves without any have no entry.
	open map[uint64]int
	// completed is closed when a wave has completed. It is nil if no advance is waiting.
	completed chan struct{}
}

func (h *holds) add() Hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open == nil {
		h.open = map[uint64]int{}
	}
	h.open[h.wave]++
	return Hold{h, h.wave}
}

func (h *holds) release(wave uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open[wave]--
	if h.open[wave] > 0 {
		return
	}
	delete(h.open, wave)
	if h.completed != nil {
		close(h.completed)
		h.completed = nil
	}
}

// settle waits until the work in progress, and all work that it causes, has completed.
func (h *holds) settle(ctx context.Context) error {
	for range maxHoldChain {
		h.mu.Lock()
		last := h.wave
		h.wave++
		h.mu.Unlock()
		for {
			all, earlier, ended := h.pending(last)
			if all == 0 {
				return nil
			}
			if earlier == 0 {
				break
			}
			select {
			case <-ended:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// pending returns the number of waves that have unreleased holds: in total, and among the waves up to and including
// last. The returned channel is closed when a wave completes.
func (h *holds) pending(last uint64) (all, earlier int, ended <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for wave := range h.open {
		if wave <= last {
			earlier++
		}
	}
	if h.completed == nil {
		h.completed = make(chan struct{})
	}
	return len(h.open), earlier, h.completed
}
