package tier

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// If the objects are copied to another bucket and the brokers are then restarted one at a time, both buckets have the
// marker. To keep the history in one of them, a broker that starts first checks that its store has every listed object.
// It then writes a new location token there, and commits the token to the metadata. The controller accepts uploads only
// from brokers that have found the latest token in their store. So either the copy was complete and the brokers that
// still use the old bucket stop uploading, or the restarted broker never starts to.
//
// A broker that restarts with the same address needs no listing, as long as it finds the token and the latest objects.

const (
	locationsDir = "locations"
	// locationAttempts is how often a check is repeated because another broker has replaced the token meanwhile.
	locationAttempts = 8
	// incompleteKey is the value of metadata.Image.TieringState that is set while the last listing has missed objects.
	incompleteKey metadata.TieringKey = "incomplete"
)

// ErrIncompleteStore means that a broker has stopped using its store, because it lacks objects that the metadata lists.
var ErrIncompleteStore = errors.New("the object store is incomplete")

var errLocationChanged = errors.New("other brokers keep replacing the token that identifies the object store")

// location is the state of this broker's check of the location token. marker.busy guards it, except for verified.
type location struct {
	// verified is the latest token that this broker has found in its store, or nil.
	verified atomic.Pointer[string]
	// previous is the last value of verified. It is nil while the store needs a complete check.
	previous *string
	// suspect is set once this process has missed one of the latest objects.
	suspect bool
	// incomplete is the result of the last listing. It is returned until retryAt, unless the operator has acted.
	incomplete error
	retryAt    time.Time
	resolved   string
}

func (l *location) is(token string) bool {
	verified := l.verified.Load()
	return verified != nil && *verified == token
}

func locationKey(storeID, token string) string { return storeID + "/" + locationsDir + "/" + token }

// checkLocation is the part of verify that concerns the location token. The caller holds marker.busy.
func (si *storeIdentity) checkLocation(ctx context.Context, storeID string) error {
	for range locationAttempts {
		if err := si.node.CatchUp(ctx); err != nil {
			return err
		}
		token, err := si.findOrReplaceToken(ctx, storeID, si.node.Image())
		if errors.Is(err, errLocationChanged) {
			continue
		}
		if err == nil {
			si.location.verified.Store(&token)
			si.location.previous = &token
		}
		return err
	}
	return errLocationChanged
}

func (si *storeIdentity) findOrReplaceToken(ctx context.Context, storeID string, img *metadata.Image) (string, error) {
	token := img.TieringState(metadata.TieringLocation)
	if si.location.previous == nil {
		return si.replaceToken(ctx, storeID, img)
	}
	if found, err := si.hasToken(ctx, storeID, token); found || err != nil {
		return token, err
	}
	if err := si.node.CatchUp(ctx); err != nil {
		return "", err
	}
	if si.node.Image().TieringState(metadata.TieringLocation) != token {
		return "", errLocationChanged
	}
	// A broker that replaces a token deletes the old one, but only in its own store.
	switch stale, err := si.hasToken(ctx, storeID, *si.location.previous); {
	case err != nil:
		return "", err
	case stale:
		return "", fmt.Errorf("%w: another broker has started with a copy of it, and the cluster now uses that copy. "+
			"Restart this broker with the same --tiered-storage location", ErrWrongStore)
	}
	return si.replaceToken(ctx, storeID, img) // a copy of this cluster has deleted the token
}

// hasToken reports whether the store has a location token. Every store has the empty token of a cluster that has none.
func (si *storeIdentity) hasToken(ctx context.Context, storeID, token string) (bool, error) {
	if token == "" {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := locationKey(storeID, token)
	content, err := si.cfg.Store.Get(ctx, key, maxMarkerBytes)
	if errors.Is(err, objectstore.ErrNotFound) {
		return false, nil
	}
	if err == nil && string(content) != token+"\n" {
		err = errForgedResponse
	}
	if err != nil {
		return false, fmt.Errorf("reading %s: %w", key, err)
	}
	return true, nil
}

// replaceToken makes this broker's store the one that the cluster uses, if it has all the objects that img lists.
func (si *storeIdentity) replaceToken(ctx context.Context, storeID string, img *metadata.Image) (string, error) {
	old, token := img.TieringState(metadata.TieringLocation), si.newToken()
	if err := si.checkComplete(ctx, img); err != nil {
		return "", err
	}
	if err := putSmall(ctx, si.cfg.Store, locationKey(storeID, token), []byte(token+"\n")); err != nil {
		return "", err
	}
	err := si.do(ctx, metadata.SetTieringState{Key: metadata.TieringLocation, Old: old, New: token})
	if errors.Is(err, kerr.UnsupportedVersion) { // the controller restarts during the upgrade, and a token is set then
		return old, si.deleter.deleteSmall(ctx, locationKey(storeID, token))
	}
	if err != nil {
		return "", err
	}
	after := si.node.Image()
	if after.TieringState(metadata.TieringLocation) != token {
		_ = si.deleter.deleteSmall(ctx, locationKey(storeID, token)) // a token that is left over is harmless
		return "", errLocationChanged
	}
	// Until the token was replaced, brokers with another store could still add objects.
	if err := si.checkAdded(ctx, img, after); err != nil {
		return "", err
	}
	_ = si.updateState(ctx, si.addressKey(), si.address()) // without it, the next start lists the store
	if old != "" {
		_ = si.deleter.deleteSmall(ctx, locationKey(storeID, old))
	}
	return token, nil
}

// checkComplete returns ErrIncompleteStore if the store lacks an object that img lists.
func (si *storeIdentity) checkComplete(ctx context.Context, img *metadata.Image) error {
	l, resolved := &si.location, img.TieringState(metadata.TieringResolved)
	if img.NumRemoteSegments() == 0 {
		si.missing.set(img, nil)
		return nil
	}
	if l.incomplete != nil && l.resolved == resolved && time.Now().Before(l.retryAt) {
		return l.incomplete
	}
	if same, err := si.isSameAsBefore(ctx, img); same || err != nil {
		return err
	}
	s, err := si.survey(ctx, img)
	if err != nil {
		return err
	}
	si.missing.set(s.img, s.missing)
	l.incomplete, l.retryAt, l.resolved = incompleteError(s.img, s.missing), time.Now().Add(si.interval), resolved
	return l.incomplete
}

func (si *storeIdentity) addressKey() metadata.TieringKey {
	return brokerKey("address", si.node.NodeID())
}

// address is a digest, because an endpoint may contain a password.
func (si *storeIdentity) address() string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(objectstore.Address(si.cfg.Store))))
}

// isSameAsBefore reports whether the store is the one that this broker's previous process has used, and nothing
// suggests that it lacks objects.
func (si *storeIdentity) isSameAsBefore(ctx context.Context, img *metadata.Image) (bool, error) {
	lacksObjects := si.location.suspect || len(si.missing.all()) > 0 || img.TieringState(incompleteKey) != ""
	if lacksObjects || img.TieringState(si.addressKey()) != si.address() {
		return false, nil
	}
	token := img.TieringState(metadata.TieringLocation)
	found, err := si.hasToken(ctx, img.RemoteStoreID(), token)
	if found {
		return si.hasSegments(ctx, lastCopied(img))
	}
	if err == nil {
		err = si.node.CatchUp(ctx)
	}
	if err == nil && si.node.Image().TieringState(metadata.TieringLocation) != token {
		err = errLocationChanged
	}
	return false, err
}

// lastCopied returns the last objects of the partitions that have uploaded most recently.
func lastCopied(img *metadata.Image) (keys []metadata.RemoteKey) {
	for _, name := range img.TopicNames() {
		t := img.Topic(name)
		for n, p := range t.Partitions {
			if segments := p.Remote.From(0); len(segments) > 0 {
				keys = append(keys, metadata.RemoteKey{Topic: t.ID, Partition: int32(n), Segment: segments[len(segments)-1]})
			}
		}
	}
	slices.SortStableFunc(keys, func(a, b metadata.RemoteKey) int {
		return cmp.Compare(b.Segment.CopiedMillis, a.Segment.CopiedMillis)
	})
	return keys[:min(len(keys), latestObjects)]
}

// checkAdded returns ErrIncompleteStore if the store lacks an object that was listed between two images.
func (si *storeIdentity) checkAdded(ctx context.Context, before, after *metadata.Image) error {
	for k := range listedSegments(after) {
		if isListed(before, k) {
			continue
		}
		found, err := si.hasSegment(ctx, after, k)
		if err == nil && !found {
			err = incompleteError(after, []metadata.RemoteKey{k})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasSegment reports whether the store has the last byte of a segment's object.
func (si *storeIdentity) hasSegment(ctx context.Context, img *metadata.Image, k metadata.RemoteKey) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := keyOf(img.RemoteStoreID(), k)
	switch err := si.cfg.Store.ReadAt(ctx, key, make([]byte, 1), k.Segment.ObjectBytes-1); {
	case isMissingOrCorrupt(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("reading %s: %w", key, err)
	}
	return true, nil
}

// incompleteError returns ErrIncompleteStore, unless an operator has accepted the loss of all the missing objects.
func incompleteError(img *metadata.Image, missing []metadata.RemoteKey) error {
	missing = unaccepted(img, missing)
	// An upgrade must not stop the uploads that an earlier version's acceptance has resumed.
	if millis, err := strconv.ParseInt(img.TieringState(metadata.TieringAcceptedLoss), 10, 64); err == nil {
		missing = slices.DeleteFunc(missing, func(k metadata.RemoteKey) bool { return k.Segment.CopiedMillis <= millis })
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w: it lacks %d of the cluster's objects, such as %s. If it is a copy, copy the rest or go "+
		"back to the original. Otherwise run kbroker tier check", ErrIncompleteStore, len(missing),
		keyOf(img.RemoteStoreID(), missing[0]))
}
