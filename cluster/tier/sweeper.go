package tier

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// sweeper deletes objects. Only one broker of a cluster does that, and that broker is also called the sweeper (see
// sweeperOf). Most objects are queued when a metadata change removes them from a remote log. The sweeper finds the rest
// by listing the store periodically: uploads that were never appended to a remote log, and objects that a previous
// sweeper didn't delete.
type sweeper struct {
	*env
	deleter   segmentDeleter
	queue     *deletionQueue
	changes   *catalogChanges
	missing   *missingObjects
	identity  *storeIdentity
	ownership *ownership
	catalog   *catalog

	// busy is held during a listing.
	busy                       lock
	listFailure, deleteFailure failure
}

// clearFailures forgets the errors of the tasks that only the sweeper runs.
func (sw *sweeper) clearFailures() {
	sw.listFailure.clear()
	sw.deleteFailure.clear()
	sw.ownership.onSweeperChanged()
	sw.catalog.onSweeperChanged()
}

// sweepLoop lists the store periodically while this broker is the sweeper, until ctx is done.
func (sw *sweeper) sweepLoop(ctx context.Context) {
	resolved := sw.node.Image().TieringState(metadata.TieringResolved)
	for {
		var next <-chan time.Time
		switch {
		case !sw.queue.active.Load():
			sw.clearFailures() // a task may have been running when another broker took over
			if sw.recheckMissing(ctx, &resolved) {
				next = time.After(sw.recheckInterval())
			}
		case !sw.identity.verified() || sw.sweep(ctx) != nil:
			if usesStore(sw.node.Image()) {
				next = time.After(sw.interval)
			}
		case sw.ownership.listedUnexplained() || sw.missing.needsRecheck():
			next = time.After(sw.recheckInterval())
		default:
			next = time.After(sw.listingInterval())
		}
		select {
		case <-ctx.Done():
			return
		case <-sw.queue.wanted:
		case <-next:
		}
	}
}

// recheckMissing updates the missing objects on a broker that isn't the sweeper, and reports whether to call it again.
// It lists the store only while objects are missing, and once after an operator's command, which may have found some.
// resolved is the value of metadata.TieringResolved at the last listing.
func (sw *sweeper) recheckMissing(ctx context.Context, resolved *string) (again bool) {
	img := sw.node.Image()
	latest := img.TieringState(metadata.TieringResolved)
	if latest == *resolved && !sw.missing.needsRecheck() {
		return false
	}
	if !sw.identity.verified() {
		return true
	}
	s, err := sw.identity.survey(ctx, img)
	if err != nil {
		return true
	}
	*resolved = latest
	sw.missing.set(s.img, s.missing)
	return sw.missing.needsRecheck()
}

// sweep compares the store with the metadata. It queues garbage for deletion, and reports missing and unexplained
// objects. It logs its own errors.
func (sw *sweeper) sweep(ctx context.Context) error {
	if err := sw.busy.acquire(ctx); err != nil {
		return err
	}
	defer sw.busy.release()

	// A new sweeper claims the store now, instead of at its first deletion.
	_, _ = sw.ownership.checkClaims(ctx, keepClaim)

	generation := sw.queue.generation()
	s, err := sw.identity.survey(ctx, sw.node.Image())
	if err != nil {
		if ctx.Err() == nil && sw.listFailure.set(err) {
			sw.log.Warn("cannot list the objects in tiered storage; retrying", "error", err)
		}
		return err
	}
	sw.listFailure.clear()
	sw.missing.set(s.img, s.missing)
	sw.ownership.onStoreListed(s.img.RemoteStoreID(), slices.Concat(s.unexplained, s.conflicting))

	found := sw.garbageIn(s)
	if sw.ownership.suspended() {
		sw.queue.clearGarbage()
		clear(found)
	}
	firstListing := !sw.queue.surveyed.Load()
	sw.queue.finishSurvey(generation, found)

	descriptions := descriptionsPerSweep
	if firstListing { // an operator's command may have found a corrupt one
		descriptions = math.MaxInt
	}
	sw.catalog.checkDescriptions(ctx, s, descriptions)
	if sw.changes.dirty.Load() {
		wake.Signal(sw.changes.wanted)
	}
	sw.catalog.removeTombstones(ctx, s)
	return nil
}

// garbageIn returns the objects of a listing that can be deleted, by key.
func (sw *sweeper) garbageIn(s *surveyed) map[string]garbage {
	storeID := s.img.RemoteStoreID()
	found := map[string]garbage{}
	for _, k := range s.garbage {
		found[keyOf(storeID, k)] = garbage{dueMillis: sw.deletionTime(s.img, k.Topic), bytes: k.Segment.ObjectBytes}
	}
	for _, name := range s.unfinished {
		found[name] = garbage{} // no read can be using a temporary file, so it is due immediately
	}
	return found
}

// deletionTime returns the earliest time at which a topic's object may be deleted if it is queued now. The delay gives
// reads that started with older metadata time to finish.
func (sw *sweeper) deletionTime(img *metadata.Image, topic metadata.TopicID) int64 {
	name := ""
	if t := img.TopicByID(topic); t != nil {
		name = t.Name
	}
	delay := img.Layers(sw.cfg.Static, sw.node.NodeID(), name).Long(config.Topic, "file.delete.delay.ms")
	return max(sw.cfg.Clock.NowMillis()+delay, delay) // max guards against an overflow of the sum
}

// queueRemovals queues the objects that a metadata change has removed from remote logs, if this broker is the sweeper.
func (sw *sweeper) queueRemovals(d metadata.Delta, img *metadata.Image) {
	if len(d.Brokers)+len(d.Configs) > 0 {
		sw.updateRole(img)
	}
	storeID := img.RemoteStoreID()
	if storeID == "" || !sw.queue.active.Load() {
		return
	}

	queue := func(topic metadata.TopicID, partition int32, segments []metadata.RemoteSegment) {
		if len(segments) == 0 {
			return
		}
		due := sw.deletionTime(img, topic)
		for _, s := range segments {
			if owns(img, s) {
				sw.queue.add(s.Key(storeID, topic, partition), garbage{dueMillis: due, bytes: s.ObjectBytes})
			}
		}
	}

	for _, t := range d.DeletedTopics {
		if len(takenOver(img)) > 0 && strings.Contains(img.TieringState(adoptionKey), metadata.TopicDir(t.ID)) {
			wake.Signal(sw.queue.wanted) // only a listing finds the adopted objects that no remote log has
		}
		for n, p := range t.Partitions {
			queue(t.ID, int32(n), removedSegments(p.Remote, nil))
		}
	}
	for _, c := range d.Partitions {
		if c.Old != nil {
			queue(c.Topic.ID, c.Partition, removedSegments(c.Old.Remote, c.New.Remote))
		}
	}
}

// updateRole makes this broker start or stop being the sweeper. A former sweeper must stop deleting. Otherwise the two
// would keep replacing each other's claim on the store.
func (sw *sweeper) updateRole(img *metadata.Image) {
	active := sweeperOf(img) == sw.node.NodeID()
	if wasActive := sw.queue.active.Swap(active); wasActive == active {
		return
	}
	sw.queue.reset()
	sw.changes.dirty.Store(true)
	sw.clearFailures()
}

// deleteDue deletes the queued objects whose delay has elapsed. It returns true if there was at least one such object
// and all of them were deleted. Objects that could not be deleted stay queued.
func (sw *sweeper) deleteDue(ctx context.Context) bool {
	now := sw.cfg.Clock.NowMillis()
	if !sw.queue.active.Load() || !sw.queue.due(now) {
		sw.deleteFailure.clear()
		return false
	}

	// Only a listing shows whether the store has unexplained objects. This and the next steps log their own errors.
	if !sw.queue.surveyed.Load() {
		if !sw.identity.verified() || sw.sweep(ctx) != nil {
			return false
		}
	}
	generation, keys := sw.queue.generation(), sw.queue.dueKeys(now)

	// The descriptions must show the deletions first. Otherwise a restore would take the deleted objects for lost.
	if sw.catalog.publish(ctx) != nil {
		return false
	}
	claimed, err := sw.ownership.checkClaims(ctx, keepClaim)
	if err != nil || !claimed.graceOver || sw.ownership.suspended() {
		return false
	}
	if sw.queue.generation() != generation {
		return false // the queue was reset meanwhile, so the keys may not be garbage any more
	}

	err = sw.deleteQueued(ctx, keys)
	if err == nil {
		sw.deleteFailure.clear()
	} else if ctx.Err() == nil && sw.deleteFailure.set(err) {
		sw.log.Warn("cannot delete from tiered storage; retrying", "error", err)
	}
	return err == nil
}

// deleteQueued deletes objects, and removes them from the queue.
func (sw *sweeper) deleteQueued(ctx context.Context, keys []string) error {
	if err := sw.syncMetadata(ctx); err != nil {
		return err
	}
	return parallel.ForEach(ctx, sw.parallelism, len(keys), func(_ context.Context, i int) error {
		if err := sw.deleter.deleteSegment(ctx, keys[i]); err != nil {
			return err
		}
		sw.queue.remove(keys[i])
		return nil
	})
}

// syncMetadata makes the metadata durable, so that a power failure can't bring back a topic whose objects were deleted.
// It does so with an operation that changes nothing but is always synced.
func (sw *sweeper) syncMetadata(ctx context.Context) error {
	if !sw.cfg.Standalone { // a cluster syncs every change
		return nil
	}
	storeID := sw.node.Image().RemoteStoreID()
	return sw.do(ctx, metadata.SetRemoteStoreID{Old: storeID, New: storeID})
}

// RemoveAll deletes all objects of a cluster that no longer exists. storeID is that cluster's
// metadata.Image.RemoteStoreID; if it is empty, there is nothing to delete.
func RemoveAll(ctx context.Context, store objectstore.Store, storeID string) error {
	if storeID == "" {
		return nil
	}
	objects, err := list(ctx, store, storeID)
	if err != nil {
		return err
	}
	return errors.Join(store.Delete(ctx, clusterKey(storeID)),
		parallel.ForEach(ctx, parallelRequests, len(objects), func(_ context.Context, i int) error {
			return store.Delete(ctx, storeID+"/"+objects[i].Name)
		}))
}
