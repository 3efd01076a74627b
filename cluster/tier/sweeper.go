package tier

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

const (
	// listingRounds is the time between two listings of the store, in multiples of remote.log.manager.task.interval.ms.
	// With the default interval, that is an hour.
	listingRounds = 120
	// listTimeout is the deadline of a listing, which can take thousands of requests.
	listTimeout = 30 * time.Minute
	// maxGarbage limits the deletion queue. Objects that don't fit are found again by a later listing.
	maxGarbage = 250_000
	// parallelDeletions is how many deletions are sent at the same time.
	parallelDeletions = 8
	// unfinishedAge is the age at which a temporary file in a directory store is deleted. A killed broker leaves such
	// files behind.
	unfinishedAge = 24 * time.Hour
)

// sweeper holds the queue of objects to delete. Only one broker of a cluster deletes objects, and that broker is also
// called the sweeper (see sweeperOf). Most objects are queued when a metadata change removes them from a remote log.
// The sweeper finds the rest by listing the store periodically: uploads that were never appended to a remote log, and
// objects that a previous sweeper didn't delete.
type sweeper struct {
	// active is set while this broker is the cluster's sweeper.
	active atomic.Bool
	// wanted signals that the store should be listed now.
	wanted chan struct{}

	mu      sync.Mutex
	garbage map[string]garbage
	// missing are the segments in the metadata that the last listing didn't find, or found with the wrong size.
	missing []metadata.RemoteKey
}

type garbage struct{ dueMillis, bytes int64 }

func (s *sweeper) add(key string, g garbage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.garbage[key]; known || len(s.garbage) >= maxGarbage {
		return
	}
	if s.garbage == nil {
		s.garbage = map[string]garbage{}
	}
	s.garbage[key] = g
}

func (s *sweeper) remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.garbage, key)
	if len(s.garbage) == 0 {
		s.garbage = nil
	}
}

func (s *sweeper) clearGarbage() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.garbage = nil
}

func (s *sweeper) dueKeys(now int64) (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, g := range s.garbage {
		if now >= g.dueMillis {
			keys = append(keys, key)
		}
	}
	return keys
}

// due reports whether any object can be deleted at the given time.
func (s *sweeper) due(now int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.garbage {
		if now >= g.dueMillis {
			return true
		}
	}
	return false
}

func (s *sweeper) setMissing(missing []metadata.RemoteKey) (before int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, s.missing = len(s.missing), missing
	return before
}

// deletionTime returns the earliest time at which a topic's object may be deleted if it is queued now. The delay gives
// reads that started with older metadata time to finish.
func (m *Manager) deletionTime(img *metadata.Image, topic metadata.TopicID) int64 {
	name := ""
	if t := img.TopicByID(topic); t != nil {
		name = t.Name
	}
	now, delay := m.cfg.Clock.NowMillis(), img.Layers(m.cfg.Static, m.node.NodeID(), name).Long(config.Topic,
		"file.delete.delay.ms")
	return max(now+delay, delay) // max guards against an overflow of the sum
}

// queueRemovals queues the objects that a metadata change has removed from remote logs, if this broker is the sweeper.
func (m *Manager) queueRemovals(d metadata.Delta, img *metadata.Image) {
	if len(d.Brokers)+len(d.Configs) > 0 {
		active := sweeperOf(img) == m.node.NodeID()
		if m.sweeper.active.Swap(active) != active {
			wake.Signal(m.sweeper.wanted)
		}
	}
	storeID := img.RemoteStoreID()
	if storeID == "" || !m.sweeper.active.Load() {
		return
	}
	queue := func(topic metadata.TopicID, partition int32, segments []metadata.RemoteSegment) {
		if len(segments) == 0 {
			return
		}
		due := m.deletionTime(img, topic)
		for _, s := range segments {
			m.sweeper.add(s.Key(storeID, topic, partition), garbage{due, s.ObjectBytes})
		}
	}
	for _, t := range d.DeletedTopics {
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

// deleteDue deletes the queued objects whose delay has elapsed. It returns true if there was at least one such object
// and all of them were deleted. Objects that could not be deleted stay queued.
func (m *Manager) deleteDue(ctx context.Context) bool {
	if !m.sweeper.active.Load() {
		// Another broker is the sweeper now, and will find these objects when it lists the store. If this broker kept
		// deleting, the two would keep replacing each other's claim on the store (see claims.go).
		m.sweeper.clearGarbage()
	}
	keys := m.sweeper.dueKeys(m.cfg.Clock.NowMillis())
	if len(keys) == 0 {
		m.counts.deleteFailure.clear()
		return false
	}
	if ok, _ := m.mayDelete(ctx); !ok { // mayDelete logs its own errors
		return false
	}
	err := m.syncMetadata(ctx)
	if err == nil {
		err = eachInParallel(ctx, keys, func(key string) error {
			err := m.deleteObject(ctx, key)
			if err == nil {
				m.sweeper.remove(key)
			}
			return err
		})
	}
	if err == nil {
		m.counts.deleteFailure.clear()
	} else if ctx.Err() == nil && m.counts.deleteFailure.set(err) {
		m.log.Warn("cannot delete from tiered storage; retrying", "error", err)
	}
	return err == nil
}

// syncMetadata makes the metadata durable, so that a power failure can't bring back a topic whose objects were deleted.
// It does so with an operation that changes nothing but is always synced.
func (m *Manager) syncMetadata(ctx context.Context) error {
	if !m.cfg.Standalone { // a cluster syncs every change
		return nil
	}
	storeID := m.node.Image().RemoteStoreID()
	return m.do(ctx, metadata.SetRemoteStoreID{Old: storeID, New: storeID})
}

// eachInParallel calls fn for each key, and stops after the first error.
func eachInParallel(ctx context.Context, keys []string, fn func(key string) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(parallelDeletions)
	for _, key := range keys {
		if running.Err() != nil {
			break
		}
		g.Go(func() error { return fn(key) })
	}
	return errors.Join(g.Wait(), ctx.Err())
}

func (m *Manager) deleteObject(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m.counts.deleteRequests.Add(1)
	if err := m.cfg.Store.Delete(ctx, key); err != nil {
		m.counts.deleteErrors.Add(1)
		return fmt.Errorf("deleting %s: %w", key, err)
	}
	return nil
}

// sweepLoop lists the store periodically while this broker is the sweeper, until ctx is done.
func (m *Manager) sweepLoop(ctx context.Context) {
	for {
		var next <-chan time.Time
		if m.sweeper.active.Load() && m.Verified() {
			next = time.After(min(m.interval, time.Hour) * listingRounds)
			if err := m.sweep(ctx); err == nil {
				m.counts.listFailure.clear()
			} else if ctx.Err() == nil {
				next = time.After(m.interval)
				if m.counts.listFailure.set(err) {
					m.log.Warn("cannot list the objects in tiered storage; retrying", "error", err)
				}
			}
		} else {
			m.counts.listFailure.clear()
			m.sweeper.setMissing(nil)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.sweeper.wanted:
		case <-next:
		}
	}
}

// sweep compares the store with the metadata. It queues garbage for deletion, and reports missing objects.
func (m *Manager) sweep(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	// Call mayDelete for its side effect: a new sweeper claims the store now, instead of at its first deletion.
	_, _ = m.mayDelete(ctx)
	before := m.node.Image()
	storeID := before.RemoteStoreID()
	objects, err := m.cfg.Store.List(ctx, storeID)
	if err != nil {
		return fmt.Errorf("listing %s: %w", storeID, err)
	}
	// The image must be loaded after the listing, so that it is newer than every listed object.
	if err := m.node.CatchUp(ctx); err != nil {
		return err
	}
	after := m.node.Image()
	found := compare(storeID, objects, before, after, time.Now())
	for _, o := range found.garbage {
		k, _ := metadata.ParseRemoteKey(storeID, o.Name)
		m.sweeper.add(o.Name, garbage{m.deletionTime(after, k.Topic), o.Bytes})
	}
	if len(found.foreign) > 0 {
		m.log.Warn("tiered storage has objects that this cluster did not write; check whether another broker is "+
			"running on a copy of this cluster's data directory",
			"objects", len(found.foreign), "first", found.foreign[0])
	}
	if known := m.sweeper.setMissing(found.missing); len(found.missing) > known {
		k := found.missing[0]
		m.log.Error("objects are missing from tiered storage or have the wrong size; their records can't be read",
			"objects", len(found.missing), "first", k.Segment.Key(storeID, k.Topic, k.Partition))
	}
	return nil
}

// differences is the result of comparing a listing with the metadata.
type differences struct {
	// garbage lists the objects to delete. Their names include the store ID.
	garbage []objectstore.Object
	foreign []string
	missing []metadata.RemoteKey
}

// compare finds the differences between a listing and the metadata. The two images are the metadata from before and
// after the listing.
func compare(storeID string, objects []objectstore.Object, before, after *metadata.Image, now time.Time) differences {
	var d differences
	sizes := make(map[string]int64, len(objects))
	// shared holds the directories that contain objects of another cluster. An object in such a directory that isn't in
	// the metadata may belong to that cluster too.
	shared := map[string]bool{}
	var unlisted []objectstore.Object
	for _, o := range objects {
		sizes[o.Name] = o.Bytes
		o.Name = storeID + "/" + o.Name
		k, ok := metadata.ParseRemoteKey(storeID, o.Name)
		if !ok {
			if strings.HasPrefix(path.Base(o.Name), objectstore.TempPrefix) && now.Sub(o.Modified) > unfinishedAge {
				d.garbage = append(d.garbage, o)
			}
			continue
		}
		switch classify(after, k) {
		case objectGarbage:
			unlisted = append(unlisted, o)
		case objectForeign:
			d.foreign, shared[path.Dir(o.Name)] = append(d.foreign, o.Name), true
		case objectListed, objectPending:
		}
	}
	for _, o := range unlisted {
		if !shared[path.Dir(o.Name)] {
			d.garbage = append(d.garbage, o)
		}
	}
	for t := range before.Topics() {
		for n, p := range t.Partitions {
			for _, s := range p.Remote.From(0) {
				k := metadata.RemoteKey{Topic: t.ID, Partition: int32(n), Segment: s}
				name := strings.TrimPrefix(s.Key(storeID, t.ID, k.Partition), storeID+"/")
				if sizes[name] != s.ObjectBytes && classify(after, k) == objectListed {
					d.missing = append(d.missing, k)
				}
			}
		}
	}
	return d
}

// missingByPartition counts the missing segments that img still lists.
func (s *sweeper) missingByPartition(img *metadata.Image) (counts map[storage.TopicPartition]int, total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts = map[storage.TopicPartition]int{}
	for _, k := range s.missing {
		if classify(img, k) == objectListed {
			counts[storage.TopicPartition{Topic: img.TopicByID(k.Topic).Name, Partition: k.Partition}]++
			total++
		}
	}
	return counts, total
}

// RemoveAll deletes all objects of a cluster that no longer exists. storeID is that cluster's
// metadata.Image.RemoteStoreID; if it is empty, there is nothing to delete.
func RemoveAll(ctx context.Context, store objectstore.Store, storeID string) error {
	if storeID == "" {
		return nil
	}
	objects, err := store.List(ctx, storeID)
	if err != nil {
		return fmt.Errorf("listing %s: %w", storeID, err)
	}
	keys := make([]string, len(objects))
	for i, o := range objects {
		keys[i] = storeID + "/" + o.Name
	}
	return eachInParallel(ctx, keys, func(key string) error { return store.Delete(ctx, key) })
}
