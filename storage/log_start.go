package storage

import (
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A log start offset that is too high deletes records on all replicas once its broker leads. So the first segment's
// name and the checkpoint file aren't evidence enough: the offset is verified only if the manifest or the StartJournal
// shows that retention or AdvanceLogStart has set it, or once it has been compared with another replica's.

// StartVerified reports whether the log start offset is known not to be the result of damage. Otherwise the log must
// not tell other replicas to delete records, until CompareStart has been called. It takes no lock.
func (l *Log) StartVerified() bool {
	start := l.manifest.Start()
	return !start.Unverified || start.Offset <= 0
}

// storeStart makes a higher log start offset durable: in the journal, or else in the manifest and the checkpoint. The
// caller holds startMu and mu; mu is released meanwhile.
func (l *Log) storeStart(offset int64) error {
	dirCreated, start := l.dirCreatedChange, manifest.Start{Offset: offset}
	l.mu.Unlock()
	defer l.mu.Lock()
	if l.startJournal != nil && !l.manifest.Disabled() {
		err := l.dataDir.Load().sync(dirCreated) // the journal's offset applies only to a directory that exists
		if err == nil {
			err = l.startJournal.JournalLogStart(offset)
		}
		if err == nil {
			l.manifest.SetStart(start)
		}
		if !vfs.OutOfSpace(err) {
			return err
		}
	}
	if err := l.withdraw(nil, start); err != nil {
		return err
	}
	return l.checkpointer.SaveLogStart(offset)
}

// SyncStart makes the log start offset durable in the manifest, so that the StartJournal can drop it.
func (l *Log) SyncStart() error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	l.mu.Unlock()
	err := l.manifest.Flush()
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	l.mu.Lock()
	if err == nil {
		err = l.saveTrimmedEpochs()
	}
	if err != nil {
		return l.fail("writing the log start offset", err)
	}
	return nil
}

// saveTrimmedEpochs saves the leader epochs if it can. Otherwise the next startup trims them again.
func (l *Log) saveTrimmedEpochs() error {
	return ignoreOutOfSpace(ignoreUnavailable(l.epochs.save(l.fs)))
}

// secureEpochsBefore makes the leader epochs durable if deleting the records below an offset leaves none. Recovery then
// has no batch from which to learn the last epoch. A full disk must not prevent the deletion. The caller holds mu.
func (l *Log) secureEpochsBefore(offset int64) error {
	if offset < l.segments.current().leo || !l.epochs.needsSync() {
		return nil
	}
	err := l.epochs.sync(l.fs)
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	return ignoreOutOfSpace(ignoreUnavailable(err))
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
	v := l.segments.current()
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
	l.segments.lowerStart(other)
	l.manifest.SetStart(manifest.Start{Offset: other})
	return nil
}
