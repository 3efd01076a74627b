package clock

import (
	"context"
	"sync"
)

// Hold is work that an advance waits for. The zero value is none.
type Hold struct {
	of   *holds
	wave uint64
}

// Hold marks the start of work that an advance must wait for, because it may result from something that became due: a
// write until it is committed, or a transaction's markers. Release marks its end. Work that continues elsewhere takes
// its own Hold before the first one is released.
func (c *Clock) Hold() Hold { return c.holds.add() }

// Release ends a hold. Call it once.
func (h Hold) Release() {
	if h.of != nil {
		h.of.release(h.wave)
	}
}

// longestChain is how many holds can follow each other in one piece of work, each taken before the last is released.
// The longest is a transaction that times out: timer, decision, barrier, markers, their shard, end.
const longestChain = 8

// holds counts the work that an advance waits for. Clients keep starting new work, so the count may never reach zero.
// Work is therefore counted in waves: an advance starts a new wave and waits for the earlier ones, longestChain times.
type holds struct {
	mu   sync.Mutex
	wave uint64
	// open counts the holds of each wave that has any.
	open map[uint64]int
	// ended is closed when a wave has completed. It is nil if no advance is waiting.
	ended chan struct{}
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
	if h.ended != nil {
		close(h.ended)
		h.ended = nil
	}
}

// settle waits until the work in progress, and all work that it causes, has completed.
func (h *holds) settle(ctx context.Context) error {
	for range longestChain {
		h.mu.Lock()
		last := h.wave
		h.wave++
		h.mu.Unlock()
		for {
			all, earlier, ended := h.left(last)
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

// left counts the waves with open holds, and those of them up to last. ended is closed when that changes.
func (h *holds) left(last uint64) (all, earlier int, ended <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for wave := range h.open {
		if wave <= last {
			earlier++
		}
	}
	if h.ended == nil {
		h.ended = make(chan struct{})
	}
	return len(h.open), earlier, h.ended
}
