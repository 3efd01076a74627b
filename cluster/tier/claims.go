package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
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
// The sweeper renews its claim whenever tiered topics have changed, so metadata that was rolled back to an earlier
// state doesn't know the latest claim either. If the original cluster has been down since it was copied, the copy can't
// be told apart from a data directory that was moved.

const (
	claimsDir = "claims"
	// claimGraceRounds is how long a new sweeper waits for another cluster to respond to its claim, in multiples of
	// remote.log.manager.task.interval.ms.
	claimGraceRounds = 3
)

// ErrSharedStore means that the store has a claim that this cluster's metadata doesn't know.
var ErrSharedStore = errors.New("a copy of this cluster uses the same objects in tiered storage, or this cluster's " +
	"data directory was rolled back to an earlier state")

// claim is this process's claim on the store.
type claim struct {
	// contested is set while the store has an unknown claim.
	contested atomic.Bool
	// current is set once this process has seen that the store has no unknown claim.
	current atomic.Bool

	// busy is held while the claims are checked. It guards the fields below.
	busy lock
	// The tokens of this process are PROCESS-NUMBER. written is set once the latest token's object exists.
	process string
	number  uint64
	written bool
	// responded is set if the token was written after another cluster's token was found.
	responded bool
	// graceEnd is the earliest time for a deletion. inGrace is set if the last check was before it.
	graceEnd time.Time
	inGrace  bool
}

func (c *claim) token() string { return fmt.Sprintf("%s-%d", c.process, c.number) }

// parseClaim returns false for a name that no broker writes, such as .DS_Store. Older brokers write no number.
func parseClaim(name string) (process string, number uint64, ok bool) {
	process, suffix, numbered := strings.Cut(name, "-")
	number, err := strconv.ParseUint(suffix, 10, 64)
	return process, number, isToken(process) && (err == nil || !numbered)
}

// knowsClaim reports whether img has recorded a claim, or a later claim of the same process.
func knowsClaim(img *metadata.Image, name string) bool {
	process, number, _ := parseClaim(name)
	return slices.ContainsFunc(img.RemoteStoreClaims(), func(token string) bool {
		p, n, _ := parseClaim(token)
		return p == process && n >= number
	})
}

// sortClaims divides the listing of the claims directory into the claims that img knows and the others.
func sortClaims(img *metadata.Image, objects []objectstore.Object) (own, foreign []string) {
	for _, o := range objects {
		switch _, _, ok := parseClaim(o.Name); {
		case !ok:
		case knowsClaim(img, o.Name):
			own = append(own, o.Name)
		default:
			foreign = append(foreign, o.Name)
		}
	}
	return own, foreign
}

// claimLoop checks the claims once per task interval while this broker is the sweeper, until ctx is done.
func (m *Manager) claimLoop(ctx context.Context) {
	for wake.Sleep(ctx, m.interval) {
		if m.sweeper.active.Load() && m.Verified() {
			_, _ = m.checkClaims(ctx, keepClaim) // checkClaims logs its own errors
		} else {
			m.counts.claimFailure.clear()
		}
	}
}

// claimMode is whether checkClaims replaces a claim that is still in place.
type claimMode int8

const (
	keepClaim claimMode = iota
	renewClaim
)

// claimStatus is the result of checkClaims.
type claimStatus struct {
	token string
	// graceOver is set once another cluster has had time to respond to this process's claim.
	graceOver bool
}

// checkClaims claims the store if necessary. It returns ErrSharedStore if another cluster has claimed it too.
func (m *Manager) checkClaims(ctx context.Context, mode claimMode) (claimStatus, error) {
	c := &m.claim
	if err := c.busy.acquire(ctx); err != nil {
		return claimStatus{}, err
	}
	defer c.busy.release()
	err := m.updateClaim(ctx, mode)
	if err != nil && c.inGrace { // another cluster may be unable to respond for the same reason
		m.startGrace()
	}
	c.inGrace = time.Now().Before(c.graceEnd)
	if err == nil {
		m.counts.claimFailure.clear()
	} else if m.stopped.Err() == nil && m.counts.claimFailure.set(err) {
		m.log.Warn("deletions from tiered storage are suspended", "error", err)
	}
	return claimStatus{token: c.token(), graceOver: !c.inGrace}, err
}

func (m *Manager) updateClaim(ctx context.Context, mode claimMode) error {
	storeID, err := m.verify(ctx)
	if err != nil {
		return err
	}
	c, dir := &m.claim, storeID+"/"+claimsDir
	own, foreign, err := m.listClaims(ctx, dir)
	if err != nil {
		return err
	}
	claiming := !c.written || !slices.Contains(own, c.token()) || len(foreign) > 0 && !c.responded
	if claiming || mode == renewClaim && len(foreign) == 0 {
		if err := m.writeClaim(ctx, dir, own); err != nil {
			return err
		}
		c.responded = len(foreign) > 0
	}
	if claiming {
		others := len(own) + len(foreign)
		// A listing proves that there is no other claim only if it shows this one.
		if own, foreign, err = m.listClaims(ctx, dir); err != nil || others > 0 || len(own) != 1 {
			m.startGrace()
		}
		if err == nil && !slices.Contains(own, c.token()) {
			err = fmt.Errorf("listing %s: %w", dir, errForgedResponse)
		}
		if err != nil {
			return err
		}
	}
	if contested := len(foreign) > 0; c.contested.Swap(contested) != contested {
		c.responded = c.responded && contested
		m.startGrace() // if the other cluster is still running, it claims the store again
		m.sweeper.reset()
	}
	if len(foreign) > 0 {
		return fmt.Errorf("%w. No objects are deleted. Stop the copy if one is running, then run kbroker tier check",
			ErrSharedStore)
	}
	return nil
}

func (m *Manager) startGrace() {
	m.claim.graceEnd = time.Now().Add(min(m.interval, time.Hour) * claimGraceRounds)
}

func (m *Manager) listClaims(ctx context.Context, dir string) (own, foreign []string, err error) {
	objects, err := m.listSmall(ctx, dir)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := m.node.CatchUp(ctx); err != nil {
		return nil, nil, err
	}
	own, foreign = sortClaims(m.node.Image(), objects)
	if m.omits(DetectRollbacks) {
		foreign = nil
	}
	if len(foreign) == 0 {
		m.claim.current.Store(true)
	}
	return own, foreign, nil
}

// checkRollback returns an error until this process has seen that its metadata knows all claims. A rollback needs a
// restart, so once is enough. Unlike checkClaims, it writes nothing, so any broker can call it.
func (m *Manager) checkRollback(ctx context.Context) error {
	if m.claim.current.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	storeID, err := m.verify(ctx)
	if err != nil {
		return err
	}
	_, foreign, err := m.listClaims(ctx, storeID+"/"+claimsDir)
	if err == nil && len(foreign) > 0 {
		return ErrSharedStore
	}
	return err
}

// writeClaim replaces this cluster's earlier tokens with a new one.
func (m *Manager) writeClaim(ctx context.Context, dir string, earlier []string) error {
	c := &m.claim
	if c.process == "" {
		c.process = m.newToken()
	}
	// Even a token that was never written isn't used again. A copy that was taken since its commit would accept it.
	c.number++
	c.written = false
	if err := m.do(ctx, metadata.ClaimRemoteStore{Token: c.token(), Keep: earlier}); err != nil {
		return err
	}
	if err := putSmall(ctx, m.cfg.Store, dir+"/"+c.token(), []byte(c.token()+"\n")); err != nil {
		return err
	}
	c.written = true
	for _, token := range earlier {
		if token != c.token() {
			_ = m.deleteSmall(ctx, dir+"/"+token) // if this fails, the next claim retries it
		}
	}
	return nil
}
