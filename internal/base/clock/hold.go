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

// Hold marks the start of work that an advance must wait for because a timer may have triggered it, such as an
// uncommitted write or the markers of a transaction. Release marks the end of the work. If the work continues in
// another goroutine or component, the new owner must take its own Hold before the first one is released.
func (c *Clock) Hold() Hold { return c.holds.add() }

// Release ends a hold. Call it once.
func (h Hold) Release() {
	if h.of != nil {
		h.of.release(h.wave)
	}
}

// maxHoldChain is the maximum number of consecutive holds in one operation, each taken before the previous one is
// released. The longest chain is a transaction timeout: the timer, the PrepareAbort record, the write barrier, the
// markers, the markers' coordinator shard, and the CompleteAbort record.
const maxHoldChain = 8

// holds counts the work that an advance waits for. Clients keep starting new work, so the total may never reach zero.
// Holds are therefore grouped into generations, called waves. An advance starts a new wave and waits for all earlier
// ones to finish, and repeats this up to maxHoldChain times.
type holds struct {
	mu   sync.Mutex
	wave uint64
	// open counts the holds of each wave that has any.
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

// pending returns the number of waves that have open holds, and how many of those are no newer than the given wave. The
// returned channel is closed when a wave completes.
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
