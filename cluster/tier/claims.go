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

// A cluster that is started from a copy of another cluster's data directories has the same store ID, and so uses the
// same objects. Its retention would delete objects that the original cluster still needs. To detect this, each sweeper
// (the broker that deletes a cluster's objects) claims the store: it commits a random token to the metadata, and then
// writes an object named after the token. If a sweeper finds a token that is not in its own metadata, it stops
// deleting. It also writes a new token, so that the other cluster's sweeper finds an unknown token and stops too. A new
// sweeper delays its first deletion, to give another cluster time to write that token.
//
// This protects the original cluster if it is running, or has been restarted since it was copied. If it has been down
// ever since, the copy can't be told apart from a data directory that was moved.

const (
	claimsDir = "claims"
	// claimGraceRounds is how long a new sweeper waits for another cluster to respond to its claim, in multiples of
	// remote.log.manager.task.interval.ms.
	claimGraceRounds = 3
)

// ErrSharedStore means that another cluster uses this cluster's objects.
var ErrSharedStore = errors.New("a copy of this cluster uses the same objects in tiered storage")

// claim is this process's claim on the store.
type claim struct {
	// busy is a lock that is held while the claims are checked. It guards the other fields.
	busy chan struct{}
	// token is the latest token of this process. written is set once the token's object exists.
	token   string
	written bool
	// responded is set if the token was written after another cluster's token was found.
	responded bool
	// graceEnd is the earliest time for a deletion.
	graceEnd time.Time
}

// claimLoop checks the claims once per task interval while this broker is the sweeper, until ctx is done.
func (m *Manager) claimLoop(ctx context.Context) {
	for wake.Sleep(ctx, m.interval) {
		if m.sweeper.active.Load() && m.Verified() {
			_, _ = m.mayDelete(ctx) // mayDelete logs its own errors
		} else {
			m.counts.claimFailure.clear()
		}
	}
}

// mayDelete checks the claims. It reports whether the grace period is over and no other cluster has claimed the store.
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
	if !c.written || !slices.Contains(own, c.token) || len(foreign) > 0 && !c.responded {
		if err := m.writeClaim(ctx, dir, own); err != nil {
			return err
		}
		c.responded = len(foreign) > 0
		if len(objects) > 0 {
			c.graceEnd = time.Now().Add(min(m.interval, time.Hour) * claimGraceRounds)
		}
	}
	if len(foreign) > 0 {
		return fmt.Errorf("%w, or this cluster's data directory was rolled back to an earlier state. Stop the copy "+
			"if one is running, then delete the objects in %s/",
			ErrSharedStore, dir)
	}
	return nil
}

// writeClaim replaces this cluster's earlier tokens with a new one.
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
			_ = m.cfg.Store.Delete(ctx, dir+"/"+token) // if this fails, the next claim retries it
		}
	}
	return nil
}
