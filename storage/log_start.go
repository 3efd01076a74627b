package storage

import (
	"fmt"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// savedStart decides which log start offset a checkpoint has. A checkpoint omits the offset only if durable file names
// imply it, and has the new offset while that is being saved. savedStart does no I/O and takes no lock.
type savedStart struct {
	// floor is the new log start offset while an increase is being saved, and otherwise 0. ceiling is the same for a
	// decrease, and otherwise noCeiling. Readers don't see either yet.
	floor, ceiling atomic.Int64
	// durableFirstBase is the first segment's base offset as of the last directory sync, or -1 if that is unknown.
	durableFirstBase atomic.Int64
}

const noCeiling = -1

// raising and lowering precede the saving of a new log start offset. The caller holds Log.startMu until settled.
func (s *savedStart) raising(offset int64)  { s.floor.Store(offset) }
func (s *savedStart) lowering(offset int64) { s.ceiling.Store(offset) }

// settled records that no change of the log start offset is being saved.
func (s *savedStart) settled() {
	s.floor.Store(0)
	s.ceiling.Store(noCeiling)
}

// namesSynced records that the durable file names show a first segment with the given base offset.
func (s *savedStart) namesSynced(firstBase int64) { s.durableFirstBase.Store(firstBase) }

// namesUnknown records that the durable file names may not imply the log start offset.
func (s *savedStart) namesUnknown() { s.durableFirstBase.Store(-1) }

// toSave returns Offsets.LogStart.
func (s *savedStart) toSave(segments *segmentList) int64 {
	// A writer publishes the view before it clears the ceiling. With this order, at least one of the two loads sees a log
	// start offset that is being lowered.
	ceiling := s.ceiling.Load()
	start := max(segments.current().start, s.floor.Load())
	if ceiling != noCeiling {
		start = min(start, ceiling)
	}
	if start <= s.durableFirstBase.Load() {
		return 0
	}
	return start
}

// A log start offset that is too high deletes records on all replicas once its broker leads. So the first segment's
// name and the checkpoint file aren't evidence enough: the offset is verified only if the manifest or the StartJournal
// shows that retention or AdvanceLogStart has set it, or once it has been compared with another replica's.

// StartVerified reports whether the log start offset is known not to be the result of damage. Otherwise the log must
// not tell other replicas to delete records, until CompareStart has been called. It takes no lock.
func (l *Log) StartVerified() bool {
	start := l.manifest.Start()
	return !start.Unverified || start.Offset <= 0
}

// AdvanceLogStart advances the log start offset to offset (rules DREC-02, DREC-04 and DREC-05). Readers see the new
// value once it is durable. A lower offset changes nothing; an offset beyond the log end offset fails with
// ErrOffsetOutOfRange. Segments below the new log start offset are deleted by the next retention run, or immediately if
// the disk is too full to write the checkpoint.
func (l *Log) AdvanceLogStart(offset int64) error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	v := l.segments.current()
	if offset > v.leo {
		return fmt.Errorf("%w: offset %d is beyond the log end offset %d of %s", ErrOffsetOutOfRange, offset, v.leo, l.name)
	}
	if offset <= v.start {
		return nil
	}
	before := l.manifest.Start()
	if err := l.saveLogStart(offset); err != nil {
		l.manifest.SetStart(manifest.Start{Offset: l.LogStartOffset(), Unverified: before.Unverified})
		return err
	}
	if _, _, err := l.publishStart(offset, v.segments[0].base, 0); err != nil {
		return l.fail("writing the log start offset", err)
	}
	return nil
}

// saveLogStart makes a log start offset durable before readers see it. The caller holds startMu and mu; mu is released
// during the write.
func (l *Log) saveLogStart(offset int64) error {
	l.savedStart.raising(offset)
	defer l.savedStart.settled()
	err := l.storeStart(offset)
	if vfs.OutOfSpace(err) {
		if offset == l.LogEndOffset() && l.writable() == nil {
			if err := l.rollForDeletion(l.nowMillis); err != nil && l.Err() != nil {
				return err
			}
		}
		v := l.segments.current()
		if n := v.floor(offset); n > 0 {
			_, _, dropErr := l.dropOldest(n, 0)
			unrefAll(l.deletions.takeUnclosed())
			if dropErr != nil {
				return dropErr
			}
			if err := l.removeForSpace(); err != nil {
				return err
			}
			if v = l.segments.current(); v.start >= offset {
				return l.writable()
			}
			l.mu.Unlock()
			err = l.checkpointer.SaveLogStart(offset)
			l.mu.Lock()
		}
	}
	if err != nil {
		return l.fail("writing the log start offset", err)
	}
	return l.writable()
}

// publishStart makes a durable log start offset visible to readers. The parameter kept is the base offset of the first
// segment to keep; all earlier segments are removed from the log. The caller holds mu.
func (l *Log) publishStart(start, kept, dueMillis int64) (segments int, bytes int64, err error) {
	held.Check(&l.mu)
	dropped := l.segments.dropBefore(start, kept)
	v := l.segments.current()
	l.trimEpochs(v.start)
	l.producers.replicatedTo(v.start)
	for _, s := range dropped {
		segments++
		bytes += l.deletions.addSegment(s, dueMillis)
	}
	if len(dropped) == 0 && l.startJournal != nil {
		return 0, 0, nil // SyncStart updates the files
	}
	if err := l.saveTrimmedEpochs(); err != nil {
		return segments, bytes, err
	}
	return segments, bytes, ignoreUnavailable(l.producers.dropSnapshotsBelow(l.fs, l.dir, v.segments[0].base))
}

// saveResetOffset durably records the new log start offset before the log is emptied. Concurrent checkpoints have the
// same offset, until the caller calls savedStart.settled.
func (l *Log) saveResetOffset(offset int64) error {
	start := l.segments.current().start
	if offset == 0 && start == 0 {
		return nil
	}
	l.savedStart.namesUnknown() // the segments that imply the log start offset are about to be removed
	if offset < start {
		l.savedStart.lowering(offset)
	} else {
		l.savedStart.raising(offset)
	}
	return l.checkpointer.SaveLogStart(offset)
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
