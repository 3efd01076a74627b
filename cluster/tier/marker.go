package tier

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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
// the marker.

const (
	markerName = "marker"
	markerText = "This directory holds the tiered storage of a kbroker cluster. Do not change or expire its objects.\n"
	// maxMarkerBytes limits the size of a marker. It is generous, so that later versions can write a larger marker.
	maxMarkerBytes = 64 << 10
)

// ErrWrongStore means that the store doesn't have the cluster's marker.
var ErrWrongStore = errors.New("the object store is not the one that this cluster uses")

// marker is the state of this broker's check of the marker object.
type marker struct {
	// verified is the store ID whose marker was found, or nil.
	verified atomic.Pointer[string]
	wanted   chan struct{}

	// busy is a lock that is held during a check. It guards the fields below.
	busy chan struct{}
	// proposed is the store ID for which this process has written a marker. settled is set once the controller has decided
	// whether to use that ID. A process proposes only one ID. Otherwise, brokers with different stores would keep
	// replacing each other's IDs.
	proposed string
	settled  bool
}

// needed reports whether the cluster uses a store, and this broker hasn't found its marker yet.
func (k *marker) needed(img *metadata.Image) bool {
	return (img.NumTieredPartitions() > 0 || img.RemoteStoreID() != "") && !k.is(img.RemoteStoreID())
}

func (k *marker) is(storeID string) bool {
	id := k.verified.Load()
	return id != nil && *id == storeID
}

// Verified implements replica.Tier.
func (m *Manager) Verified() bool { return m.marker.is(m.node.Image().RemoteStoreID()) }

// verifyLoop checks the marker whenever that is needed, until ctx is done.
func (m *Manager) verifyLoop(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if m.marker.needed(m.node.Image()) {
			if _, err := m.verify(ctx); err != nil {
				retry = time.After(min(m.interval, retryInterval))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-m.marker.wanted:
		case <-retry:
		}
	}
}

// verify checks that the cluster's marker is in this broker's store, and returns the cluster's store ID. It creates the
// ID and the marker if the cluster has none yet.
func (m *Manager) verify(ctx context.Context) (storeID string, err error) {
	select {
	case m.marker.busy <- struct{}{}:
		defer func() { <-m.marker.busy }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	img := m.node.Image()
	storeID = img.RemoteStoreID()
	if m.marker.is(storeID) {
		return storeID, nil
	}
	if storeID != "" {
		err = m.checkMarker(ctx, storeID)
	}
	// A cluster may switch to another store as long as it has no records in the old one.
	unused := img.NumTieredPartitions() == 0 || m.cfg.Standalone && img.NumRemoteSegments() == 0
	if storeID == "" || errors.Is(err, ErrWrongStore) && unused && !m.marker.settled {
		storeID, err = m.createMarker(ctx, storeID)
	}
	if err != nil {
		if ctx.Err() == nil && m.counts.markerFailure.set(err) {
			m.log.Error("cannot use tiered storage; nothing is copied, and local segments are kept", "error", err)
		}
		return "", err
	}
	m.marker.verified.Store(&storeID)
	if m.counts.markerFailure.clear() {
		m.log.Info("tiered storage is available")
	}
	wake.Signal(m.sweeper.wanted)
	return storeID, nil
}

// NewStoreID returns a random value for metadata.Image.RemoteStoreID.
func NewStoreID() string { return strings.ToLower(rand.Text()) }

// WriteMarker writes the marker for a store ID. It must be called before the ID is stored in the metadata.
func WriteMarker(ctx context.Context, store objectstore.Store, storeID string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := storeID + "/" + markerName
	if err := store.Put(ctx, key, []byte(markerText)); err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}

// createMarker proposes a new store ID to replace the old one, and returns the ID that the controller has chosen.
func (m *Manager) createMarker(ctx context.Context, old string) (string, error) {
	if m.marker.proposed == "" {
		m.marker.proposed = NewStoreID()
	}
	if err := WriteMarker(ctx, m.cfg.Store, m.marker.proposed); err != nil {
		return "", err
	}
	if err := m.do(ctx, metadata.SetRemoteStoreID{Old: old, New: m.marker.proposed}); err != nil {
		return "", err
	}
	m.marker.settled = true
	storeID := m.node.Image().RemoteStoreID()
	if storeID != m.marker.proposed { // another broker's proposal arrived first
		_ = m.deleteObject(ctx, m.marker.proposed+"/"+markerName) // a marker that is left over is harmless
	}
	return storeID, m.checkMarker(ctx, storeID)
}

// checkMarker reads the marker. If the marker is missing, the store no longer counts as verified.
func (m *Manager) checkMarker(ctx context.Context, storeID string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := storeID + "/" + markerName
	_, err := m.cfg.Store.Get(ctx, key, maxMarkerBytes)
	if errors.Is(err, objectstore.ErrNotFound) {
		if m.marker.verified.Swap(nil) != nil {
			wake.Signal(m.marker.wanted)
		}
		return fmt.Errorf("%w: the marker object %s is missing. Start all brokers with the --tiered-storage location "+
			"that the cluster has used so far", ErrWrongStore, key)
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", key, err)
	}
	return nil
}
