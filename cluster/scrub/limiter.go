package scrub

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/base/yield"
)

// maxBurst is how far a limiter may run ahead of its rate. It saves a sleep for each small read, and is short enough
// not to delay other users of the disk.
const maxBurst = 5 * time.Millisecond

// limiter limits the combined rate of its callers. Idle time earns no credit.
type limiter struct {
	bytesPerSecond int64
	yielder        yield.Yielder

	mu sync.Mutex
	// paidAt is when the bytes so far will be within the rate.
	paidAt time.Time
}

func newLimiter(bytesPerSecond int64) *limiter {
	return &limiter{bytesPerSecond: max(bytesPerSecond, 1)}
}

// wait blocks until that many more bytes are allowed, or until ctx is done.
func (l *limiter) wait(ctx context.Context, bytes int) error {
	l.mu.Lock()
	now := time.Now()
	if l.paidAt.Before(now) {
		l.paidAt = now
	}
	l.paidAt = l.paidAt.Add(time.Duration(float64(bytes) / float64(l.bytesPerSecond) * float64(time.Second)))
	ahead := l.paidAt.Sub(now)
	l.mu.Unlock()
	if ahead > maxBurst {
		wake.Sleep(ctx, ahead)
	}
	l.yielder.Yield()
	return ctx.Err()
}
