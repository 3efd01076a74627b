package sharecoord

import (
	"cmp"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
)

const (
	// maxSnapshotsAtOnce is how many snapshots of idle share partitions are written together. It bounds how long
	// requests wait for that.
	maxSnapshotsAtOnce = 2_000
	// maintenanceIntervalMillis is the time between two such writes.
	maintenanceIntervalMillis = 1_000
)

// scheduleMaintenance schedules the log's maintenance for some time after it has grown.
func (s *Shard) scheduleMaintenance(out *coord.Output) {
	if !s.upkeep.Pending() {
		s.timers.SetReal(s.upkeep, out.Real+s.cfg.PruneMillis)
	}
}

// keepUp keeps the log short. Everything before the oldest snapshot can be deleted. A share partition that is written
// seldom would hold that up, so its snapshot is written again, unless the log is short anyway.
func (s *Shard) keepUp(out *coord.Output) {
	s.removeMissingTopics(out)
	var records []coord.Record
	more := false
	if s.wordy() {
		records, more = s.idle(out)
	}
	before := int64(0)
	out.Write(coord.Write{Records: records, Splits: true, Appended: func(out *coord.Output) {
		before = s.oldest()
		switch {
		case more:
			s.timers.SetReal(s.upkeep, out.Real+maintenanceIntervalMillis)
		case s.wordy():
			s.scheduleMaintenance(out)
		}
	}, Done: func(out *coord.Output, err error) {
		if err != nil {
			s.scheduleMaintenance(out)
			return
		}
		if before > 0 {
			out.Reply(func() { s.prune(before) })
		}
	}})
}

// removeMissingTopics removes topics that were deleted while no broker coordinated the shard. It isn't called right
// after a load: a broker that has just started may not know the latest topics yet. It keeps the state of topics that
// are expected to be adopted.
func (s *Shard) removeMissingTopics(out *coord.Output) {
	gone := map[[16]byte]bool{}
	for id := range s.ofTopic {
		if _, ok := s.topics(id); !ok {
			gone[id] = true
		}
	}
	if len(gone) > 0 {
		expected := s.expected()
		maps.DeleteFunc(gone, func(id [16]byte, _ bool) bool { return expected[id] })
	}
	s.deletedTopics(out, gone)
}

// oldest returns the offset before which no record is needed.
func (s *Shard) oldest() int64 {
	oldest := s.end
	for _, st := range s.states {
		oldest = min(oldest, st.at)
	}
	return oldest
}

// wordy reports whether more than half of the records since the oldest snapshot are outdated.
func (s *Shard) wordy() bool { return s.end-s.oldest() > 2*int64(len(s.states)) }

// idle returns new snapshots of share partitions whose last one is old, the oldest first. more reports that there are
// others.
func (s *Shard) idle(out *coord.Output) (records []coord.Record, more bool) {
	type idle struct {
		key Key
		at  int64
	}
	var found []idle
	for k, st := range s.states {
		if out.Wall-st.writtenWall >= s.cfg.ColdSnapshotMillis {
			found = append(found, idle{k, st.at})
		}
	}
	slices.SortFunc(found, func(a, b idle) int { return cmp.Compare(a.at, b.at) })
	more = len(found) > maxSnapshotsAtOnce
	if more {
		found = found[:maxSnapshotsAtOnce]
	}
	for _, f := range found {
		next := s.states[f.key].snapshot
		next.snapshotEpoch++
		next.writtenWall = out.Wall
		records = append(records, next.record(f.key))
	}
	return records, more
}
