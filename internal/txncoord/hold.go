package txncoord

import (
	"sync"
	"sync/atomic"
	"time"
)

// maxHeld is how many requests a hold delays. Further ones pass.
const maxHeld = 100_000

// endTxnHold delays the ends of transactions.
type endTxnHold struct {
	on      atomic.Bool
	mu      sync.Mutex
	timer   *time.Timer
	waiting []EndTxn
}

// HoldEnds delays EndTxn requests until ReleaseEnds, but for limit at most. The coordinator's logs then stop growing,
// which a backup briefly needs. It promises nothing: timeouts and new producers still end transactions.
func (s *Service) HoldEnds(limit time.Duration) {
	h := &s.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.on.Swap(true) {
		h.timer = time.AfterFunc(limit, s.ReleaseEnds)
	}
}

// ReleaseEnds executes the requests that HoldEnds has delayed.
func (s *Service) ReleaseEnds() {
	h := &s.hold
	h.mu.Lock()
	if h.on.Swap(false) {
		h.timer.Stop()
	}
	waiting := h.waiting
	h.waiting = nil
	h.mu.Unlock()
	for i := range waiting {
		s.endTxn(&waiting[i])
	}
}

// tryDelay reports whether it has taken the request.
func (h *endTxnHold) tryDelay(r *EndTxn) bool {
	if !h.on.Load() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.on.Load() || len(h.waiting) >= maxHeld {
		return false
	}
	h.waiting = append(h.waiting, *r)
	return true
}
