package handlers

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
)

// parking is the waiting place of a request that isn't answered at once. Its wait ends once: when the request has what
// it waits for, when its time is over, when the broker stops, or when its connection ends.
type parking struct {
	// mu is held while the request looks at what it waits for.
	mu sync.Mutex
	// left says that the wait has ended.
	left  bool
	timer coord.Alarm
	stop  func() bool
}

// enter has over called after a time, or when the broker stops. mu is held.
func (p *parking) enter(h *Handlers, patience time.Duration, over func()) {
	p.stop = context.AfterFunc(h.Context, over)
	p.timer = h.Host.AfterFunc(patience, over)
}

// leave ends the wait. It returns false if it had ended already. mu is held.
func (p *parking) leave() bool {
	if p.left {
		return false
	}
	p.left = true
	p.timer.Stop()
	p.stop()
	return true
}

// drop is leave for callers that don't hold mu. If it ends the wait, it calls ended with mu held.
func (p *parking) drop(ended func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leave() {
		return false
	}
	ended()
	return true
}
