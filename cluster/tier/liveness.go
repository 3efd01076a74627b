package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// This file tells from its claims whether another cluster is running.

const (
	// assumedInterval stands in for a claim without an interval, such as an older broker's. It is the default one.
	assumedInterval = 30 * time.Second
	// watchSpacing is the time between two listings of the claims that a command watches.
	watchSpacing = time.Second
)

var errRivalRunning = errors.New("nothing was changed, because another cluster is running on these objects")

func encodeClaim(token string, interval time.Duration) []byte {
	return fmt.Appendf(nil, "%s\n%v\n", token, interval)
}

func intervalOfClaim(content []byte) time.Duration {
	if lines := strings.Split(string(content), "\n"); len(lines) > 2 {
		if interval, err := time.ParseDuration(lines[1]); err == nil && interval > 0 {
			return min(interval, maxClaimInterval)
		}
	}
	return assumedInterval
}

// longestInterval returns the longest interval in the claims with the given keys.
func (ow *ownership) longestInterval(ctx context.Context, keys []string) (longest time.Duration, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, key := range keys {
		switch content, err := ow.cfg.Store.Get(ctx, key, maxMarkerBytes); {
		case errors.Is(err, objectstore.ErrNotFound): // it was renewed, and the next listing shows that
		case err != nil && !errors.Is(err, objectstore.ErrTooLarge):
			return 0, fmt.Errorf("reading %s: %w", key, err)
		default:
			longest = max(longest, intervalOfClaim(content))
		}
	}
	return longest, nil
}

// requireStopped watches the unknown claims in the directories for as long as their writers may take to renew them. It
// returns errRivalRunning as soon as one does.
func (ow *ownership) requireStopped(ctx context.Context, dirs ...string) error {
	first, err := ow.unknownClaims(ctx, dirs)
	if err != nil || len(first) == 0 {
		return err
	}
	interval, err := ow.longestInterval(ctx, first)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(interval * claimGraceRounds); wake.Sleep(ctx, watchSpacing); {
		over := !time.Now().Before(deadline)
		latest, err := ow.unknownClaims(ctx, dirs)
		if err != nil {
			return err
		}
		for _, key := range latest {
			if !slices.Contains(first, key) {
				return fmt.Errorf("%w: it has just written %s. Stop it first", errRivalRunning, key)
			}
		}
		if over {
			return nil
		}
	}
	return ctx.Err()
}

// unknownClaims returns the keys of the claims in the directories that the metadata doesn't know.
func (ow *ownership) unknownClaims(ctx context.Context, dirs []string) (keys []string, _ error) {
	for _, dir := range dirs {
		objects, err := ow.listSmall(ctx, claimsOf(dir))
		if err == nil {
			err = ow.node.CatchUp(ctx)
		}
		if err != nil {
			return nil, err
		}
		_, foreign := sortClaims(ow.node.Image(), objects)
		for _, name := range foreign {
			keys = append(keys, claimsOf(dir)+"/"+name)
		}
	}
	return keys, nil
}
