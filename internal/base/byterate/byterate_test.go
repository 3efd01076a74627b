package byterate

import (
	"math"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestLimiter(t *testing.T) {
	var l Limiter
	now := time.Unix(1, 0)
	expect.Equal(t, "the wait without a limit", l.Take(now, 100), 0)
	l.SetRate(1000)
	expect.Equal(t, "the wait for half a second's bytes", l.Take(now, 500), 500*time.Millisecond)
	expect.Equal(t, "the wait of a second caller", l.Take(now, 1000), 1500*time.Millisecond)
	expect.Equal(t, "the wait a second later", l.Take(now.Add(time.Second), 0), 500*time.Millisecond)
	expect.Equal(t, "the wait of a caller that read the clock earlier", l.Take(now, 0), 500*time.Millisecond)
	now = now.Add(time.Hour)
	expect.Equal(t, "the wait after an idle hour", l.Take(now, 100), 100*time.Millisecond)
	l.SetRate(10)
	expect.Equal(t, "the wait at a lower rate", l.Take(now, 0), 10*time.Second)
	expect.Equal(t, "the wait for a huge batch", l.Take(now, math.MaxInt64), maxWait)
	l.SetRate(math.MaxFloat64)
	expect.Equal(t, "the wait at Kafka's default rate", l.Take(now, 1<<30), 0)
}
