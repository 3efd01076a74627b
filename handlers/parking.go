package handlers

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
)

// parking is the state shared by all parked requests. A parked request is one whose response is delayed, like a request
// in Kafka's purgatory. Its wait ends exactly once: when its condition is met, its timeout expires, the broker stops,
// or its connection closes.
type parking struct {
	// mu is held while the request checks its condition.
	mu sync.Mutex
	// left is set when the wait has ended.
	left  bool
	timer coord.Alarm
	stop  func() bool
}

// enter starts the wait. onExpire is called after the timeout, or when the broker stops. mu must be held.
func (p *parking) enter(h *Handlers, timeout time.Duration, onExpire func()) {
	p.stop = context.AfterFunc(h.Context, onExpire)
	p.timer = h.Host.AfterFunc(timeout, onExpire)
}

// leave ends the wait. It returns false if it had already ended. mu must be held.
func (p *parking) leave() bool {
	if p.left {
		return false
	}
	p.left = true
	p.timer.Stop()
	p.stop()
	return true
}

// drop is like leave, for callers that don't hold mu. If this call ends the wait, it calls the ended callback with mu
// held.
func (p *parking) drop(ended func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leave() {
		return false
	}
	ended()
	return true
}
