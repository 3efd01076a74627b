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

// storedClaim is a claim's object.
type storedClaim struct {
	key string
	// token is the latest one that was written there. For this process's claims, it is the name, and interval is 0.
	token    string
	interval time.Duration
}

func longestInterval(claims []storedClaim) (longest time.Duration) {
	for _, c := range claims {
		longest = max(longest, c.interval)
	}
	return longest
}

// readClaims divides the listing of a directory's claims into those that the metadata knows and the others.
func (ow *ownership) readClaims(
	ctx context.Context, dir string, listing []objectstore.Object,
) (own, foreign []storedClaim, _ error) {
	var all []storedClaim
	for _, o := range listing {
		if _, _, ok := parseClaim(o.Name); ok {
			c, err := ow.readClaim(ctx, dir, o.Name)
			if err != nil {
				return nil, nil, err
			}
			all = append(all, c)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := ow.node.CatchUp(ctx); err != nil {
		return nil, nil, err
	}
	img := ow.node.Image()
	for _, c := range all {
		if knowsClaim(img, c.token) {
			own = append(own, c)
		} else {
			foreign = append(foreign, c)
		}
	}
	return own, foreign, nil
}

func (ow *ownership) readClaim(ctx context.Context, dir, name string) (storedClaim, error) {
	c := storedClaim{key: claimsOf(dir) + "/" + name, token: name}
	process, _, _ := parseClaim(name)
	if process == ow.claim.process {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	content, err := ow.cfg.Store.Get(ctx, c.key, maxMarkerBytes)
	switch {
	case errors.Is(err, objectstore.ErrNotFound): // it was renewed, and the next listing shows that
		c.interval = ow.claimInterval()
		return c, nil
	case err != nil && !errors.Is(err, objectstore.ErrTooLarge):
		return c, fmt.Errorf("reading %s: %w", c.key, err)
	}
	c.interval = intervalOfClaim(content)
	token, _, _ := strings.Cut(string(content), "\n")
	if writer, _, ok := parseClaim(token); !ok || writer != process {
		return c, readMarker(ctx, ow.cfg.Store, dir) // the name decides, unless this was a maintenance page
	}
	c.token = token
	return c, nil
}

// requireStopped watches the unknown claims in the directories for as long as their writers may take to renew them. It
// returns errRivalRunning as soon as one does.
func (ow *ownership) requireStopped(ctx context.Context, dirs ...string) error {
	first, err := ow.unknownClaims(ctx, dirs)
	if err != nil || len(first) == 0 {
		return err
	}
	interval := longestInterval(first)
	for deadline := time.Now().Add(interval * claimGraceRounds); wake.Sleep(ctx, watchSpacing); {
		over := !time.Now().Before(deadline)
		latest, err := ow.unknownClaims(ctx, dirs)
		if err != nil {
			return err
		}
		for _, c := range latest {
			if !slices.Contains(first, c) {
				return fmt.Errorf("%w: it has just written %s. Stop it first", errRivalRunning, c.key)
			}
		}
		if over {
			return nil
		}
	}
	return ctx.Err()
}

// unknownClaims returns the claims in the directories that the metadata doesn't know.
func (ow *ownership) unknownClaims(ctx context.Context, dirs []string) (unknown []storedClaim, _ error) {
	for _, dir := range dirs {
		listing, err := ow.listSmall(ctx, claimsOf(dir))
		if err != nil {
			return nil, err
		}
		_, foreign, err := ow.readClaims(ctx, dir, listing)
		if err != nil {
			return nil, err
		}
		unknown = append(unknown, foreign...)
	}
	return unknown, nil
}
