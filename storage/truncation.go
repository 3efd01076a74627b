package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// TruncateTo removes all records from offset on, including the whole batch that contains offset. If offset is at or
// beyond the log end offset, it only removes leader epochs without records. If no record at or after the log start
// offset would remain, the log is emptied and restarts at its log start offset, or at offset if that is lower. The high
// watermark is lowered to the new log end offset.
func (l *Log) TruncateTo(offset int64) error { return l.TruncateWithProgress(offset, nil) }

// TruncateWithProgress is like TruncateTo, and calls progress between its reads of batches, with the log's locks held.
// Without a recent producer snapshot, a truncation reads a whole segment, which takes long on a healthy disk.
func (l *Log) TruncateWithProgress(offset int64, progress func()) error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	l.truncationProgress = progress
	defer func() { l.truncationProgress = nil }()

	v := l.segments.current()
	if offset >= v.leo {
		l.removeIdleEpochs()
		return nil
	}
	if offset <= v.start {
		return l.restartKeepingState(max(offset, 0))
	}
	offset, err := v.truncationPoint(offset)
	if err != nil {
		return l.fail("truncating", err)
	}
	if offset <= v.start { // no readable record would remain, so empty the log
		return l.restartKeepingState(v.start)
	}
	release, err := l.reserveFrom(offset)
	if err != nil {
		return err
	}
	defer release()
	if err := l.lowerOffsets(offset); err != nil {
		return l.fail("truncating", err)
	}
	if err := l.truncate(v, offset); err != nil {
		// The truncation is partially applied, so the log must go offline even if the only problem was a full disk.
		return l.failStop("truncating", err)
	}
	l.needsTruncation = false
	// If there was an offset gap before the first removed batch, the log may now end below its log start offset.
	if l.segments.current().leo < v.start {
		return l.restartAndCheckpoint(l.startAfterTruncation(v.start))
	}
	return nil
}

// reportProgress reports a completed read, if it belongs to a truncation. The caller holds mu, or is opening the log.
func (l *Log) reportProgress() {
	if l.truncationProgress != nil {
		l.truncationProgress()
	}
}

// RemoveIdleEpochs removes leader epochs that have no records. Such an epoch remains when a leader becomes a follower
// without having appended anything.
func (l *Log) RemoveIdleEpochs() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removeIdleEpochs()
}

func (l *Log) removeIdleEpochs() { l.epochs.truncateIdle(l.segments.current().leo) }

// truncationPoint is batchBase for a truncation. It records the corruption that would keep the truncation from finding
// that offset, or the end of the batch before it.
func (v *view) truncationPoint(offset int64) (int64, error) {
	find := func(offset int64) (int64, error) {
		base, err := v.batchBase(offset)
		if !v.active().isDamage(err) {
			return base, err
		}
		i := v.floor(offset)
		if err := v.segments[i].findCorruption(v.endOf(i)); err != nil {
			return 0, err
		}
		return v.batchBase(offset)
	}
	base, err := find(offset)
	if err == nil && base > v.start {
		_, err = find(base - 1)
	}
	return base, err
}

// findCorruption scans a segment that ends at offset end, and records its damage.
func (s *segment) findCorruption(end int64) error {
	extents, err := s.scan(segmentScan{offsets: OffsetRange{Start: s.base, End: end}, missing: s.holeOffsets(),
		throttle: func(int) error {
			s.log.reportProgress()
			return nil
		}})
	s.reportDamage(extents)
	return err
}

// findCorruptionInSuspects records the damage of the segments from the first suspect one on.
func findCorruptionInSuspects(v *view) error {
	first := slices.IndexFunc(v.segments, func(s *segment) bool { return s.integrity().suspect })
	for i := max(first, 0); i < len(v.segments); i++ {
		if err := v.segments[i].findCorruption(v.endOf(i)); err != nil {
			return err
		}
	}
	return nil
}

// reusableIndex returns the index entries that a truncation keeps unchanged, and the position of the first batch that
// they don't cover. The segment has the given size, and is truncated at offset, which is at position pos.
func (s *segment) reusableIndex(h *handle, size, offset, pos int64) (b indexBuilder, from int64) {
	b = s.newIndexBuilder()
	if known := s.integrity(); known.damage != nil || known.suspect || known.timesUnverified {
		return b, 0
	}
	// The entries are checked against the whole file, but the indexed batch must lie in the part that remains.
	indexes := func() ([]offsetEntry, []timeEntry, error) { return s.currentIndexes(h, size) }
	from, _ = s.trustedStart(h, pos, offset, indexes, &b)
	return b, from
}

// indexFrom adds the batches of a truncated segment from a position on to b, and returns the offset after them.
func (s *segment) indexFrom(h *handle, from int64, b *indexBuilder) (end int64, err error) {
	w := s.newWalker(h, from, s.size.Load())
	defer w.close()
	end = s.base
	for w.next() {
		s.log.reportProgress()
		b.addCurrent(&w)
		end = w.header.NextOffset()
	}
	return end, w.err
}

// batchBase returns the base offset of the batch that contains offset, or offset if none does.
func (v *view) batchBase(offset int64) (int64, error) {
	i := v.floor(offset)
	s, size := v.segments[i], v.sizeOf(i)
	if size == 0 {
		return offset, nil
	}
	h, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer h.unref()
	pos, err := s.position(h, size, offset)
	if err != nil {
		return 0, err
	}
	w := s.newWalker(h, pos, size)
	defer w.close()
	if w.next() {
		return min(offset, w.header.BaseOffset), nil
	}
	return offset, w.err
}

// lowerOffsets lowers the high watermark, the recovery point and the first dirty offset to the new log end offset.
func (l *Log) lowerOffsets(end int64) error {
	if err := l.lowerHighWatermark(end); err != nil {
		return fmt.Errorf("writing the high watermark: %w", err)
	}
	if err := l.lowerRecoveryPoint(end); err != nil {
		return fmt.Errorf("writing the recovery point: %w", err)
	}
	l.manifest.TruncateBounds(end)
	if err := l.lowerFirstDirty(end); err != nil {
		return fmt.Errorf("writing the cleaner checkpoint: %w", err)
	}
	return nil
}

// lowerRecoveryPoint lowers the recovery point, durably, before records above offset are replaced. Otherwise recovery
// after a crash would trust the new records without checking them.
func (l *Log) lowerRecoveryPoint(offset int64) error {
	if l.durable.Load() <= offset {
		return nil
	}
	l.durable.Store(offset)
	return l.checkpointer.LowerRecoveryPoint(offset)
}

// lowerHighWatermark durably lowers the high watermark. Otherwise uncommitted records could be treated as committed
// after a restart.
func (l *Log) lowerHighWatermark(offset int64) error {
	l.highWatermark.Store(min(l.highWatermark.Load(), offset))
	return l.checkpointer.LowerHighWatermark(offset)
}

// lowerFirstDirty durably lowers the first dirty offset, because the records that will be appended from offset on
// haven't been compacted.
func (l *Log) lowerFirstDirty(offset int64) error {
	if l.firstDirty.Load() <= offset {
		return nil
	}
	l.firstDirty.Store(offset)
	l.manifest.Lower(manifest.CleanedBelow, offset)
	return l.checkpointer.SaveFirstDirty()
}

// removeSegments removes a log's last segments from newest to oldest, so that a crash leaves no gap.
func removeSegments(segments []*segment) error {
	for i := len(segments) - 1; i >= 0; i-- {
		if err := segments[i].removeFiles(); err != nil {
			return err
		}
	}
	return nil
}

// syncRemovals makes the removal of segments and snapshots durable, so that they can't reappear in a crash after new
// records have been appended.
func (l *Log) syncRemovals() error {
	if err := l.fs.SyncDir(path.Dir(l.dir)); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// removeAfter removes all segments except the first, and the snapshots above offset.
func (l *Log) removeAfter(segments []*segment, offset int64) error {
	if err := l.withdraw(segments, l.manifest.Start()); err != nil {
		return err
	}
	if err := removeSegments(segments[1:]); err != nil {
		return err
	}
	if err := l.producers.dropSnapshotsAbove(l.fs, l.dir, offset); err != nil {
		return err
	}
	return l.syncRemovals()
}

// truncate removes all records from offset on, and aborts a running compaction. offset must be the base offset of a
// batch, and that batch must not be the first of the log. The caller holds mu.
func (l *Log) truncate(v *view, offset int64) error {
	held.Check(&l.mu)
	l.segments.beginRewrite()
	defer l.segments.endRewrite()
	i := v.floor(offset)
	if v.segments[i].base == offset {
		i-- // segment i is removed entirely, so the previous one becomes the active segment
	}
	old := v.segments[i]
	h, err := old.acquire()
	if err != nil {
		return err
	}
	defer h.unref()
	size := v.sizeOf(i)
	pos, err := old.position(h, size, offset)
	if err != nil {
		return err
	}
	damage, pos := damageBelow(old.badExtents(), offset, pos)
	// Readers may still be using the old segment struct, whose cached file positions (hints) may lie in the truncated
	// part. Create a new struct for the same files.
	s := newSegment(l, old.base)
	s.inheritTimes(old)
	s.size.Store(pos)
	s.inheritIntegrity(old)
	s.setDamage(damage)
	s.durability.inherit(&old.durability, pos)
	s.durability.syncAgainMillis.Store(v.active().durability.syncAgainMillis.Load())

	b, from := old.reusableIndex(h, size, offset, pos)
	leo, err := s.indexFrom(h, from, &b)
	foundDamage := s.isDamage(err)
	if err != nil && !foundDamage {
		return err
	}
	if isIntact := !foundDamage && len(damage) == 0; isIntact && leo < offset {
		// An offset gap precedes the truncated batch. After a crash, a higher recovery point would make it look like damage.
		if err := l.lowerOffsets(leo); err != nil {
			return err
		}
	}
	if err := l.removeAfter(v.segments[i:], offset); err != nil {
		return err
	}
	if err := old.truncateLogFile(h, pos); err != nil {
		return err
	}

	if foundDamage { // the scan compares the segment with its file's size, so it follows the truncation
		if err := s.findCorruption(offset); err != nil {
			return err
		}
		damage = s.badExtents()
		b = s.newIndexBuilder()
		if leo, err = s.indexFrom(h, 0, &b); err != nil {
			return err
		}
	}
	if len(damage) > 0 {
		leo = max(leo, damage[len(damage)-1].End)
	}
	x := b.index()
	err = s.replaceIndexes(x)
	if vfs.InUse(err) { // on Windows, only NTFS can replace a file that is open
		old.closeIndexFiles()
		err = s.replaceIndexes(x)
	}
	if err != nil {
		return err
	}
	s.setMaxTime(b.maxTime)
	s.sinceIndex = b.sinceIndex
	s.txns.inherit(&old.txns)
	old.deleted.Store(true)
	old.release()
	if leo < offset { // in a damaged segment, an offset gap before the truncated batch is only known now
		if err := l.lowerOffsets(leo); err != nil {
			return err
		}
	}

	l.segments.truncate(i, s, leo)
	next := l.segments.current()
	// Notify a running move to another directory only after the new view is published. Otherwise the Copy could read the
	// truncated records from the old view again.
	l.copy.Load().truncatedTo(offset)
	l.dirUnsynced = true
	l.epochs.truncateEnd(leo)
	if err := ignoreOutOfSpace(l.epochs.save(l.fs)); err != nil {
		return err
	}
	err = l.truncateProducers(next, l.nowMillis)
	if s.isDamage(err) {
		if err = findCorruptionInSuspects(next); err == nil {
			err = l.truncateProducers(next, l.nowMillis)
		}
	}
	if err != nil || s.badExtents() == nil {
		return err
	}
	l.needsTruncation = false
	return l.roll(l.nowMillis, leo) // only a closed segment can be repaired
}

// damageBelow returns the damage that remains if a segment is truncated at offset, and the segment's new size. pos is
// the position of the first valid batch at or after offset.
func damageBelow(extents []badExtent, offset, pos int64) (kept []badExtent, size int64) {
	for _, e := range extents {
		if e.End >= offset {
			pos = min(pos, e.pos)
			e.End, e.end = offset, e.pos
		}
		if e.Start < offset {
			kept = append(kept, e)
		}
	}
	return kept, pos
}

// truncateProducers restores the producer state and the transaction index as of the log's new end.
func (l *Log) truncateProducers(v *view, now int64) error {
	s := v.active()
	s.txns.tail = slices.DeleteFunc(slices.Clone(s.txns.tail), func(t AbortedTxn) bool { return t.LastOffset >= v.leo })
	if err := ignoreOutOfSpace(s.flushTxns()); err != nil {
		return err
	}
	if err := v.trimTxnIndexes(v.leo); err != nil {
		if !errors.Is(err, errTxnIndexCorrupt) {
			return err
		}
		if err := l.rebuildTxnIndexes(err); err != nil {
			return err
		}
	}
	// Readers keep the old last stable offset until the new one is known. Otherwise consumers that fetch from this
	// follower could read records of open transactions. After an error the log is offline, and the rebuilding flag stays
	// set.
	l.producers.rebuilding = true
	l.loadSnapshot(v, v.leo, now)
	if err := l.replayProducers(v, now, func(*segment, AbortedTxn) {}); err != nil {
		return err
	}
	l.producers.rebuilding = false
	l.producers.replicatedTo(l.highWatermark.Load())
	return nil
}

// startAfterTruncation returns the start of a log that a truncation has emptied, and that restarts at offset.
func (l *Log) startAfterTruncation(offset int64) manifest.Start {
	return manifest.Start{Offset: offset, Unverified: !l.StartVerified() || offset != l.manifest.Start().Offset}
}

// Reset removes all records and restarts the log at offset, like Kafka's truncateFullyAndStartAt. The high watermark is
// set to offset.
func (l *Log) Reset(offset int64) error { return l.reset(manifest.Start{Offset: offset}) }

// ResetAsFollower is Reset for a follower, which calls it with the leader's log start offset or log end offset. The
// leader may have records below that offset, so the start is unverified.
func (l *Log) ResetAsFollower(offset int64) error {
	return l.reset(manifest.Start{Offset: offset, Unverified: true})
}

func (l *Log) reset(start manifest.Start) error {
	if offset := start.Offset; offset < 0 {
		return fmt.Errorf("%w: can't reset %s to the negative offset %d", ErrOffsetOutOfRange, l.name, offset)
	}
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	return l.restartAndCheckpoint(start)
}

func (l *Log) restartAndCheckpoint(start manifest.Start) error {
	offset := start.Offset
	release, err := l.reserveFrom(0)
	if err != nil {
		return err
	}
	defer release()
	if err := l.lowerHighWatermark(offset); err != nil {
		return l.fail("writing the high watermark", err)
	}
	defer l.savedStart.settled()
	if err := l.saveResetOffset(offset); err != nil {
		return l.fail("writing the log start offset", err)
	}
	if err := l.lowerRecoveryPoint(min(offset, l.segments.current().segments[0].base)); err != nil {
		return l.fail("writing the recovery point", err)
	}
	if err := l.lowerFirstDirty(0); err != nil {
		return l.fail("writing the cleaner checkpoint", err)
	}
	if err := l.restartAt(start, l.nowMillis); err != nil {
		// The reset is partially applied, so the log must go offline even if the only problem was a full disk.
		return l.failStop("resetting the log", err)
	}
	l.highWatermark.Store(offset)
	l.needsTruncation = false
	return nil
}

// restartAt removes all segments, creates a new one at start, and aborts a running compaction. The caller holds mu.
func (l *Log) restartAt(start manifest.Start, now int64) error {
	held.Check(&l.mu)
	offset := start.Offset
	if err := l.createDir(); err != nil {
		return err
	}
	l.segments.beginRewrite()
	defer l.segments.endRewrite()
	if err := l.withdraw(l.segments.current().segments, start); err != nil {
		return err
	}
	if err := removeSegments(l.segments.current().segments); err != nil {
		return err
	}
	if err := l.producers.dropSnapshotsAbove(l.fs, l.dir, -1); err != nil {
		return err
	}
	if err := l.syncRemovals(); err != nil {
		return err
	}
	s, err := l.createSegment(offset, now)
	if err != nil {
		return err
	}
	l.savedStart.namesUnknown()
	l.segments.restart(s)
	l.copy.Load().truncatedTo(0) // as in truncate, this must follow the publication of the new view
	l.producers.reset(offset)
	l.durable.Store(min(l.durable.Load(), offset))
	l.hasAborted.Store(false)
	l.copiedReach.Store(0)
	l.manifest.Lower(manifest.GapsBelow, 0)
	l.manifest.TruncateBounds(0)
	l.epochs.set(nil)
	return ignoreOutOfSpace(l.epochs.save(l.fs))
}
