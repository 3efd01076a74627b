package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// VerifyRequest has the parameters of Verify.
type VerifyRequest struct {
	NowMillis int64
	// VerifiedBeforeMillis selects the segments that this process hasn't verified or created since that time.
	// ReadVerifiedBeforeMillis does the same, but only for segments that have been read since their verification. If both
	// are 0, the suspect segments are selected.
	VerifiedBeforeMillis, ReadVerifiedBeforeMillis int64
	// Within, unless empty, limits the selection to the segments that have some of these offsets.
	Within OffsetRange
	// IsRestored, if set, is asked about the recorded losses at which the log has a gap that isn't damage. It returns true
	// if another copy has records there. The gap then becomes a hole, which Repair fills.
	IsRestored func(lost OffsetRange) bool
	// IsMissing, if set, is asked about a gap at the end of a segment that compaction doesn't explain. A file leaves one
	// that was lost before there was a manifest. It returns true if another copy has records there. Repair then fetches
	// them, and consumers skip the gap meanwhile.
	IsMissing func(gap OffsetRange) bool
	// Throttle, if set, is called before each read. It may block, and an error from it ends the call.
	Throttle func(bytes int) error
}

func (r *VerifyRequest) onlySuspects() bool {
	return r.VerifiedBeforeMillis == 0 && r.ReadVerifiedBeforeMillis == 0
}

func (r *VerifyRequest) selects(s *segment) bool {
	if r.onlySuspects() {
		return s.integrity().suspect
	}
	state := s.integrity()
	readAndDue := state.wasRead && state.verifiedMillis < r.ReadVerifiedBeforeMillis
	return state.verifiedMillis < r.VerifiedBeforeMillis || readAndDue
}

// CheckFiles marks the segments as suspect whose files another program has removed or changed. It reads no file.
func (l *Log) CheckFiles() {
	if !l.HasDir() || l.shutDown.Load() || l.Err() != nil {
		return
	}
	v := l.segments.current()
	for i := v.floor(v.start); i < len(v.segments); i++ {
		s := v.segments[i]
		if v.sizeOf(i) == 0 || s.badExtents() != nil {
			continue
		}
		file, err := s.stat(suffixLog)
		entry := s.listing.Entry()
		shortened := err == nil && file.Size() < v.sizeOf(i)
		changed := err == nil && entry != nil && !entry.Describes(file)
		if errors.Is(err, fs.ErrNotExist) || shortened || changed {
			s.markSuspect()
		}
	}
}

// Verify checks the checksums, offsets and leader epochs of the batches in the selected segments, and adds what it
// finds to Damaged. If the active segment is damaged, it is rolled, because only a closed segment can be repaired.
// Verify holds no lock while it reads. It continues after a segment that it can't check, and returns the first error.
func (l *Log) Verify(r VerifyRequest) error {
	if l.manifest.Disabled() || !l.HasDir() {
		return nil
	}
	if r.onlySuspects() {
		l.integrity.hasSuspects.Store(false)
	}
	if r.VerifiedBeforeMillis != 0 { // the other requests come every few seconds
		if err := l.restoreTopicID(); err != nil {
			return err
		}
	}
	v := l.segments.current()
	last := v.active().base // segments that are created from here on are new enough
	if !r.Within.Empty() {
		last = v.segments[v.floor(max(r.Within.End-1, v.start))].base
	}
	var failure error
	for offset := max(v.start, r.Within.Start); ; {
		check := verification{log: l, request: &r, generation: l.segments.generation()}
		v = l.segments.current()
		i := v.floor(max(offset, v.start))
		check.segment = v.segments[i]
		var err error
		if r.selects(check.segment) {
			err = check.run(v, i)
		}
		switch {
		case l.shutDown.Load():
			return ErrClosed
		case err != nil && l.Err() == nil && check.segmentChanged():
			continue // verify the segment that holds these offsets now
		case err != nil:
			if r.onlySuspects() {
				l.integrity.hasSuspects.Store(true)
			}
			failure = cmp.Or(failure, err)
		}
		if check.throttleErr != nil {
			return check.throttleErr
		}
		if i == len(v.segments)-1 || v.segments[i].base >= last {
			return failure
		}
		offset = v.endOf(i)
	}
}

// verification is the check of one segment.
type verification struct {
	log     *Log
	request *VerifyRequest
	segment *segment
	// generation is that of the log from before the segment was selected.
	generation generation
	// throttleErr is the error of VerifyRequest.Throttle.
	throttleErr error
	// foundRestored is true if a gap has become a hole. The producer state was derived without its batches.
	foundRestored bool
}

// isRestored reports whether another copy has records that were lost in a gap of the segment.
func (c *verification) isRestored(gap OffsetRange) bool {
	for _, lost := range c.log.integrity.Lost().Within(gap) {
		if c.request.IsRestored(lost) {
			c.foundRestored = true
			return true
		}
	}
	return false
}

// segmentChanged reports whether the segment has left the log, or the log was truncated. It waits for a running change.
func (c *verification) segmentChanged() bool {
	l := c.log
	l.startMu.Lock()
	defer l.startMu.Unlock()
	return c.segment.deleted.Load() || l.segments.changedSince(c.generation)
}

// run verifies the segment, which is segment i of v.
func (c *verification) run(v *view, i int) error {
	l, s, r := c.log, c.segment, c.request
	size := v.sizeOf(i)
	if size == 0 && i == len(v.segments)-1 {
		s.clearSuspect()
		return nil
	}
	s.beginVerification()
	file, err := s.stat(suffixLog)
	replaced := err == nil && s == v.active() && s.fileWasReplaced()
	if errors.Is(err, fs.ErrNotExist) || replaced {
		file, err = c.recreateFile()
	}
	if err != nil {
		return err
	}
	if entry := s.listing.Entry(); entry != nil && !entry.Describes(file) && !c.segmentChanged() {
		s.release() // the name may refer to another file now
	}
	scan := segmentScan{offsets: OffsetRange{Start: s.base, End: v.endOf(i)}, size: size, missing: s.holeOffsets(),
		epochs: &l.epochs, throttle: func(bytes int) error {
			if l.shutDown.Load() {
				return ErrClosed
			}
			if r.Throttle != nil {
				c.throttleErr = r.Throttle(bytes)
			}
			return c.throttleErr
		}}
	if r.IsMissing != nil && l.compactedBelow() <= s.base {
		scan.isMissing = func(gap OffsetRange) bool { return gap.End == v.endOf(i) && r.IsMissing(gap) }
	}
	if r.IsRestored != nil && len(l.integrity.Lost()) > 0 {
		scan.isRestored = c.isRestored
	}
	extents, err := s.scan(scan)
	if c.throttleErr != nil {
		return c.throttleErr
	}
	if err != nil {
		return s.readError(err)
	}
	if err := c.record(extents, file); err != nil {
		return err
	}
	s.markVerified(r.NowMillis)
	return nil
}

// fileWasReplaced reports whether the active segment's name refers to a file that lacks the end of the open one. Reads
// and appends would go on working, and the records would be gone after a restart.
func (s *segment) fileWasReplaced() bool {
	h := s.handle.Load()
	if s != s.log.segments.current().active() || h == nil || !h.ref() {
		return false
	}
	defer h.unref()
	named, err := s.openFile(suffixLog, os.O_RDONLY)
	if err != nil {
		return false
	}
	defer func() { _ = named.Close() }()
	size := s.size.Load()
	from := max(size-walkBuffer, 0)
	own := make([]byte, size-from)
	if vfs.ReadFull(h.log, own, from) != nil {
		return false // the scan reports it
	}
	other := make([]byte, len(own))
	if err := vfs.ReadFull(named, other, from); err != nil {
		return errors.Is(err, vfs.ErrShortRead)
	}
	return !bytes.Equal(own, other)
}

// recreateFile replaces a .log file that was removed or replaced while the log was open. If the file is still open, its
// bytes are copied. Otherwise the new file is empty.
func (c *verification) recreateFile() (fs.FileInfo, error) {
	l, s := c.log, c.segment
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.unchanged(s, c.generation); err != nil {
		return nil, err
	}
	name := s.path(suffixLog)
	if info, err := l.fs.Stat(name); !errors.Is(err, fs.ErrNotExist) && !s.fileWasReplaced() {
		return info, err // a compaction was swapping the file in
	}
	var err error
	if h := s.handle.Load(); h != nil && h.ref() {
		l.logger.Warn("a segment's file was removed or replaced; restoring it from the open file", "partition", l.name,
			"segment", s.base)
		err = s.replaceLogFile(h, s.size.Load())
		h.unref()
	} else {
		err = l.createEmptyFile(name)
	}
	if err != nil {
		return nil, l.fail("re-creating a segment's file", err)
	}
	return l.fs.Stat(name)
}

// unchanged returns an error unless the log is writable, and s is still part of it. The caller holds startMu and mu.
func (l *Log) unchanged(s *segment, since generation) error {
	if err := l.writable(); err != nil {
		return err
	}
	if s.deleted.Load() || l.segments.changedSince(since) {
		return errSegmentsGone
	}
	return nil
}

// record stores the result of the scan. file describes the .log file.
func (c *verification) record(extents []badExtent, file fs.FileInfo) error {
	s := c.segment
	entry := s.listing.Entry()
	if entry != nil && len(extents) == 0 && !entry.Describes(file) {
		s.amendEntry(func(e *manifest.Entry) { e.ModifiedNanos = file.ModTime().UnixNano() })
	}
	lostTxns := false
	if entry != nil && !s.integrity().staleState {
		lostTxns, _ = s.hasOtherClosedTxns(entry.Txns) // readers report an index that can't be read
	}
	newDamage := len(extents) > 0 && !slices.Equal(extents, s.badExtents())
	readableAgain := len(extents) == 0 && onlyUnreadable(s.badExtents())
	if !lostTxns && !newDamage && !readableAgain {
		return nil
	}
	return c.log.changeClosed(s, c.request.NowMillis, c.generation, func() {
		if readableAgain {
			s.clearDamage()
		}
		s.reportDamage(extents)
		replayedOverHole := s.integrity().replayed && len(s.holes()) > 0
		if lostTxns || replayedOverHole || c.foundRestored {
			s.markStaleState()
		}
	})
}

// changeClosed rolls s if it is active, calls change while it holds the log's locks, and makes the result durable.
func (l *Log) changeClosed(s *segment, now int64, since generation, change func()) error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	return l.changeClosedLocked(s, now, since, change)
}

// changeClosedLocked is changeClosed for a caller that holds startMu and syncMu.
func (l *Log) changeClosedLocked(s *segment, now int64, since generation, change func()) error {
	l.mu.Lock()
	err := l.unchanged(s, since)
	if v := l.segments.current(); err == nil && s == v.active() {
		err = l.roll(now, v.leo)
	}
	if err == nil {
		change()
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.sync(closedSegments)
}

// VerifyRead checks the checksums of the batches that a Read at offset has returned. If one is wrong, it marks the
// segment as suspect and returns ErrDamaged.
func (l *Log) VerifyRead(offset int64, records Records) error {
	b, err := records.Copy()
	if err == nil {
		err = verifyBatchesAt(offset, b)
	}
	if err == nil {
		return nil
	}
	v := l.segments.current()
	v.segments[v.floor(max(offset, v.start, records.Next-1))].markSuspect()
	return fmt.Errorf("%w: %s at offset %d: %w", ErrDamaged, l.name, offset, err)
}

// verifyBatchesAt checks the result of a read at offset.
func verifyBatchesAt(offset int64, b []byte) error {
	batches, err := splitVerified(b)
	if err == nil && len(batches) > 0 && batches[0].LastOffset() < offset {
		return fmt.Errorf("%w: base offset %d is too low", ErrInvalidBatch, batches[0].BaseOffset)
	}
	return err
}
