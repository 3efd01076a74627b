package scrub

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

const (
	// passInterval is the time from the start of one background pass to the next, unless a pass takes longer.
	passInterval = 24 * time.Hour
	// firstPassDelay keeps the first pass away from the load of a startup.
	firstPassDelay = time.Minute
	// passRetryInterval is how soon a pass returns to the logs that it couldn't verify or compare.
	passRetryInterval = 10 * time.Minute
)

func (s *Scrubber) verifyDaily(ctx context.Context) {
	for wait := firstPassDelay; wake.Sleep(ctx, wait); {
		next := time.Now().Add(passInterval)
		if s.runDailyPass(ctx, next) {
			s.lastPassMillis.Store(s.cfg.NowMillis())
		}
		wait = max(firstPassDelay, time.Until(next))
	}
}

// runDailyPass reports whether it has verified and compared every log. It retries until the next pass is due.
func (s *Scrubber) runDailyPass(ctx context.Context, next time.Time) bool {
	request := storage.VerifyRequest{VerifiedBeforeMillis: s.cfg.NowMillis()}
	// The order is random, so that a broker that is restarted before a pass ends still gets to every log.
	left := slices.Collect(s.cfg.Replicas)
	rand.Shuffle(len(left), func(i, j int) { left[i], left[j] = left[j], left[i] })
	for {
		left = slices.DeleteFunc(left, func(r Replica) bool {
			return ctx.Err() == nil && (r.Stopped() || s.verifyAndCompare(ctx, r, request))
		})
		if len(left) == 0 || time.Until(next) < passRetryInterval || !wake.Sleep(ctx, passRetryInterval) {
			return len(left) == 0
		}
	}
}

// verifyAndCompare reports whether the log's state is known. Damage and disputes are reported elsewhere.
func (s *Scrubber) verifyAndCompare(ctx context.Context, r Replica, request storage.VerifyRequest) bool {
	l, err := r.Log()
	if err != nil || !s.verifyInBackground(ctx, r, l, request, s.background) {
		return false
	}
	err = s.compare(ctx, r, l, wholeLog(), throttleParts(ctx, s.background))
	return err == nil || isDispute(err) || errors.Is(err, ErrUnsupported)
}
