package scrub

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/internal/base/byterate"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/base/yield"
)

// maxBurst is how far a limiter may run ahead of its rate. It saves a sleep for each small read, and is short enough
// not to delay other users of the disk.
const maxBurst = 5 * time.Millisecond

// limiter makes its callers wait for their combined rate, and give way to requests.
type limiter struct {
	rate    byterate.Limiter
	yielder yield.Yielder
}

func newLimiter(bytesPerSecond int64) *limiter {
	l := &limiter{}
	l.rate.SetRate(float64(max(bytesPerSecond, 1)))
	return l
}

// wait blocks until that many more bytes are allowed, or until ctx is done.
func (l *limiter) wait(ctx context.Context, bytes int) error {
	if ahead := l.rate.Take(time.Now(), int64(bytes)); ahead > maxBurst {
		wake.Sleep(ctx, ahead)
	}
	l.yielder.Yield()
	return ctx.Err()
}
