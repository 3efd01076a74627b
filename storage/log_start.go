package storage

import "github.com/kbroker/kbroker/storage/manifest"

// A log start offset that is too high deletes records on all replicas once its broker leads. So the first segment's
// name and the checkpoint file aren't evidence enough: the offset is verified only if the manifest shows that retention
// or AdvanceLogStart has set it, or once it has been compared with another replica's.

// ignoreUnfoundedStart keeps a cluster's only replica from deleting records on the word of the checkpoint file alone.
// No other replica could correct that start.
func (l *Log) ignoreUnfoundedStart(f *dirListing, o *OpenOptions) {
	if o.OnlyCopy && o.ExpectManifest && !f.hasManifest && f.start.Offset > 0 && !l.epochsStartAt(f.start.Offset) {
		l.logger.Warn("ignoring a checkpointed log start offset that no deletion explains", "partition", l.name,
			"start", f.start.Offset)
		f.start = manifest.Start{}
	}
}

// loadStart compares the offset at which an opened log starts with the one that was stored.
func (l *Log) loadStart(found int64, f *dirListing, o *OpenOptions) {
	start := manifest.Start{Offset: found}
	switch {
	case found == 0, l.manifest.Disabled():
	case !f.hasManifest:
		unexplained := o.Replica && !o.ExpectManifest && !l.epochsStartAt(found)
		start.Unverified = o.ExpectManifest || unexplained
	default:
		start.Unverified = f.start.Unverified || found != f.start.Offset
	}
	if start != l.manifest.Start() {
		l.manifest.SetStart(start)
	}
}

// epochsStartAt reports whether the leader epoch checkpoint has no entry below an offset. That is the only record of a
// deletion that versions without a manifest leave.
func (l *Log) epochsStartAt(offset int64) bool {
	stored := leaderEpochs{path: l.epochs.path}
	return l.cfg.Load().Tiering.Enabled || stored.read(l.fs) == nil && stored.epochAt(offset-1) < 0
}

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
