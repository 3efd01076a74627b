package handlers

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
)

// parking is the state that every kind of parked request embeds. A parked request is one whose response is delayed,
// like a request in Kafka's purgatory. Its wait ends exactly once: when its condition is met, its timeout expires, the
// broker stops, or its connection closes.
type parking struct {
	// mu is held while the request checks its condition.
	mu sync.Mutex
	// waitEnded is set when the wait has ended.
	waitEnded bool
	timer     coord.Alarm
	// unregister removes the callback that ends the wait when the broker stops.
	unregister func() bool
}

// startWait starts the wait. onExpire is called after the timeout, or when the broker stops. mu must be held.
func (p *parking) startWait(h *Handlers, timeout time.Duration, onExpire func()) {
	p.unregister = context.AfterFunc(h.Context, onExpire)
	p.timer = h.Host.AfterFunc(timeout, onExpire)
}

// endWait ends the wait. It returns false if the wait had already ended. mu must be held.
func (p *parking) endWait() bool {
	if p.waitEnded {
		return false
	}
	p.waitEnded = true
	p.timer.Stop()
	p.unregister()
	return true
}

// abortWait is like endWait, for callers that don't hold mu. If this call is the one that ends the wait, it calls ended
// with mu held.
func (p *parking) abortWait(ended func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.endWait() {
		return false
	}
	ended()
	return true
}
