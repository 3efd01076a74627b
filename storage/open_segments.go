package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
)

// loadSegments fills the view with the segments, and compares them with the manifest.
func (op *opener) loadSegments() (err error) {
	l, v := op.log, op.view
	for _, base := range op.plan.segments {
		v.segments = append(v.segments, newSegment(l, base))
	}
	records, withTxns := op.plan.records, op.listing.offsets(roleTxnIndex)
	for i, s := range v.segments {
		file := op.listing.logFiles[s.base]
		s.size.Store(file.Size())
		// If the clock is behind, an early roll does no harm, but retention must not take the records for older ones.
		modified := file.ModTime().UnixMilli()
		s.createdMillis = min(op.options.NowMillis, modified)
		s.writtenMillis.Store(modified)
		if _, found := slices.BinarySearch(withTxns, s.base); !found {
			s.txns.known.Store(noTxns)
		}
		if op.mayHaveUnsyncedRoll(i, records) {
			if file, err = op.finishRoll(i, file); err != nil {
				return err
			}
		}
		if len(records) > 0 && records[0].Start == s.base {
			if err := op.compareWithManifest(i, records[0], file); err != nil {
				return err
			}
			records = records[1:]
		} else if l.replica && file.Size() > 0 {
			s.markUnrecognized()
		}
	}
	if len(v.segments) > 1 {
		l.manifest.SetPending(true)
	}
	return op.compareActiveTxns()
}

// compareWithManifest compares segment i with its entry when the log is opened. It reads the segment only if the size
// differs or damage is already known.
func (op *opener) compareWithManifest(i int, e manifest.Record, file fs.FileInfo) error {
	v := op.view
	s := v.segments[i]
	if file.Size() == 0 && v.endOf(i) <= op.plan.start.Offset {
		// The file stood in for one with a higher base offset, which is back. Their entries must not overlap.
		op.log.manifest.MarkChanged()
		return nil
	}

	var known OffsetSet
	for _, r := range e.Missing {
		known.Add(OffsetRange(r))
	}
	op.log.manifest.Attach(&s.listing, e.Entry)
	if !e.ExactTime && e.Describes(file) { // a compaction or a move may have written the file after the last append
		s.writtenMillis.Store(e.MaxTimestamp)
	}
	otherTxns, err := s.hasOtherClosedTxns(e.Txns)
	if err != nil {
		return err
	}
	if e.StaleState || otherTxns {
		s.markStaleState()
	}
	if len(known) > 0 || !e.Describes(file) {
		s.markSuspect()
	}
	if len(known) == 0 && file.Size() == e.Bytes {
		return nil
	}
	extents, err := s.scan(segmentScan{offsets: OffsetRange{Start: s.base, End: v.endOf(i)}, missing: known,
		shortened: file.Size() < e.Bytes})
	if err != nil {
		return err
	}
	m := op.log.manifest
	predatesCompaction := m.KnowsBounds() && file.Size() > e.Bytes && s.base < m.Bound(manifest.DeletionsRemovedBelow)
	if len(extents) == 0 && predatesCompaction {
		// A copy from before a compaction may have records whose tombstone or marker is gone.
		extents = []badExtent{{OffsetRange: OffsetRange{Start: s.base, End: v.endOf(i)}, end: file.Size(), valid: true}}
	}
	if len(extents) == 0 {
		// The file was replaced by an intact one, whose indexes may differ, and which may not be compacted.
		m.Lower(manifest.CleanedBelow, s.base)
		m.Unlist(&s.listing)
		s.markStaleState()
	}
	if len(known) > 0 && slices.Equal(extentOffsets(extents), known) { // an earlier process has reported it
		s.setDamage(extents)
	} else {
		s.reportDamage(extents)
	}
	return nil
}

// compareActiveTxns compares the stored checksum with its segment's index file, when the log is opened.
func (op *opener) compareActiveTxns() error {
	a := op.log.manifest.ActiveTxns()
	s := op.view.segments[op.view.floor(a.Base)]
	if s.base != a.Base || s.listing.Entry() != nil {
		return nil
	}
	changed, err := s.hasOtherTxns(a.TxnChecksum)
	if changed {
		s.markStaleState()
	}
	return err
}

// loadEnd determines the log end offset, by recovering the log unless it was closed cleanly.
func (op *opener) loadEnd() (err error) {
	l, v, o := op.log, op.view, op.options
	if o.CleanShutdown && !o.verifyAll {
		if err = op.findEnd(o.RecoveryPoint); err == nil {
			op.clean, op.durableEnd = true, v.leo
			l.savedStart.namesSynced(v.segments[0].base)
			if v.leo == 0 { // the directory of an empty log is never synced (see Log.sync)
				l.dirUnsynced, l.dirCreatedChange = true, l.dataDir.Load().changed()
			}
			return nil
		}
		l.logger.Warn("the end of the log is invalid despite a clean shutdown; recovering the log", "partition", l.name,
			"cause", err)
	}
	op.durableEnd = op.plan.recoveryPoint
	r := recovery{log: l, view: v, options: o, intactEnd: op.plan.intactEnd, indexed: op.listing.offsets(roleIndex)}
	if op.recoveredFrom, err = r.run(); err != nil || op.plan.start.Offset == 0 {
		return err
	}
	// The previous process may have deleted segments or replaced the manifest without syncing the directory. Readers are
	// about to see the resulting log start offset, so another crash must not undo that.
	if err := l.dataDir.Load().sync(l.dirCreatedChange); err != nil {
		return err
	}
	l.savedStart.namesSynced(v.segments[0].base)
	return l.fs.SyncDir(l.dir)
}

// findEnd determines the log end offset after a clean shutdown, by reading the batch headers after the last index
// entry.
func (op *opener) findEnd(recoveryPoint int64) error {
	v := op.view
	s := v.active()
	size := s.size.Load()
	v.leo = s.base
	if size == 0 {
		s.setEmpty()
		return nil
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.unref()
	defer s.closeIndexFiles()
	x, err := s.loadIndex(h)
	if err != nil {
		return err
	}
	var e offsetEntry
	if x.offsets > 0 {
		var ok bool
		if e, ok, err = s.floorOffset(h, x, func(offsetEntry) bool { return true }); err != nil || !ok {
			return errors.Join(errIndexCorrupt, err)
		}
	}
	largest := timeEntry{timestamp: noTimestamp, rel: -1}
	if n := s.maxTime.Load(); n != nil {
		largest = *n
	}
	w := s.newWalker(h, int64(e.pos), size)
	defer w.close()
	for first := x.offsets > 0; w.next(); first = false {
		if first && w.header.LastOffset() != s.base+int64(e.rel) {
			return errIndexCorrupt
		}
		if first {
			v.leo = w.header.BaseOffset
		}
		if err := w.checkBaseOffsetAtStartup(v.leo, recoveryPoint); err != nil {
			return err
		}
		if t := IndexedTime(&w.header); t > largest.timestamp {
			largest = timeEntry{timestamp: t, rel: int32(w.header.LastOffset() - s.base)}
		}
		v.leo = w.header.NextOffset()
		s.sinceIndex += int(w.size)
	}
	if w.err != nil {
		return w.err
	}
	if v.leo <= s.base {
		return fmt.Errorf("%w: segment %d ends at offset %d", ErrInvalidBatch, s.base, v.leo)
	}
	s.maxTime.Store(&largest)
	op.lastEpoch = w.header.LeaderEpoch
	return nil
}

// markLostEnd extends the log to the end that it must have, and reports the added offsets as damage.
func (op *opener) markLostEnd() {
	v, end := op.view, op.plan.requiredEnd
	v.active().reportMissingEnd(OffsetRange{Start: v.leo, End: end})
	v.active().markStaleState()
	v.leo, op.durableEnd, op.lostEnd = end, end, true
}

// publishView completes the view, and makes it the log's.
func (op *opener) publishView() {
	l, v := op.log, op.view
	if op.options.VerifyReads && !l.manifest.Disabled() {
		for _, s := range v.segments {
			s.markUnverified()
		}
	}
	v.start, v.size = op.plan.start.Offset, v.active().size.Load()
	l.segments.open(v)
}

// findGapsBehindUnlisted finds the segments that were lost together with the manifest. It may only be used for a log
// that has always had one, because Kafka's compaction leaves gaps between segments.
func (op *opener) findGapsBehindUnlisted() error {
	v := op.view
	for i := v.floor(v.start); i < len(v.segments)-1; i++ {
		s := v.segments[i]
		if s.listing.Entry() != nil || v.endOf(i)-s.base > MaxRelativeOffset {
			continue
		}
		complete, err := s.hasOffset(v.endOf(i) - 1)
		if err != nil && !isBadData(err) {
			return err
		}
		if complete {
			continue
		}
		extents, err := s.scan(segmentScan{offsets: OffsetRange{Start: s.base, End: v.endOf(i)}, missing: s.holeOffsets(),
			shortened: true})
		if err != nil {
			return err
		}
		if len(extents) > 0 {
			s.reportDamage(extents)
			s.markStaleState() // the transaction index of the missing batches is gone
		}
	}
	return nil
}

// hasOffset reports whether a batch of a closed segment ends at or after the given offset.
func (s *segment) hasOffset(offset int64) (bool, error) {
	h, err := s.acquire()
	if err != nil {
		return false, err
	}
	defer h.unref()
	size := s.size.Load()
	pos, err := s.position(h, size, offset)
	return err == nil && pos < size, err
}

// settleDamage closes a damaged active segment, because only a closed one can be repaired. Without damage, it rebuilds
// stale state.
func (op *opener) settleDamage() error {
	l, v, s := op.log, op.view, op.view.active()
	if op.lostEnd { // unless the segment is listed before its roll, a crash would turn the offsets into an ordinary gap
		e, err := s.newManifestEntry(v.leo)
		if err != nil {
			return err
		}
		l.manifest.Add(&s.listing, e)
		if err := l.manifest.Store(); err != nil {
			return err
		}
	}
	if s.badExtents() != nil {
		return l.roll(op.options.NowMillis, v.leo)
	}
	if l.integrity.NeedsRepair() && len(l.integrity.Damaged()) == 0 {
		return ignoreOutOfSpace(l.newStateRebuild(op.options.NowMillis).install()) // Repair tries again
	}
	return nil
}
