package tier

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// A broker may be started with a different --tiered-storage location than the other brokers, such as a directory on its
// own disk. That broker must not upload segments, or assume that it can read the segments that the others uploaded. To
// detect this, a cluster writes a marker object when it first needs the store, and each broker checks that it can read
// the marker. A copy of the store has the marker too; location.go detects that.

const (
	markerName = "marker"
	markerText = "This directory holds the tiered storage of a kbroker cluster. Do not change or expire its objects.\n"
	// maxMarkerBytes limits the size of a marker. It is generous, so that later versions can append to the text.
	maxMarkerBytes = 64 << 10
	// probesDir holds the objects with which a broker tests a store that the cluster doesn't use yet.
	probesDir = "probes"
	// firstResponseTime is how long a broker that has just started waits for the store before its status reports that.
	firstResponseTime = 5 * time.Second
)

var (
	// ErrWrongStore means that this broker's store doesn't have the cluster's marker, or is a copy that isn't in use.
	ErrWrongStore = errors.New("the object store is not the one that this cluster uses")

	errForgedResponse = errors.New("the object store reports success, but doesn't return what was written. Check its " +
		"endpoint, and any proxy in front of it")
	errNoResponse = errors.New("the object store has not responded since the broker started")
)

// marker is the state of this broker's check of the store.
type marker struct {
	// found is the store ID whose marker was found, or nil.
	found  atomic.Pointer[string]
	wanted chan struct{}
	// askedAt is when the first request was sent. It is nil before that, and once the request has completed.
	askedAt atomic.Pointer[time.Time]

	// busy is held during a check. It guards the fields below, and storeIdentity.location.
	busy lock
	// proposed is the store ID for which this process has written a marker. settled is set once the controller has decided
	// whether to use that ID. A process proposes only one ID. Otherwise, brokers with different stores would keep
	// replacing each other's IDs.
	proposed string
	settled  bool
}

func (k *marker) is(storeID string) bool {
	id := k.found.Load()
	return id != nil && *id == storeID
}

// unanswered returns an error if the first request to the store is overdue.
func (k *marker) unanswered() error {
	if at := k.askedAt.Load(); at != nil && time.Since(*at) >= firstResponseTime {
		return errNoResponse
	}
	return nil
}

// probe writes, reads, lists and deletes an object, so that a wrong bucket, endpoint or secret is reported before the
// first topic is tiered.
func (si *storeIdentity) probe(ctx context.Context) error {
	token := si.newToken()
	key := probesDir + "/" + token
	if err := putSmall(ctx, si.cfg.Store, key, []byte(token+"\n")); err != nil {
		return err
	}
	listed, err := si.listSmall(ctx, probesDir)
	if err == nil && !hasObject(listed, token) {
		err = fmt.Errorf("listing %s: %w", probesDir, errForgedResponse)
	}
	return errors.Join(err, si.deleter.deleteSmall(ctx, key))
}

func hasObject(listed []objectstore.Object, name string) bool {
	return slices.ContainsFunc(listed, func(o objectstore.Object) bool { return o.Name == name })
}

// findMarker is the part of verify that concerns the marker. The caller holds marker.busy.
func (si *storeIdentity) findMarker(ctx context.Context) (storeID string, err error) {
	img := si.node.Image()
	storeID = img.RemoteStoreID()
	if si.marker.is(storeID) {
		return storeID, nil
	}
	if storeID != "" {
		err = si.checkMarker(ctx, storeID)
	}
	// A cluster may switch to another store as long as it has no records in the old one.
	emptyStandalone := si.cfg.Standalone && img.NumRemoteSegments() == 0
	unused := img.NumTieredPartitions() == 0 || emptyStandalone
	switches := errors.Is(err, ErrWrongStore) && unused && !si.marker.settled
	if storeID == "" || switches {
		storeID, err = si.createMarker(ctx, img)
	}
	if err != nil {
		return "", err
	}
	si.marker.found.Store(&storeID)
	return storeID, nil
}

// NewStoreID returns a random value for metadata.Image.RemoteStoreID.
func NewStoreID() string { return strings.ToLower(rand.Text()) }

// WriteMarker writes the marker for a store ID. It must be called before the ID is stored in the metadata.
func WriteMarker(ctx context.Context, store objectstore.Store, storeID string) error {
	return putSmall(ctx, store, storeID+"/"+markerName, []byte(markerText))
}

// createMarker proposes a new store ID to replace that of img, and returns the ID that the controller has chosen.
func (si *storeIdentity) createMarker(ctx context.Context, img *metadata.Image) (string, error) {
	// A cluster that was restored from tiered storage must create its directory next to those of its objects.
	for _, origin := range Origins(img) {
		if err := si.checkMarker(ctx, origin); err != nil {
			return "", err
		}
	}
	if si.marker.proposed == "" {
		si.marker.proposed = si.newToken()
	}
	if err := WriteMarker(ctx, si.cfg.Store, si.marker.proposed); err != nil {
		return "", err
	}
	if err := si.do(ctx, metadata.SetRemoteStoreID{Old: img.RemoteStoreID(), New: si.marker.proposed}); err != nil {
		return "", err
	}
	si.marker.settled = true
	storeID := si.node.Image().RemoteStoreID()
	if storeID != si.marker.proposed { // another broker's proposal arrived first
		_ = si.deleter.deleteSmall(ctx, si.marker.proposed+"/"+markerName) // a marker that is left over is harmless
	}
	return storeID, si.checkMarker(ctx, storeID)
}

// checkMarker reads the marker. If the marker is missing, the store no longer counts as verified.
func (si *storeIdentity) checkMarker(ctx context.Context, storeID string) error {
	err := readMarker(ctx, si.cfg.Store, storeID)
	if errors.Is(err, ErrWrongStore) && si.marker.found.Swap(nil) != nil {
		wake.Signal(si.marker.wanted)
	}
	return err
}

func readMarker(ctx context.Context, store objectstore.Store, storeID string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := storeID + "/" + markerName
	content, err := store.Get(ctx, key, maxMarkerBytes)
	if errors.Is(err, objectstore.ErrNotFound) {
		return fmt.Errorf("%w: the marker object %s is missing. Start all brokers with the --tiered-storage location "+
			"that the cluster has used so far", ErrWrongStore, key)
	}
	if err == nil && !bytes.HasPrefix(content, []byte(markerText)) {
		err = errForgedResponse
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", key, err)
	}
	return nil
}
