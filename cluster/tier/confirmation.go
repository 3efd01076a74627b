package tier

import (
	lists "container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// A store can be replaced by an older copy of itself while the brokers run. Such a copy has the marker, and may have
// the location token. But if it lacks any object that was committed since the token was written, it lacks the latest
// ones. So a broker looks for those objects before it commits an upload, before it deletes local segments, and once per
// task interval while the cluster uploads. If one is missing, the store isn't used until a listing shows every object.
// In an idle cluster, the sweeper notices an older copy because that lacks its claim.

const (
	// latestObjects is how many partitions' last objects are looked for. One isn't enough, because concurrent uploads
	// aren't committed in the order in which they reach the store.
	latestObjects = maxUploads + 1
	// confirmationTime is how long a confirmation serves the partitions that start to delete local segments.
	confirmationTime = time.Second
	// busyRounds is how many task intervals after an upload the cluster counts as idle. A broker then reads only the
	// location token, once per idleRounds.
	busyRounds = 4
	idleRounds = 4
)

// confirmation is the state of the checks that a verified store is still the cluster's.
type confirmation struct {
	// at is when a check last allowed the deletion of local segments, or nil.
	at atomic.Pointer[time.Time]
	// quietRounds counts the periodic checks since the last upload.
	quietRounds atomic.Int64

	mu sync.Mutex
	// appended has the IDs of the partitions whose remote log has grown, the latest first. elements indexes it.
	appended lists.List
	elements map[partitionID]*lists.Element
}

// noteAppends records the partitions to which a metadata change has added objects.
func (c *confirmation) noteAppends(d metadata.Delta) {
	for _, p := range d.Partitions {
		if p.Old != nil && p.Old.Remote != nil && !p.New.Remote.Empty() && p.New.Remote.End != p.Old.Remote.End {
			c.noteAppend(partitionID{p.Topic.ID, p.Partition})
		}
	}
}

func (c *confirmation) noteAppend(id partitionID) {
	c.quietRounds.Store(0)
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.elements[id]; e != nil {
		c.appended.Remove(e)
	}
	if c.elements == nil {
		c.elements = map[partitionID]*lists.Element{}
	}
	c.elements[id] = c.appended.PushFront(id)
}

// forgetAppends forgets the partitions of deleted topics.
func (c *confirmation) forgetAppends(deleted []*metadata.TopicInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range deleted {
		for n := range t.Partitions {
			id := partitionID{t.ID, int32(n)}
			if e := c.elements[id]; e != nil {
				c.appended.Remove(e)
				delete(c.elements, id)
			}
		}
	}
}

func (c *confirmation) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.appended.Init()
	c.elements = nil
}

// latest returns the last objects of the partitions that were appended to last.
func (c *confirmation) latest(img *metadata.Image) (keys []metadata.RemoteKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.appended.Front(); e != nil && len(keys) < latestObjects; e = e.Next() {
		id, _ := e.Value.(partitionID)
		k := metadata.RemoteKey{Topic: id.topic, Partition: id.partition}
		if p := partitionOf(img, k); p != nil && !p.Remote.Empty() {
			k.Segment = p.Remote.Segments[len(p.Remote.Segments)-1]
			keys = append(keys, k)
		}
	}
	return keys
}

// confirm checks that this broker's store is still the cluster's, and returns the location token that it has.
// Uploads succeed even if a directory was unmounted, or a bucket was emptied or rolled back.
func (si *storeIdentity) confirm(ctx context.Context) (token string, err error) {
	for range locationAttempts {
		storeID, err := si.verify(ctx)
		if err != nil {
			si.confirmFailure.clear() // verify has recorded its own error
			return "", err
		}
		verified := si.location.verified.Load()
		if verified == nil {
			continue
		}
		same, err := si.isSameStore(ctx, storeID, verified)
		if err == nil && si.confirmFailure.clear() {
			si.changes.refresh()
		}
		if err != nil && si.stopped.Err() == nil && si.confirmFailure.set(err) {
			si.log.Warn("cannot check tiered storage; keeping local segments and retrying", "error", err)
		}
		if same || err != nil {
			return *verified, err
		}
	}
	return "", errLocationChanged
}

// confirmPeriodically is confirm for each task interval. It spares an idle cluster most of the requests.
func (si *storeIdentity) confirmPeriodically(ctx context.Context) error {
	img, quiet := si.node.Image(), si.confirmation.quietRounds.Add(1)
	if quiet > busyRounds && si.verifiedIn(img) && si.confirmFailure.get() == nil {
		if quiet%idleRounds != 0 {
			return nil
		}
		if found, _ := si.hasToken(ctx, img.RemoteStoreID(), img.TieringState(metadata.TieringLocation)); found {
			return nil
		}
	}
	_, err := si.confirm(ctx)
	return err
}

// confirmSoon requests a complete confirmation, because the store has lost something.
func (si *storeIdentity) confirmSoon() {
	si.confirmation.quietRounds.Store(0)
	wake.Signal(si.marker.wanted)
}

// isSameStore reports whether the store still has the marker, the verified token and the latest objects. If it returns
// false without an error, the store must be verified again.
func (si *storeIdentity) isSameStore(ctx context.Context, storeID string, verified *string) (bool, error) {
	if err := si.checkMarker(ctx, storeID); err != nil {
		return false, err
	}
	found, err := si.hasToken(ctx, storeID, *verified)
	if err != nil {
		return false, err
	}
	if !found {
		si.location.verified.CompareAndSwap(verified, nil)
		return false, nil
	}
	if found, err = si.hasSegments(ctx, si.confirmation.latest(si.node.Image())); found || err != nil {
		return found, err
	}
	if err := si.marker.busy.acquire(ctx); err != nil {
		return false, err
	}
	defer si.marker.busy.release()
	si.location.verified.Store(nil)
	si.location.previous, si.location.suspect = nil, true
	si.confirmation.reset() // the complete check covers these objects, and its new token then stands for them
	return false, nil
}

func (si *storeIdentity) hasSegments(ctx context.Context, keys []metadata.RemoteKey) (bool, error) {
	img := si.node.Image()
	var missing atomic.Bool
	err := parallel.ForEach(ctx, si.parallelism, len(keys), func(_ context.Context, i int) error {
		found, err := si.hasSegment(ctx, img, keys[i])
		if err == nil && !found && isListed(si.node.Image(), keys[i]) { // otherwise it has just expired
			missing.Store(true)
		}
		return err
	})
	if missing.Load() {
		return false, nil
	}
	return err == nil, err
}

// confirmUnlessRecent confirms the store, unless that was done a moment ago.
func (si *storeIdentity) confirmUnlessRecent(ctx context.Context) error {
	if at := si.confirmation.at.Load(); at != nil && time.Since(*at) < confirmationTime {
		return nil
	}
	_, err := si.confirmForDeletion(ctx)
	return err
}

// confirmForDeletion is confirm for a caller that is about to delete local segments.
func (si *storeIdentity) confirmForDeletion(ctx context.Context) (token string, err error) {
	if token, err = si.confirm(ctx); err == nil {
		si.confirmation.at.Store(new(time.Now()))
	}
	return token, err
}
