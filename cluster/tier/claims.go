package tier

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// A cluster that is started from a copy of another cluster's data directories has the same store ID, and so uses the
// same objects. Its retention would delete objects that the original cluster still needs. To detect this, each sweeper
// (the broker that deletes a cluster's objects) claims the store: it commits a random token to the metadata, and then
// writes an object named after the token. If a sweeper finds a token that is not in its own metadata, it stops
// deleting. It also writes a new token, so that the other cluster's sweeper finds an unknown token and stops too. A new
// sweeper delays its first deletion, to give another cluster time to write that token.
//
// The sweeper renews its claim once per task interval, and whenever tiered topics have changed. A copy or a rolled-back
// cluster therefore finds an unknown claim even if the original can't respond. Only if the original hasn't renewed its
// claim since it was copied, and doesn't respond, is the copy taken for a data directory that was moved.
//
// A claim's object has two lines: the token, and the task interval by which others must wait for a response. A periodic
// renewal writes its token into the existing object, because a deletion leaves a marker in a versioned bucket.

const (
	claimsDir = "claims"
	// claimGraceRounds is how long a new sweeper waits for another cluster to respond to its claim, in multiples of
	// the longer of the two clusters' task intervals.
	claimGraceRounds = 3
	// maxClaimInterval limits the time between two checks of the claims, and so the wait for another cluster.
	maxClaimInterval = time.Minute
	// maxRewrites limits the renewals in one object, because stores limit an object's versions. An idle cluster keeps
	// up to maxIdleClaims of the earlier objects.
	maxRewrites   = 900
	maxIdleClaims = 100
	// markRounds is how many periodic renewals pass between two listings of the directories that were taken over.
	markRounds = 20
)

// ErrSharedStore means that the store has a claim that this cluster's metadata doesn't know.
var ErrSharedStore = errors.New("a copy of this cluster uses the same objects in tiered storage, or this cluster's " +
	"data directory was rolled back to an earlier state")

// claim is this process's claim on the store.
type claim struct {
	// contested is set while the store has an unknown claim, or another cluster's mark (ownership.go).
	contested atomic.Bool
	// current is set once this process has seen that the store has no unknown claim.
	current atomic.Bool
	// checkedForRegistry is set once SuspectedRollback has waited for the store.
	checkedForRegistry atomic.Bool

	// process is the first part of this process's tokens.
	process string

	// busy is held while the claims are checked. It guards the fields below.
	busy lock
	// The tokens of this process are PROCESS-NUMBER. written is set once the latest token is stored, in the
	// object that is named after the token with the number named.
	number, named uint64
	written       bool
	// responded is set if the token was written after another cluster's token was found.
	responded bool
	// graceEnd is the earliest time for a deletion. inGrace is set if the last check was before it.
	graceEnd time.Time
	inGrace  bool
	// rivalInterval is the longest interval in the claims of other processes that may still respond. This process's claims
	// repeat it, because they replace those claims and a restart must not shorten the wait.
	rivalInterval time.Duration
}

func (c *claim) token() string { return fmt.Sprintf("%s-%d", c.process, c.number) }

func (c *claim) name() string { return fmt.Sprintf("%s-%d", c.process, c.named) }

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

// claimLoop checks the claims once per task interval while this broker is the sweeper, until ctx is done.
func (ow *ownership) claimLoop(ctx context.Context) {
	for wake.Sleep(ctx, ow.claimInterval()) {
		if ow.queue.active.Load() && ow.identity.verified() {
			_, _ = ow.checkClaims(ctx, ow.periodicClaimMode()) // checkClaims logs its own errors
		} else {
			ow.claimFailure.clear()
		}
	}
}

// claimMode is whether checkClaims replaces a claim that is still in place.
type claimMode int8

const (
	keepClaim claimMode = iota
	// rewriteClaim renews the claim within its object, and renewClaim in a new one.
	rewriteClaim
	renewClaim
)

// periodicClaimMode spares a cluster the renewals while it has nothing to lose and no rival.
func (ow *ownership) periodicClaimMode() claimMode {
	switch {
	case ow.claim.contested.Load(): // the rival may be an older version, which compares only names
		return renewClaim
	case ow.node.Image().NumRemoteSegments() == 0:
		return keepClaim
	}
	return rewriteClaim
}

func (ow *ownership) claimInterval() time.Duration { return min(ow.interval, maxClaimInterval) }

// claimStatus is the result of checkClaims.
type claimStatus struct {
	token string
	// graceOver is set once another cluster has had time to respond to this process's claim.
	graceOver bool
}

// checkClaims claims the store if necessary. It returns ErrSharedStore if another cluster has claimed it too, and
// ErrTakenOver if another cluster has taken objects over.
func (ow *ownership) checkClaims(ctx context.Context, mode claimMode) (claimStatus, error) {
	c := &ow.claim
	if err := c.busy.acquire(ctx); err != nil {
		return claimStatus{}, err
	}
	defer c.busy.release()

	err := ow.updateClaim(ctx, mode)
	if err != nil && c.inGrace { // another cluster may be unable to respond for the same reason
		ow.startGrace()
	}
	c.inGrace = time.Now().Before(c.graceEnd)
	if err == nil && !c.inGrace {
		c.rivalInterval = 0
	}

	if err == nil {
		ow.claimFailure.clear()
	} else if ow.stopped.Err() == nil && ow.claimFailure.set(err) {
		ow.log.Warn("deletions from tiered storage are suspended", "error", err)
	}
	return claimStatus{token: c.token(), graceOver: !c.inGrace}, err
}

// updateClaim is the part of checkClaims that uses the store. The caller holds claim.busy.
func (ow *ownership) updateClaim(ctx context.Context, mode claimMode) error {
	c := &ow.claim
	storeID, err := ow.identity.verify(ctx)
	if err != nil {
		return err
	}

	// Most periodic renewals skip the marks in the directories that were taken over. A deletion checks them first.
	origins := takenOver(ow.node.Image())
	if mode == rewriteClaim && c.number%markRounds != 0 && !c.contested.Load() {
		origins = nil
	}
	found, err := ow.listClaimsWith(ctx, storeID, origins)
	if err != nil {
		return err
	}
	// Even a known claim of another process may be that of a running original.
	c.rivalInterval = max(c.rivalInterval, longestInterval(slices.Concat(found.own, found.foreign)))

	lost := !found.has(c.name())
	if lost && c.written { // the store may have lost the descriptions that were written since, too
		ow.changes.dirty.Store(true)
		ow.identity.confirmSoon()
	}

	challenged := len(found.foreign) > 0 && !c.responded
	needsNewClaim := !c.written || lost || challenged
	if needsNewClaim {
		mode = renewClaim
	}
	if mode != keepClaim {
		if err := ow.writeClaim(ctx, claimsOf(storeID), mode, found.own); err != nil {
			return err
		}
		c.responded = len(found.foreign) > 0
	}
	if needsNewClaim {
		if found, err = ow.confirmNewClaim(ctx, storeID, found); err != nil {
			return err
		}
	}

	conflict := found.conflict()
	ow.setContested(conflict != nil)
	return conflict
}

// confirmNewClaim lists the claims after this process has written a new one. Unless it is the store's first claim,
// deletions wait for other clusters to respond.
func (ow *ownership) confirmNewClaim(ctx context.Context, storeID string, before storedClaims) (storedClaims, error) {
	after, err := ow.listClaims(ctx, storeID)
	hadOthers := len(before.own)+len(before.foreign) > 0
	if err != nil || hadOthers || len(after.own) != 1 {
		ow.startGrace()
	}

	// A listing proves that there is no other claim only if it shows this one.
	if err == nil && !after.has(ow.claim.name()) {
		err = fmt.Errorf("listing %s: %w", claimsOf(storeID), errForgedResponse)
	}
	return after, err
}

// setContested records whether the store has an unknown claim or another cluster's mark.
func (ow *ownership) setContested(contested bool) {
	c := &ow.claim
	if c.contested.Swap(contested) == contested {
		return
	}
	if !contested {
		c.responded = false
	}
	ow.startGrace() // if the other cluster is still running, it claims the store again
	ow.queue.reset()
}

func (ow *ownership) startGrace() {
	ow.claim.graceEnd = time.Now().Add(max(ow.claimInterval(), ow.claim.rivalInterval) * claimGraceRounds)
}

func claimsOf(storeID string) string { return storeID + "/" + claimsDir }

// storedClaims is what the store says about the clusters that use this cluster's objects.
type storedClaims struct {
	// own are the claims that the metadata knows, and foreign the others.
	own, foreign []storedClaim
	// marks are those of other clusters, in the directories in which this cluster deletes objects.
	marks []ownerMark
}

// conflict returns the reason why no objects may be deleted, or nil.
func (s storedClaims) conflict() error {
	switch {
	case len(s.marks) > 0:
		return s.marks[0].conflict()
	case len(s.foreign) > 0:
		return fmt.Errorf("%w. No objects are deleted. Stop the copy if one is running, then run kbroker tier check",
			ErrSharedStore)
	}
	return nil
}

func (s storedClaims) has(name string) bool {
	return slices.ContainsFunc(s.own, func(c storedClaim) bool { return path.Base(c.key) == name })
}

func (ow *ownership) listClaims(ctx context.Context, storeID string) (storedClaims, error) {
	found, err := ow.listClaimsWith(ctx, storeID, takenOver(ow.node.Image()))
	if err == nil && found.conflict() == nil {
		ow.claim.current.Store(true)
	}
	return found, err
}

// listClaimsWith returns the claims and marks in the cluster's directory, and the marks in the origins.
func (ow *ownership) listClaimsWith(
	ctx context.Context, storeID string, origins []string,
) (found storedClaims, err error) {
	objects, err := ow.listSmall(ctx, claimsOf(storeID))
	if err != nil {
		return found, err
	}
	if found.marks, err = ow.listMarks(ctx, storeID, origins); err != nil {
		return found, err
	}
	found.marks = append(found.marks, foreignMarks(storeID, storeID, objects)...)
	found.own, found.foreign, err = ow.readClaims(ctx, storeID, objects)
	return found, err
}

// checkRollback returns an error until this process has seen that its metadata knows all claims. A rollback needs a
// restart, so once is enough. Unlike checkClaims, it writes nothing, so any broker can call it.
func (ow *ownership) checkRollback(ctx context.Context) error {
	if ow.claim.current.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	storeID, err := ow.identity.verify(ctx)
	if err != nil {
		return err
	}
	found, err := ow.listClaims(ctx, storeID)
	if err != nil {
		return err
	}
	return found.conflict()
}

// writeClaim replaces this cluster's earlier tokens with a new one.
func (ow *ownership) writeClaim(ctx context.Context, dir string, mode claimMode, earlier []storedClaim) error {
	c := &ow.claim
	// Even a token that was never written isn't used again. A copy that was taken since its commit would accept it.
	c.number++
	c.written = false
	op := metadata.ClaimRemoteStore{Token: c.token()}
	for _, e := range earlier {
		op.Keep = append(op.Keep, e.token)
	}
	if err := ow.do(ctx, op); err != nil {
		return err
	}

	put := putUnconfirmed // the listing has just shown that the store works, and has this object
	if mode == renewClaim || c.number-c.named >= maxRewrites {
		c.named, put = c.number, putSmall
	}
	key := dir + "/" + c.name()
	if err := put(ctx, ow.cfg.Store, key, encodeClaim(c.token(), max(ow.claimInterval(), c.rivalInterval))); err != nil {
		return err
	}
	c.written = true

	keepsOwn := mode == rewriteClaim && len(earlier) < maxIdleClaims
	for _, e := range earlier {
		spared := keepsOwn && strings.HasPrefix(e.token, c.process)
		if e.key != key && !spared {
			_ = ow.deleter.deleteSmall(ctx, e.key) // if this fails, the next claim retries it
		}
	}
	return nil
}
