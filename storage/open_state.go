package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// loadBounds applies the bounds to a log that is being opened. If an older version has written a replica's log, it
// derives them from the log instead, because the next start will rely on them.
func (op *opener) loadBounds() {
	l, v := op.log, op.view
	m := l.manifest
	m.Lower(manifest.DeletionsRemovedBelow, v.leo)
	m.Lower(manifest.TxnsCheckedBelow, v.leo)
	switch {
	case m.KnowsBounds():
		l.firstDirty.Store(min(l.firstDirty.Load(), m.Bound(manifest.CleanedBelow), v.leo))
	case l.replica && v.leo > 0:
		m.Raise(manifest.GapsBelow, v.active().base+1)
		m.Raise(manifest.CleanedBelow, min(l.firstDirty.Load(), v.leo))
	}
}

// loadEpochs reads the leader epoch checkpoint, and then adds the epochs of the batches at or after the offset given by
// from. That step is skipped if from is -1. If the checkpoint is unusable, loadEpochs rebuilds the epochs from all
// batches.
func (op *opener) loadEpochs(from int64) error {
	l, v := op.log, op.view
	err := fs.ErrNotExist
	if op.listing.has(roleEpochs) {
		err = l.epochs.read(l.fs)
	}
	missing := errors.Is(err, fs.ErrNotExist)
	if err == nil && len(l.epochs.load()) == 0 && v.leo > v.start {
		missing, err = true, fmt.Errorf("%w: the file lists no leader epochs, but the log has records", ErrBadCheckpoint)
	}
	if err != nil {
		if !errors.Is(err, ErrBadCheckpoint) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrTooLarge) {
			return err
		}
		if v.leo == v.segments[0].base {
			return nil
		}
		// Don't warn about a missing file if the log was never synced, because the file wasn't durable then either.
		if !missing || l.durable.Load() > v.segments[0].base {
			l.logger.Warn("rebuilding the leader epoch checkpoint from the log", "partition", l.name, "cause", err)
		}
		l.epochs.set(nil)
		from = v.segments[0].base
	}
	l.epochs.truncateLoaded(v.leo)
	l.trimEpochs(v.start)
	from = op.epochsReplayOffset(from)
	if from >= 0 && l.epochs.stored != nil && !l.epochs.unsaved {
		// The previous process may not have synced the file.
		l.epochs.unsynced, l.epochs.idle = true, len(l.epochs.load()) == 0
	}
	if l.epochs.unsaved && !l.epochs.idle {
		// Save now. Otherwise, after another crash, the file's stale epochs would be attributed to newly appended batches.
		// On a full disk, that is left to the replay from the recovery point, which can't advance until they are saved.
		if err := ignoreOutOfSpace(l.epochs.save(l.fs)); err != nil {
			return err
		}
		l.dirUnsynced = true
	}
	if from < 0 {
		return nil
	}
	return v.walk(from, func(w *walker) error {
		h := &w.header
		// Correct the epochs wherever they disagree with the batch. The checkpoint file may list epochs whose records were
		// truncated, and epochs that never had any records.
		base := max(h.BaseOffset, v.start)
		disagree := l.epochs.epochAt(base) != h.LeaderEpoch || l.epochs.epochAt(h.LastOffset()) != h.LeaderEpoch
		// If all records are deleted, the last one's epoch still shows where this log stands among its replicas.
		counts := h.LastOffset() >= base || (h.NextOffset() == v.leo && h.LeaderEpoch > l.epochs.latest())
		if disagree && counts && h.LeaderEpoch >= 0 {
			l.epochs.assign(h.LeaderEpoch, base)
		}
		return nil
	})
}

// loadProducers loads the latest trusted snapshot and replays the batches after it. After a crash, snapshots above the
// recovery point aren't trusted. The exception is the snapshot at the first segment's base offset, which was synced
// before the earlier segments were deleted. Transaction indexes are rebuilt from the recovery point on.
func (op *opener) loadProducers() error {
	l, v, clean, now := op.log, op.view, op.clean, op.options.NowMillis
	trusted := v.leo
	if !clean {
		trusted = min(max(op.durableEnd, v.segments[0].base), v.leo)
	}
	if err := l.producers.dropSnapshotsAbove(l.fs, l.dir, trusted); err != nil {
		return err
	}
	l.loadSnapshot(v, v.leo, now)
	if checked := op.checkedSnapshotEnd(); checked < l.producers.end {
		l.loadSnapshot(v, checked, now)
	}
	rebuilt := false
	// Even after a clean shutdown, the log may have lost its end, and other batches will take those offsets.
	if l.hasAborted.Load() {
		err := v.trimTxnIndexes(trusted)
		if rebuilt = !clean && errors.Is(err, errTxnIndexCorrupt); rebuilt {
			err = l.rebuildTxnIndexes(err)
		} else if errors.Is(err, errTxnIndexCorrupt) {
			err = nil // the first read rebuilds the indexes
		}
		if err != nil {
			return err
		}
	}
	indexed, replayed, from := lastIndexedTxns{}, map[*segment][]AbortedTxn{}, l.producers.end
	outdated := false
	err := l.replayProducers(v, now, func(s *segment, t AbortedTxn) {
		replayed[s] = append(replayed[s], t)
		if rebuilt {
			return
		}
		trimmed := !clean && t.LastOffset >= trusted
		if trimmed || indexed.lacks(s, t) {
			outdated = outdated || t.LastOffset < trusted
			s.txns.tail = append(s.txns.tail, t)
			l.hasAborted.Store(true)
		}
	})
	// Without a snapshot, the replay doesn't know the transactions that began before the first segment.
	knowsOpenTxns := from == 0 || slices.Contains(l.producers.snapshots, from)
	if err == nil && !l.manifest.Disabled() && knowsOpenTxns {
		for _, s := range v.segments[v.floor(from):] {
			// Compaction leaves index entries whose batches are gone. Without a checksum, those can't be trusted either.
			unchecked := l.manifest.KnowsBounds() && s != v.active() && s.listing.Entry() == nil && l.hasAborted.Load()
			if len(replayed[s]) > 0 || unchecked {
				s.compareWithReplayed(from, replayed[s])
			}
		}
	}
	if err == nil && outdated {
		return op.syncRecoveredTxns()
	}
	for _, s := range v.segments[:len(v.segments)-1] {
		if err == nil {
			err = ignoreOutOfSpace(s.flushTxns())
		}
	}
	return err
}

// syncRecoveredTxns makes the entries durable that an outdated transaction index was missing. They lie below the
// recovery point, so no sync would write them before the next snapshot hides their markers from a replay.
func (op *opener) syncRecoveredTxns() error {
	l := op.log
	for _, s := range op.view.segments {
		if len(s.txns.tail) == 0 {
			continue
		}
		if err := s.flushTxns(); err != nil {
			return err
		}
		if err := syncFile(l.fs, s.path(suffixTxns)); err != nil {
			return err
		}
	}
	return l.fs.SyncDir(l.dir)
}

// checkedSnapshotEnd returns the highest offset from which a replay finds every aborted transaction that the manifest
// has no checksum for. The producer state is that of the latest snapshot.
func (op *opener) checkedSnapshotEnd() int64 {
	l, v := op.log, op.view
	if !l.manifest.KnowsBounds() {
		return v.leo
	}
	for _, s := range v.segments[:len(v.segments)-1] {
		if s.listing.Entry() == nil {
			return s.base
		}
	}
	if l.hasTransactions() {
		return max(v.active().base, l.manifest.Bound(manifest.TxnsCheckedBelow))
	}
	return v.leo
}
