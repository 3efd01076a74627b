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

// A broker that was given another location than the others, such as a directory on its own disk, must neither upload
// nor rely on their uploads. So a cluster writes one object when it first needs the store, and each broker reads it.

const (
	markerName = "marker"
	markerText = "This directory holds the tiered storage of a kbroker cluster. Do not change or expire its objects.\n"
	// maxMarkerBytes leaves room for what later versions may write.
	maxMarkerBytes = 64 << 10
)

// ErrWrongStore means that the store doesn't have the cluster's marker.
var ErrWrongStore = errors.New("the object store is not the one that this cluster uses")

// marker is what this broker knows of the cluster's marker.
type marker struct {
	// verified is the store ID whose marker was found, or nil.
	verified atomic.Pointer[string]
	wanted   chan struct{}

	// busy has a value while a goroutine verifies. It guards the fields below.
	busy chan struct{}
	// proposed is the ID that this process has written a marker for. There is only one, so that brokers with different
	// stores don't replace each other's for ever.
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

// keepVerified looks for the marker whenever that is needed, until ctx ends.
func (m *Manager) keepVerified(ctx context.Context) {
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

// verify returns the cluster's store ID once its marker is known to be in this broker's store. It creates both if the
// cluster has none.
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
	// A cluster may move to another store while it has nothing in the old one.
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

// WriteMarker marks a directory of a store as a cluster's. That must precede the use of its ID in the metadata.
func WriteMarker(ctx context.Context, store objectstore.Store, storeID string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := storeID + "/" + markerName
	if err := store.Put(ctx, key, []byte(markerText)); err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}

// createMarker proposes a new store ID in place of old, and returns the one that the cluster has afterwards.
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
	if storeID != m.marker.proposed { // another broker was faster
		_ = m.deleteObject(ctx, m.marker.proposed+"/"+markerName) // a marker that is left over is harmless
	}
	return storeID, m.checkMarker(ctx, storeID)
}

// checkMarker reads the marker. If it is gone, the store has to be verified again.
func (m *Manager) checkMarker(ctx context.Context, storeID string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := storeID + "/" + markerName
	_, err := m.cfg.Store.Get(ctx, key, maxMarkerBytes)
	if errors.Is(err, objectstore.ErrNotFound) {
		if m.marker.verified.Swap(nil) != nil {
			wake.Signal(m.marker.wanted)
		}
		return fmt.Errorf("%w: it has no object %s. Give all brokers the same --tiered-storage, the one that the cluster "+
			"has used so far", ErrWrongStore, key)
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", key, err)
	}
	return nil
}
