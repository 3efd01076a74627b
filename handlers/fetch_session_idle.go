package handlers

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A fetch in a large session reads only the session's active partitions, so its cost doesn't depend on how many are
// idle. When the consumer has read all of a partition, the session starts to watch it. If the next fetch finds nothing
// there either, the partition is idle until it changes or a request lists it.
//
// Some changes wake no watcher, such as a revoked ACL. All partitions are therefore read when a fetch times out, and by
// one fetch in each fullReadInterval.

const (
	// minWatchedSession is the number of partitions from which a session watches its idle ones.
	minWatchedSession = 16
	fullReadInterval  = time.Second
)

// idleWatch watches one partition for a session.
type idleWatch struct {
	s    *fetchSession
	key  sessionPartitionKey
	part Partition
}

// Wake activates the partition, and passes the change on to the session's parked fetch (replica.Watcher).
func (w *idleWatch) Wake(more int64, mayServe bool) {
	s := w.s
	s.mu.Lock()
	parked := s.parked
	if at, ok := s.partitions[w.key]; ok && s.order[at].watch == w { // Wake may still run after Unwatch
		p := &s.order[at]
		p.changed = true
		s.activate(p)
		if parked == nil { // the consumer may be gone, and appends shouldn't pay for its session
			p.unwatch()
		}
	}
	s.mu.Unlock()

	if parked != nil {
		parked.Wake(more, mayServe)
	}
}

// activate makes fetches read a partition.
func (s *sessionPartitions) activate(p *sessionPartition) {
	if !p.active && s.mostlyIdle {
		s.active = append(s.active, p.sessionPartitionKey)
	}
	p.active = true
}

func (p *sessionPartition) unwatch() {
	if p.watch != nil {
		p.watch.part.Unwatch(p.watch)
		p.watch, p.changed = nil, false
	}
}

// updateActivity decides from the latest read whether a partition is active. It becomes idle only if it was watched
// before that read, so no change is missed. s.mu is held.
func (s *fetchSession) updateActivity(p *sessionPartition, row *fetchRow) {
	watchesIdle := !s.dropped && len(s.partitions) >= minWatchedSession
	switch {
	case !watchesIdle || !row.caughtUp(p.offset):
		p.unwatch()
		s.activate(p)
	case p.watch == nil: // it stays active for one more read, which finds what arrived before the watch
		p.watch = &idleWatch{s: s, key: p.sessionPartitionKey, part: row.part}
		row.part.Watch(p.watch)
	case !p.changed:
		p.active = false
	}
}

// caughtUp reports whether the read has shown that there is nothing to send to a consumer at offset.
func (row *fetchRow) caughtUp(offset int64) bool {
	return row.code == 0 && !row.hasRecords() && !row.hasPreferred && row.read.Diverging == nil &&
		offset >= row.read.HighWatermark
}

// dropIdle makes sure that each partition of a large fetch is watched only once while the fetch waits, either by the
// session or by the fetch. The fetch drops the partitions that it has just found idle, and addActivated brings them
// back.
func (p *parkedFetch) dropIdle() {
	s := p.ctx.session
	if s == nil || !p.isLarge() {
		return
	}
	if p.packed != nil {
		return // the entries are those of an earlier poll, which has already dropped the idle partitions
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != p.ctx.epoch {
		return // a newer request has taken over the session
	}

	kept := p.rows[:0]
	for _, row := range p.rows {
		at := s.find(row.request.topic, row.request.id, row.request.partition)
		if at >= 0 && s.order[at].takeBack(&row) {
			row.part.Unwatch(p)
			row.release()
			p.ctx.skipsIdle = true
		} else {
			kept = append(kept, row)
		}
	}

	rejected := p.all[len(p.rows):]
	p.all = append(p.all[:len(kept)], rejected...)
	p.rows = p.all[:len(kept):len(kept)]
}

// takeBack makes a partition that a parked fetch has just read idle, if the session has watched it since before that
// read and there is nothing to report. Otherwise the partition stays with the fetch, and the session stops watching it.
func (p *sessionPartition) takeBack(row *fetchRow) (taken bool) {
	unchanged := p.watch != nil && p.watch.part == row.part && !p.changed
	if !unchanged || !row.caughtUp(p.offset) || p.hasOtherOffsets(row) {
		p.unwatch()
		return false
	}
	p.active = false
	p.takenIn = initialEpoch // no incremental fetch has this epoch
	return true
}

// activeIndexes returns the sorted indexes of the active partitions in s.order, and rebuilds s.active from them.
func (s *sessionPartitions) activeIndexes() (indexes []int32) {
	if s.mostlyIdle {
		for _, key := range s.active {
			if at, ok := s.partitions[key]; ok && s.order[at].active {
				indexes = append(indexes, at)
			}
		}
		slices.Sort(indexes)
		indexes = slices.Compact(indexes)
	} else {
		indexes = make([]int32, 0, len(s.partitions))
		for at := range s.order {
			if p := &s.order[at]; p.active && !p.removed {
				indexes = append(indexes, int32(at))
			}
		}
	}

	s.active = s.active[:0]
	s.mostlyIdle = len(indexes) < len(s.partitions)/2
	if s.mostlyIdle {
		for _, at := range indexes {
			s.active = append(s.active, s.order[at].sessionPartitionKey)
		}
	}
	return indexes
}

// activateAll makes the current fetch read all partitions.
func (s *sessionPartitions) activateAll() {
	s.mostlyIdle = false
	for i := range s.order {
		if p := &s.order[i]; !p.removed {
			s.activate(p)
		}
	}
}

// takeActive returns the active partitions that the current fetch doesn't have yet, in read order. s.mu is held.
func (s *fetchSession) takeActive(img *metadata.Image) []fetchPartition {
	indexes := slices.DeleteFunc(s.activeIndexes(), func(at int32) bool { return s.order[at].takenIn == s.epoch })
	taken := make([]fetchPartition, len(indexes))
	for i, at := range indexes {
		p := &s.order[at]
		p.takenIn = s.epoch
		if p.changed {
			p.unwatch()
		}
		t := &s.topics[p.topic]
		if s.byID && t.resolved == "" {
			if known := img.TopicByID(t.id); known != nil {
				t.resolved = known.Name
			}
		}
		taken[i] = p.toFetchPartition(t)
	}
	return taken
}

// stopWatching ends the watches of a session that is no longer in the cache. A parked fetch takes them over.
func (s *fetchSession) stopWatching() {
	s.mu.Lock()
	s.dropped = true
	s.activateAll()
	for i := range s.order {
		s.order[i].unwatch()
	}
	parked := s.parked
	s.mu.Unlock()
	if parked != nil {
		parked.Wake(0, false)
	}
}

// addActivated adds the partitions that have become active since the fetch arrived, or all before its final read. It
// reports whether one of them no longer exists or may no longer be read, which ends the wait.
func (p *parkedFetch) addActivated() (anyGone bool) {
	if !p.ctx.skipsIdle {
		return false
	}

	s, img := p.ctx.session, p.h.Metadata.Image()
	var activated []fetchPartition
	s.mu.Lock()
	if s.epoch == p.ctx.epoch {
		if p.finalRead {
			s.activateAll()
		}
		activated = s.takeActive(img)
	}
	s.mu.Unlock()
	if len(activated) == 0 {
		return false
	}

	// resolve replaces the entries, so until they are merged below, p.rows and p.all have only the activated partitions.
	oldReadable, oldRejected := p.rows, p.all[len(p.rows):]
	p.resolve(activated, img)
	anyGone = len(p.rows) < len(activated)
	if !p.finalRead {
		p.watch()
	}

	if len(oldReadable)+len(oldRejected) > 0 {
		readable := len(oldReadable) + len(p.rows)
		p.all = slices.Concat(oldReadable, p.all, oldRejected)
		p.rows = p.all[:readable:readable]
	}
	p.packed = nil // it doesn't have the new entries
	return anyGone
}
