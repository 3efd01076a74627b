package tier

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// storeIdentity checks that this broker's store is the one that the cluster uses: by its marker (marker.go), its
// location token (location.go), its latest objects (confirmation.go), and a listing (survey.go).
type storeIdentity struct {
	*env
	deleter smallDeleter
	queue   *deletionQueue
	changes *catalogChanges
	missing *missingObjects

	marker       marker
	location     location
	confirmation confirmation

	verifyFailure, confirmFailure failure
}

func usesStore(img *metadata.Image) bool {
	return img.NumTieredPartitions() > 0 || img.RemoteStoreID() != ""
}

func (si *storeIdentity) verified() bool { return si.verifiedIn(si.node.Image()) }

func (si *storeIdentity) verifiedIn(img *metadata.Image) bool {
	return si.marker.is(img.RemoteStoreID()) && si.location.is(img.TieringState(metadata.TieringLocation))
}

// verifyLoop checks the store at startup, once per task interval and whenever that is needed, until ctx is done.
func (si *storeIdentity) verifyLoop(ctx context.Context) {
	si.marker.askedAt.Store(new(time.Now()))
	for {
		var next <-chan time.Time
		if usesStore(si.node.Image()) {
			wait := si.interval
			if err := si.confirmPeriodically(ctx); err != nil {
				wait = min(wait, retryInterval)
			}
			next = time.After(wait)
		} else if si.recordCheck(ctx, si.probe(ctx)) != nil {
			next = time.After(si.interval)
		}
		si.marker.askedAt.Store(nil)
		select {
		case <-ctx.Done():
			return
		case <-si.marker.wanted:
		case <-next:
		}
	}
}

// verify checks that this broker's store is the one that the cluster uses, and returns the cluster's store ID. It
// creates the ID and the marker if the cluster has none yet.
func (si *storeIdentity) verify(ctx context.Context) (storeID string, err error) {
	if err := si.marker.busy.acquire(ctx); err != nil {
		return "", err
	}
	defer si.marker.busy.release()
	if img := si.node.Image(); si.verifiedIn(img) {
		return img.RemoteStoreID(), nil
	}
	if storeID, err = si.findMarker(ctx); err == nil {
		si.marker.askedAt.Store(nil)
		err = si.checkLocation(ctx, storeID)
	}
	if err := si.recordCheck(ctx, err); err != nil {
		return "", err
	}
	if !si.queue.surveyed.Load() {
		wake.Signal(si.queue.wanted)
	}
	return storeID, nil
}

// recordCheck stores the result of a check for Status, and returns it.
func (si *storeIdentity) recordCheck(ctx context.Context, err error) error {
	if err == nil && si.verifyFailure.clear() {
		si.log.Info("tiered storage is available")
		si.changes.refresh()
	}
	if err != nil && ctx.Err() == nil && si.verifyFailure.set(err) {
		si.log.Error("cannot use tiered storage; nothing is copied, and local segments are kept", "error", err)
	}
	return err
}
