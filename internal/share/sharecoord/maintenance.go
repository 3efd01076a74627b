package sharecoord

import (
	"cmp"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
)

const (
	// maxSnapshotsPerWrite is the maximum number of idle share partitions that are snapshotted in one write. It bounds how
	// long that write delays requests.
	maxSnapshotsPerWrite = 2_000
	// maintenanceIntervalMillis is the time until the next snapshot write if idle share partitions are left over.
	maintenanceIntervalMillis = 1_000
	// minBusyRecords is the least number of records after which a busy log is pruned, without waiting for PruneMillis.
	minBusyRecords = 5_000
)

// scheduleMaintenance schedules a maintenance run after the log has grown.
func (s *Shard) scheduleMaintenance(out *coord.Output) {
	switch {
	case s.end-s.maintainedEnd > s.busyRecords():
		s.timers.SetReal(s.maintenance, out.Real)
	case !s.maintenance.Pending():
		s.timers.SetReal(s.maintenance, out.Real+s.cfg.PruneMillis)
	}
}

// busyRecords returns how many records count as much as the intervals of maintenance. That is more than a new snapshot
// of every share partition takes, so a maintenance run doesn't cause the next one.
func (s *Shard) busyRecords() int64 { return minBusyRecords + 2*int64(len(s.states)) }

// runMaintenance prunes all records before the oldest snapshot that is still needed. The old snapshot of an idle share
// partition would block pruning, so such partitions first get new snapshots if most of the log is obsolete.
func (s *Shard) runMaintenance(out *coord.Output) {
	s.maintainedEnd = s.end
	s.removeMissingTopics(out)
	var records []coord.Record
	more := false
	if s.mostlyObsolete() {
		records, more = s.coldSnapshots(out)
	}
	before := int64(0)
	out.Write(coord.Write{Records: records, AllowSplit: true, Appended: func(out *coord.Output) {
		before = s.oldestNeededOffset()
		switch {
		case more:
			s.timers.SetReal(s.maintenance, out.Real+maintenanceIntervalMillis)
		case s.mostlyObsolete():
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

// removeMissingTopics deletes the state of topics that were deleted while no broker had the shard loaded. It keeps the
// state of topics that the command "kbroker adopt" has yet to import. It must not run right after a load, because a
// broker that has just started may not know the latest topics yet.
func (s *Shard) removeMissingTopics(out *coord.Output) {
	deleted := map[[16]byte]bool{}
	for id := range s.keysByTopic {
		if _, ok := s.topics(id); !ok {
			deleted[id] = true
		}
	}
	if len(deleted) > 0 {
		expected := s.expected()
		maps.DeleteFunc(deleted, func(id [16]byte, _ bool) bool { return expected[id] })
	}
	s.deletedTopics(out, deleted)
}

// oldestNeededOffset returns the offset below which all records can be pruned.
func (s *Shard) oldestNeededOffset() int64 {
	oldest := s.end
	for _, st := range s.states {
		oldest = min(oldest, st.snapshotOffset)
	}
	return oldest
}

// mostlyObsolete reports whether more than half of the records since the oldest snapshot are obsolete.
func (s *Shard) mostlyObsolete() bool { return s.end-s.oldestNeededOffset() > 2*int64(len(s.states)) }

// coldSnapshots returns new snapshots for the share partitions whose last snapshot is old, oldest first. The second
// result is true if some were left over because of maxSnapshotsPerWrite.
func (s *Shard) coldSnapshots(out *coord.Output) (records []coord.Record, more bool) {
	type idle struct {
		key Key
		at  int64
	}
	var found []idle
	for k, st := range s.states {
		if out.Wall-st.writtenWall >= s.cfg.ColdSnapshotMillis || s.end-st.snapshotOffset > s.busyRecords() {
			found = append(found, idle{k, st.snapshotOffset})
		}
	}
	slices.SortFunc(found, func(a, b idle) int { return cmp.Compare(a.at, b.at) })
	more = len(found) > maxSnapshotsPerWrite
	if more {
		found = found[:maxSnapshotsPerWrite]
	}
	for _, f := range found {
		next := s.states[f.key].snapshot
		next.snapshotEpoch++
		next.writtenWall = out.Wall
		records = append(records, next.record(f.key))
	}
	return records, more
}
