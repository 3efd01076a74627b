package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// A restored cluster shares objects with the former one, and only one of them may delete those. A cluster that takes a
// directory over leaves its mark there, in place of all others. A cluster that finds another's mark in a directory that
// it considers its own deletes nothing until it takes the directory back. The marks are kept among the claims, where
// they stop older brokers too.

const (
	markPrefix = "owner-"
	markText   = "The kbroker cluster whose directory is in this object's name has taken this directory over.\n"
)

// ErrTakenOver means that another cluster has taken over objects that this cluster considers its own.
var ErrTakenOver = errors.New("another cluster has taken over this cluster's objects in tiered storage")

// ownership decides whether this cluster may delete objects: by its claims (claims.go), and by the marks above. Only
// its own methods change its state.
type ownership struct {
	*env
	deleter  smallDeleter
	queue    *deletionQueue
	changes  *catalogChanges
	identity *storeIdentity
	// auditFailed reports whether a leader on this broker has found unexplained objects.
	auditFailed func() bool

	claim claim
	// claimFailure is the error of the last check of the claims.
	claimFailure failure
	// unexplained is set while the sweeper's last listing has unexplained objects.
	unexplained failure
}

// suspended reports whether this broker has found something in the store that the metadata can't explain, or a
// reattachment is unfinished.
func (ow *ownership) suspended() bool {
	return ow.claim.contested.Load() || ow.listedUnexplained() || ow.auditFailed() || held(ow.node.Image())
}

// listedUnexplained reports whether the sweeper's last listing had unexplained objects.
func (ow *ownership) listedUnexplained() bool { return ow.unexplained.get() != nil }

// onStoreListed records the unexplained objects that the sweeper's listing has found. They suspend deletions until a
// listing finds none.
func (ow *ownership) onStoreListed(storeID string, unexplained []metadata.RemoteKey) {
	if len(unexplained) == 0 {
		ow.unexplained.clear()
		return
	}
	if err := unexplainedError(storeID, unexplained); ow.unexplained.set(err) {
		ow.log.Error("deletions from tiered storage are suspended", "error", err)
	}
}

// onSweeperChanged forgets what this broker has found as the sweeper. The current sweeper checks the store itself.
func (ow *ownership) onSweeperChanged() {
	ow.claimFailure.clear()
	ow.unexplained.clear()
}

// ownerMark says that a cluster has taken a directory over. Both fields are store IDs.
type ownerMark struct{ dir, owner string }

func (k ownerMark) key() string { return claimsOf(k.dir) + "/" + markPrefix + k.owner }

func (k ownerMark) conflict() error {
	return fmt.Errorf("%w (%s), and may delete them. This cluster deletes none. Stop it, or run kbroker tier take-over "+
		"on it if the other cluster is gone for good", ErrTakenOver, k.key())
}

// foreignMarks returns the marks in the listing of a directory's claims, except that of the cluster storeID.
func foreignMarks(storeID, dir string, listing []objectstore.Object) (marks []ownerMark) {
	for _, o := range listing {
		if owner, ok := strings.CutPrefix(o.Name, markPrefix); ok && isToken(owner) && owner != storeID {
			marks = append(marks, ownerMark{dir: dir, owner: owner})
		}
	}
	return marks
}

// listMarks returns the foreign marks in some directories. If one that this cluster has taken over has no mark at all,
// as in an older copy of the store, it writes its own again.
func (ow *ownership) listMarks(ctx context.Context, storeID string, dirs []string) (marks []ownerMark, _ error) {
	for _, dir := range dirs {
		listing, err := ow.listSmall(ctx, claimsOf(dir))
		if err != nil {
			return nil, err
		}
		marks = append(marks, foreignMarks(storeID, dir, listing)...)

		hasAnyMark := len(foreignMarks("", dir, listing)) > 0
		if hasAnyMark || !slices.Contains(takenOver(ow.node.Image()), dir) {
			continue
		}
		if err := ow.restoreMark(ctx, ownerMark{dir: dir, owner: storeID}); err != nil {
			return nil, err
		}
	}
	return marks, nil
}

func (ow *ownership) restoreMark(ctx context.Context, k ownerMark) error {
	if err := readMarker(ctx, ow.cfg.Store, k.dir); errors.Is(err, ErrWrongStore) {
		return nil // the directory is gone
	} else if err != nil {
		return err
	}
	return putSmall(ctx, ow.cfg.Store, k.key(), []byte(markText))
}

// markOwned makes this cluster the owner of the origins and of its own directory, in place of the others.
func (ow *ownership) markOwned(
	ctx context.Context, storeID string, origins []string, others []ownerMark, report *Report,
) error {
	dirs := slices.Clone(origins)
	if slices.ContainsFunc(others, func(k ownerMark) bool { return k.dir == storeID }) {
		dirs = append(dirs, storeID)
		// The other cluster has hidden this one from restores.
		if err := putSmall(ctx, ow.cfg.Store, clusterKey(storeID), []byte(clusterText)); err != nil {
			return err
		}
	}

	for _, dir := range dirs {
		if err := putSmall(ctx, ow.cfg.Store, ownerMark{dir: dir, owner: storeID}.key(), []byte(markText)); err != nil {
			return err
		}
	}

	for _, k := range others {
		if err := ow.deleter.deleteSmall(ctx, k.key()); err != nil {
			return err
		}
		report.Done = append(report.Done, fmt.Sprintf("took the directory %s from the cluster in %s", k.dir, k.owner))
	}
	return nil
}
