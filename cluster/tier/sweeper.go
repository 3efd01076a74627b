package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// maxGarbage limits the deletion queue. Objects that don't fit are found again by a later listing.
const maxGarbage = 250_000

// sweeper holds the queue of objects to delete. Only one broker of a cluster deletes objects, and that broker is also
// called the sweeper (see sweeperOf). Most objects are queued when a metadata change removes them from a remote log.
// The sweeper finds the rest by listing the store periodically (survey.go): uploads that were never appended to a
// remote log, and objects that a previous sweeper didn't delete.
type sweeper struct {
	// active is set while this broker is the cluster's sweeper.
	active atomic.Bool
	// surveyed is set once the store has been listed since the last call of reset. Nothing is deleted before that.
	surveyed atomic.Bool
	// wanted signals that the store should be listed now.
	wanted chan struct{}
	// busy is held during a listing.
	busy lock

	mu      sync.Mutex
	resets  int
	garbage map[string]garbage
	// missing are the segments in the metadata that the last listing didn't find, or found with the wrong size.
	missing []metadata.RemoteKey
	// lastMissing has the last of them for each partition.
	lastMissing map[partitionID]metadata.RemoteKey
}

type garbage struct{ dueMillis, bytes int64 }

func (s *sweeper) add(key string, g garbage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addLocked(key, g)
}

func (s *sweeper) addLocked(key string, g garbage) {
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

// reset discards what earlier listings have found, and requests a new one.
func (s *sweeper) reset() {
	s.mu.Lock()
	s.garbage = nil
	s.resets++
	s.surveyed.Store(false)
	s.mu.Unlock()
	wake.Signal(s.wanted)
}

// generation returns a number that each call of reset changes.
func (s *sweeper) generation() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.resets
}

// finishSurvey queues what a listing has found, unless reset was called since the listing began.
func (s *sweeper) finishSurvey(generation int, found map[string]garbage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resets != generation {
		return
	}
	for key, g := range found {
		s.addLocked(key, g)
	}
	s.surveyed.Store(true)
}

func (s *sweeper) dueKeys(now int64) (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, g := range s.garbage {
		if now >= g.dueMillis {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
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

// suspended reports whether this broker has found something in the store that the metadata can't explain, or a
// reattachment is unfinished.
func (m *Manager) suspended() bool {
	return m.claim.contested.Load() || m.counts.unexplainedFailure.get() != nil || m.leaderFoundUnexplained() ||
		held(m.node.Image())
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
		// A former sweeper must stop deleting. Otherwise the two would keep replacing each other's claim on the store.
		if active := sweeperOf(img) == m.node.NodeID(); m.sweeper.active.Swap(active) != active {
			m.sweeper.reset()
			m.catalog.dirty.Store(true)
			m.counts.clearSweeperFailures()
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
			if owns(img, s) {
				m.sweeper.add(s.Key(storeID, topic, partition), garbage{due, s.ObjectBytes})
			}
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
	now := m.cfg.Clock.NowMillis()
	if !m.sweeper.active.Load() || !m.sweeper.due(now) {
		m.counts.deleteFailure.clear()
		return false
	}
	if !m.sweeper.surveyed.Load() && (!m.Verified() || m.sweep(ctx) != nil) {
		return false
	}
	generation, keys := m.sweeper.generation(), m.sweeper.dueKeys(now)
	// The descriptions must show the deletions first. Otherwise a restore would take the deleted objects for lost.
	if m.publish(ctx) != nil {
		return false
	}
	claimed, err := m.checkClaims(ctx, keepClaim) // this, publish and sweep log their own errors
	if err != nil || !claimed.graceOver || m.suspended() || m.sweeper.generation() != generation {
		return false
	}
	err = m.syncMetadata(ctx)
	if err == nil {
		err = forEach(ctx, m.parallelism(), len(keys), func(i int) error {
			err := m.deleteObject(ctx, keys[i])
			if err == nil {
				m.sweeper.remove(keys[i])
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

// deleteObject deletes an object that holds records.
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
		forEach(ctx, parallelRequests, len(objects), func(i int) error {
			return store.Delete(ctx, storeID+"/"+objects[i].Name)
		}))
}
