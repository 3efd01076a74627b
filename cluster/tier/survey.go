package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

const (
	// listingRounds is the time between two listings of the store, in multiples of remote.log.manager.task.interval.ms.
	// With the default interval, that is an hour. recheckRounds applies while objects are missing or unexplained.
	listingRounds = 120
	recheckRounds = 10
	// listTimeout is the deadline of a listing, which can take thousands of requests.
	listTimeout = 30 * time.Minute
)

// ErrUnexplained means that the store has objects for which the metadata has no explanation.
var ErrUnexplained = errors.New("tiered storage has objects that the cluster's metadata can't explain")

func unexplainedError(storeID string, objects []metadata.RemoteKey) error {
	return fmt.Errorf("%w: %s, such as %s. They may hold the only copy of records, so no objects are deleted. Run "+
		"kbroker tier check", ErrUnexplained, text.Counted(len(objects), "object"), keyOf(storeID, objects[0]))
}

// surveyed is a listing of the store, compared with the metadata.
type surveyed struct {
	differences
	// conflicting are the objects that have other records than the ones committed in their place (conflicts.go).
	conflicting []metadata.RemoteKey
	// objects is the listing of the cluster's own directory. img is newer than every one of them.
	objects []objectstore.Object
	img     *metadata.Image
}

// survey lists the directories in which the cluster has objects. before is the metadata from before the call.
func (m *Manager) survey(ctx context.Context, before *metadata.Image) (*surveyed, error) {
	listings := map[string][]objectstore.Object{}
	origins := append(Origins(before), takenOver(before)...)
	slices.Sort(origins)
	for _, origin := range slices.Compact(origins) {
		objects, err := list(ctx, m.cfg.Store, origin)
		if err != nil {
			return nil, err
		}
		listings[origin] = objects
	}
	storeID := before.RemoteStoreID()
	objects, err := list(ctx, m.cfg.Store, storeID)
	if err != nil {
		return nil, err
	}
	if !hasObject(objects, markerName) {
		if err := m.checkMarker(ctx, storeID); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("listing %s: %w", storeID, errForgedResponse)
	}
	listings[""] = objects
	if err := m.node.CatchUp(ctx); err != nil {
		return nil, err
	}
	after := m.node.Image()
	if after.RemoteStoreID() != storeID {
		return nil, errSuperseded
	}
	s := &surveyed{differences: compare(listings, before, after, time.Now()), objects: objects, img: after}
	if m.omits(DetectRollbacks) {
		s.garbage, s.unexplained = append(s.garbage, s.unexplained...), nil
		return s, nil
	}
	return s, m.spareConflicting(ctx, s)
}

// sweepLoop lists the store periodically while this broker is the sweeper, until ctx is done.
func (m *Manager) sweepLoop(ctx context.Context) {
	resolved := m.node.Image().TieringState(metadata.TieringResolved)
	for {
		var next <-chan time.Time
		switch {
		case !m.sweeper.active.Load():
			m.counts.clearSweeperFailures() // a task may have been running when another broker took over
			if m.recheckMissing(ctx, &resolved) {
				next = time.After(m.recheckInterval())
			}
		case !m.Verified() || m.sweep(ctx) != nil:
			if usesStore(m.node.Image()) {
				next = time.After(m.interval)
			}
		case m.counts.unexplainedFailure.get() != nil || m.sweeper.hasMissing():
			next = time.After(m.recheckInterval())
		default:
			next = time.After(m.listingInterval())
		}
		select {
		case <-ctx.Done():
			return
		case <-m.sweeper.wanted:
		case <-next:
		}
	}
}

// recheckMissing updates the missing objects on a broker that isn't the sweeper, and reports whether to call it again.
// It lists the store only while objects are missing, and once after an operator's command, which may have found some.
// resolved is the value of metadata.TieringResolved at the last listing.
func (m *Manager) recheckMissing(ctx context.Context, resolved *string) (again bool) {
	img := m.node.Image()
	latest := img.TieringState(metadata.TieringResolved)
	if latest == *resolved && !m.sweeper.hasMissing() {
		return false
	}
	if !m.Verified() {
		return true
	}
	s, err := m.survey(ctx, img)
	if err != nil {
		return true
	}
	*resolved = latest
	return m.handleMissing(ctx, s)
}

func (m *Manager) listingInterval() time.Duration { return min(m.interval, time.Hour) * listingRounds }

func (m *Manager) recheckInterval() time.Duration { return min(m.interval, time.Hour) * recheckRounds }

// sweep compares the store with the metadata. It queues garbage for deletion, and reports missing and unexplained
// objects. It logs its own errors.
func (m *Manager) sweep(ctx context.Context) error {
	if err := m.sweeper.busy.acquire(ctx); err != nil {
		return err
	}
	defer m.sweeper.busy.release()
	// A new sweeper claims the store now, instead of at its first deletion.
	_, _ = m.checkClaims(ctx, keepClaim)
	generation := m.sweeper.generation()
	s, err := m.survey(ctx, m.node.Image())
	if err != nil {
		if ctx.Err() == nil && m.counts.listFailure.set(err) {
			m.log.Warn("cannot list the objects in tiered storage; retrying", "error", err)
		}
		return err
	}
	m.counts.listFailure.clear()
	m.handleMissing(ctx, s)
	storeID, found := s.img.RemoteStoreID(), map[string]garbage{}
	if unexplained := slices.Concat(s.unexplained, s.conflicting); len(unexplained) == 0 {
		m.counts.unexplainedFailure.clear()
	} else if err := unexplainedError(storeID, unexplained); m.counts.unexplainedFailure.set(err) {
		m.log.Error("deletions from tiered storage are suspended", "error", err)
	}
	for _, k := range s.garbage {
		found[keyOf(storeID, k)] = garbage{m.deletionTime(s.img, k.Topic), k.Segment.ObjectBytes}
	}
	for _, name := range s.unfinished {
		found[name] = garbage{}
	}
	if m.suspended() {
		m.sweeper.clearGarbage()
		clear(found)
	}
	m.sweeper.finishSurvey(generation, found)
	m.checkDescriptions(ctx, s)
	if m.catalog.dirty.Load() {
		wake.Signal(m.catalog.wanted)
	}
	m.removeTombstones(ctx, s)
	return nil
}

// handleMissing protects the local copies of the missing objects, and uploads them if it may. It reports whether any
// objects are still missing.
func (m *Manager) handleMissing(ctx context.Context, s *surveyed) bool {
	m.setMissing(s.img, s.missing)
	left := m.replaceLost(ctx, s.img, s.missing)
	if len(left) < len(s.missing) {
		m.setMissing(s.img, left)
	}
	return len(left) > 0
}

// setMissing records the listed segments that the store lacks. This broker keeps its local copies of their records,
// even if the loss of the objects was accepted: they may be the last ones.
func (m *Manager) setMissing(img *metadata.Image, missing []metadata.RemoteKey) {
	m.sweeper.mu.Lock()
	known := len(m.sweeper.missing)
	m.sweeper.missing, m.sweeper.lastMissing = missing, map[partitionID]metadata.RemoteKey{}
	for _, k := range missing {
		if id := (partitionID{k.Topic, k.Partition}); k.Segment.End > m.sweeper.lastMissing[id].Segment.End {
			m.sweeper.lastMissing[id] = k
		}
	}
	m.sweeper.mu.Unlock()
	if len(missing) > known {
		m.log.Error("objects are missing from tiered storage or have the wrong size; their records can't be read",
			"objects", len(missing), "first", keyOf(img.RemoteStoreID(), missing[0]))
	}
	if known+len(missing) == 0 {
		return
	}
	byPartition := groupByPartition(missing)
	m.node.Partitions(func(p *replica.Partition) bool {
		var keepFrom *int64
		for _, s := range byPartition[partitionID{p.TopicID(), p.Name().Partition}] {
			if l := p.OpenedLog(); keepFrom == nil && (l == nil || s.End > l.LogStartOffset()) {
				keepFrom = &s.Base
			}
		}
		p.KeepLocalFrom(keepFrom)
		return true
	})
	wake.Signal(m.startsChanged)
}

// partitionID identifies a partition by its topic's ID.
type partitionID struct {
	topic     metadata.TopicID
	partition int32
}

func groupByPartition(keys []metadata.RemoteKey) map[partitionID][]metadata.RemoteSegment {
	groups := map[partitionID][]metadata.RemoteSegment{}
	for _, k := range keys {
		id := partitionID{k.Topic, k.Partition}
		groups[id] = append(groups[id], k.Segment)
	}
	return groups
}

func (s *sweeper) hasMissing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.missing) > 0
}

// missingEnd returns the highest end offset of a partition's missing segments that img still lists, or 0.
func (s *sweeper) missingEnd(img *metadata.Image, id partitionID) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k, ok := s.lastMissing[id]; ok && isListed(img, k) {
		return k.Segment.End
	}
	return 0
}

// unreadableByPartition counts the listed segments that a listing or a check has found missing or corrupt.
func (m *Manager) unreadableByPartition() (counts map[storage.TopicPartition]int, total int) {
	img := m.node.Image()
	keys := m.bad.listed(img)
	if m.sweeper.active.Load() || !m.Verified() { // so that a sum over all brokers counts a listing once
		m.sweeper.mu.Lock()
		maps.Copy(keys, setOf(m.sweeper.missing))
		m.sweeper.mu.Unlock()
	}
	counts = map[storage.TopicPartition]int{}
	for k := range keys {
		if isListed(img, k) {
			counts[storage.TopicPartition{Topic: img.TopicByID(k.Topic).Name, Partition: k.Partition}]++
			total++
		}
	}
	return counts, total
}
