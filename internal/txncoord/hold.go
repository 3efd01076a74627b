package txncoord

import (
	"sync"
	"sync/atomic"
	"time"
)

// maxHeld is the maximum number of EndTxn requests that HoldEnds delays. Further requests are processed normally.
const maxHeld = 100_000

// endTxnHold queues EndTxn requests while HoldEnds is in effect.
type endTxnHold struct {
	on      atomic.Bool
	mu      sync.Mutex
	timer   *time.Timer
	waiting []EndTxn
}

// HoldEnds delays EndTxn requests until ReleaseEnds is called or limit elapses. A backup uses it to briefly stop the
// coordinator's logs from growing. This is best effort: a transaction can still be aborted by its timeout or by an
// InitProducerId request.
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

// tryDelay queues the request if the hold is active, and reports whether it did.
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
