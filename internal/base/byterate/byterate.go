// Package byterate limits the rate of background I/O.
package byterate

import (
	"sync"
	"time"
)

// maxWait keeps a wait within the range of a time.Duration.
const maxWait = 1e6 * time.Second

// Limiter limits the combined rate of its callers. Their bytes add to a debt, which shrinks at the rate, so a batch of
// any size gets through, and idle time earns no credit. The zero value has no limit.
type Limiter struct {
	mu        sync.Mutex
	perSecond float64
	debt      float64 // in bytes, as of last
	last      time.Time
}

// SetRate sets the bytes per second, which also apply to the existing debt. 0 means no limit.
func (l *Limiter) SetRate(perSecond float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.perSecond = perSecond
}

// Rate returns the bytes per second, or 0 without a limit.
func (l *Limiter) Rate() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.perSecond
}

// Take adds bytes to the debt, and returns how long it takes until that is paid.
func (l *Limiter) Take(now time.Time, bytes int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.perSecond <= 0 {
		l.debt = 0
		return 0
	}
	if now.After(l.last) {
		l.debt = max(l.debt-now.Sub(l.last).Seconds()*l.perSecond, 0)
		l.last = now
	}
	l.debt += float64(bytes)
	return time.Duration(min(l.debt*float64(time.Second)/l.perSecond, float64(maxWait)))
}
