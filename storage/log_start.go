package storage

import "github.com/kbroker/kbroker/storage/manifest"

// A log start offset that is too high deletes records on all replicas once its broker leads. So the first segment's
// name and the checkpoint file aren't evidence enough: the offset is verified only if the manifest shows that retention
// or AdvanceLogStart has set it, or once it has been compared with another replica's.

// StartVerified reports whether the log start offset is known not to be the result of damage. Otherwise the log must
// not tell other replicas to delete records, until CompareStart has been called. It takes no lock.
func (l *Log) StartVerified() bool {
	start := l.manifest.Start()
	return !start.Unverified || start.Offset <= 0
}

// maxStraddledOffsets is how far below the log start offset a re-created first segment begins. After DeleteRecords,
// that offset can lie within a batch, which the repair must be able to store whole.
const maxStraddledOffsets = 1 << 24

// CompareStart verifies the log start offset, given that of a replica that has all committed records from there on. If
// that replica starts earlier, so does this log from now on, and the offsets in between are damaged.
func (l *Log) CompareStart(other int64) error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil || l.StartVerified() {
		return err
	}
	v := l.view.Load()
	if other >= v.start {
		l.manifest.SetStart(manifest.Start{Offset: v.start})
		return nil
	}
	l.logger.Error("the log starts later than another replica's, and no deletion explains that", "partition", l.name,
		"start", v.start, "other", other)
	l.durableFirstBase.Store(-1)
	l.copy.Load().truncatedTo(0)
	if first := v.segments[0].base; other < first {
		missing := OffsetRange{Start: max(other-maxStraddledOffsets, 0), End: first}
		return l.addMissingSegment(missing, manifest.Start{Offset: other})
	}
	lowered := *v
	lowered.start = other
	l.view.Store(&lowered)
	l.manifest.SetStart(manifest.Start{Offset: other})
	return nil
}
