package tier

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// A copy of a data directory has the original's store ID, and its retention would delete objects that the original
// still lists. So each sweeper claims the store: it commits a random token to the metadata, and then writes an object
// with that name. A sweeper that finds a token which its metadata don't have deletes nothing, and answers with a new
// token, which stops the other one too. A new sweeper waits for such an answer before its first deletion.
//
// This protects an original that is running, or that has been restarted since it was copied. One that has been down
// ever since can't be told from a data directory that was moved.

const (
	claimsDir = "claims"
	// claimGraceRounds is how long a new sweeper waits for an answer, in task intervals.
	claimGraceRounds = 3
)

// ErrSharedStore means that another cluster uses this cluster's objects.
var ErrSharedStore = errors.New("a copy of this cluster uses the same objects in tiered storage")

// claim is this process's claim on the store.
type claim struct {
	// busy has a value while a goroutine checks the claims. It guards the other fields.
	busy chan struct{}
	// token is the latest one, and written is set once its object exists.
	token   string
	written bool
	// answered is set if the token was written after a foreign one was found.
	answered bool
	// graceEnd is when deletions may begin.
	graceEnd time.Time
}

// keepClaim checks the claims once per task interval while this broker is the sweeper, until ctx ends.
func (m *Manager) keepClaim(ctx context.Context) {
	for wake.Sleep(ctx, m.interval) {
		if m.sweeper.active.Load() && m.Verified() {
			_, _ = m.mayDelete(ctx) // it reports its failures
		} else {
			m.counts.claimFailure.clear()
		}
	}
}

// mayDelete reports whether this cluster is the only user of its objects, as far as that can be known.
func (m *Manager) mayDelete(ctx context.Context) (bool, error) {
	select {
	case m.claim.busy <- struct{}{}:
		defer func() { <-m.claim.busy }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := m.checkClaims(ctx)
	if err == nil {
		m.counts.claimFailure.clear()
	} else if m.stopped.Err() == nil && m.counts.claimFailure.set(err) {
		m.log.Warn("deletions from tiered storage are suspended", "error", err)
	}
	return err == nil && !time.Now().Before(m.claim.graceEnd), err
}

func (m *Manager) checkClaims(ctx context.Context) error {
	storeID, err := m.verify(ctx)
	if err != nil {
		return err
	}
	dir := storeID + "/" + claimsDir
	objects, err := m.cfg.Store.List(ctx, dir)
	if err != nil {
		return fmt.Errorf("listing %s: %w", dir, err)
	}
	if err := m.node.CatchUp(ctx); err != nil {
		return err
	}
	var own, foreign []string
	for _, o := range objects {
		if slices.Contains(m.node.Image().RemoteStoreClaims(), o.Name) {
			own = append(own, o.Name)
		} else if !strings.HasPrefix(o.Name, objectstore.TempPrefix) {
			foreign = append(foreign, o.Name)
		}
	}
	c := &m.claim
	if !c.written || !slices.Contains(own, c.token) || len(foreign) > 0 && !c.answered {
		if err := m.writeClaim(ctx, dir, own); err != nil {
			return err
		}
		c.answered = len(foreign) > 0
		if len(objects) > 0 {
			c.graceEnd = time.Now().Add(min(m.interval, time.Hour) * claimGraceRounds)
		}
	}
	if len(foreign) > 0 {
		return fmt.Errorf("%w, or its data directory was rolled back. Stop the copy, then delete the objects in %s/",
			ErrSharedStore, dir)
	}
	return nil
}

// writeClaim replaces this cluster's earlier tokens by a new one.
func (m *Manager) writeClaim(ctx context.Context, dir string, earlier []string) error {
	c := &m.claim
	if c.written || c.token == "" {
		c.token, c.written = strings.ToLower(rand.Text()), false
	}
	if err := m.do(ctx, metadata.ClaimRemoteStore{Token: c.token, Keep: earlier}); err != nil {
		return err
	}
	if err := m.cfg.Store.Put(ctx, dir+"/"+c.token, []byte(c.token+"\n")); err != nil {
		return fmt.Errorf("writing to %s: %w", dir, err)
	}
	c.written = true
	for _, token := range earlier {
		if token != c.token {
			_ = m.cfg.Store.Delete(ctx, dir+"/"+token) // the next claim tries again
		}
	}
	return nil
}
