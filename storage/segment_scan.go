package storage

import (
	"errors"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// scanBuffer is how many bytes a scan reads at a time.
	scanBuffer = 256 << 10
	// throttledReadBytes replaces it in the background, so that requests never wait long for the processor.
	throttledReadBytes = 64 << 10
	// maxBadExtents limits the damaged places of one segment. The last one grows to include all further damage.
	maxBadExtents = 1024
	// maxFailedReads limits the unreadable places that one scan tries, because a disk may take seconds for each. The rest
	// of the file then counts as unreadable.
	maxFailedReads = 1024
)

var scanBuffers = sync.Pool{New: func() any { return new([scanBuffer]byte) }}

// segmentScan verifies every batch of a .log file, and finds the valid batches behind invalid ones.
type segmentScan struct {
	// offsets are those that the scanned batches may have.
	offsets OffsetRange
	// from is the position at which the scan starts. size is where it ends, or 0 for the segment's size.
	from, size int64
	// missing are offsets that are already known to be damaged. Any other gap between valid batches is legitimate.
	missing OffsetSet
	// isRestored and isMissing, if set, are asked about those other gaps. The first makes a gap a hole, and the second a
	// difference.
	isRestored, isMissing func(gap OffsetRange) bool
	// shortened means that the file has lost bytes, so a gap after its last batch isn't legitimate either.
	shortened bool
	// epochs are the log's leader epochs, or nil if they aren't loaded yet.
	epochs *leaderEpochs
	// throttle is called before each read. It may be nil.
	throttle func(bytes int) error

	segment *segment
	file    fileWindow
	index   []offsetEntry // loaded at the first invalid batch
	found   []badExtent
	sums    manifest.OffsetSums // of the valid batches
	// displaced spans the offsets of the batches that are valid, but out of order.
	displaced OffsetRange
	// open is true while the last element of found has no end yet.
	open bool
}

// scannedBatch is the last batch that a scan has accepted.
type scannedBatch struct {
	batch.Header
	pos int64
	// after is the end offset of the batch before it.
	after int64
}

// scan returns the damaged places of the segment. Neither corrupt nor unreadable bytes are an error.
func (s *segment) scan(sc segmentScan) ([]badExtent, error) {
	h, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer h.unref()
	if sc.size == 0 {
		sc.size = s.size.Load()
	}
	actual, err := h.log.Size()
	if err != nil {
		return nil, err
	}
	sc.segment = s
	sc.shortened = sc.shortened || actual < sc.size
	sc.offsets.End = min(sc.offsets.End-s.base, MaxRelativeOffset+1) + s.base
	sc.file = fileWindow{file: h.log, size: min(actual, sc.size), throttle: sc.throttle}
	defer sc.file.close()
	explained := len(sc.missing) > 0
	err = sc.run()
	if err == nil && !sc.displaced.Empty() {
		// A repair drops those batches, so the gaps that they may belong in aren't compaction's.
		sc.missing = slices.Clone(sc.missing)
		sc.missing.Add(sc.displaced)
		sc.found, sc.index = nil, nil
		err = sc.run()
	}
	explained = explained || slices.ContainsFunc(sc.found, func(e badExtent) bool { return !e.Empty() })
	if err == nil && sc.shortened && !explained {
		// Whole batches were removed from the middle, so no gap in this segment can be trusted.
		sc.missing, sc.found, sc.index = OffsetSetOf(sc.offsets), nil, nil
		err = sc.run()
	}
	if expected, known := s.expectedSums(actual); err == nil && known && len(sc.found) == 0 && sc.sums != expected {
		sc.found, err = []badExtent{sc.findShifted(expected)}, sc.file.err
	}
	if err != nil {
		return nil, err
	}
	return sc.found, nil
}

func (sc *segmentScan) run() error {
	pos, next := sc.from, sc.offsets.Start
	var last scannedBatch
	sc.sums = manifest.OffsetSums{}
	for pos < sc.file.size {
		failedReads := sc.file.failedReads
		h, ok := sc.headerAt(pos)
		ok = ok && sc.file.validCRC(pos, &h)
		if ok && !sc.open && belongsInGap(&last.Header, last.after, h.BaseOffset) {
			next = last.after
			sc.begin(last.pos, next)
			// If the gap may be legitimate, either batch may be the wrong one.
			if ok = !sc.segment.mayHaveGaps(); !ok {
				sc.displaced = sc.displaced.span(OffsetRange{Start: next, End: last.NextOffset()})
			}
		}
		if ok && h.BaseOffset < next {
			sc.displaced = sc.displaced.span(OffsetRange{Start: h.BaseOffset, End: h.NextOffset()})
		}
		ok = ok && h.BaseOffset >= next && !sc.wrongEpoch(&h, pos, &last)
		if ok && IsPlaceholder(&h) { // it must give way to the batch that has its offset
			ok = !sc.isHole(OffsetRange{Start: next, End: h.NextOffset()})
		}
		if ok && !sc.open && h.BaseOffset > next && sc.segment.mustBeGapless() {
			sc.begin(pos, next)
			ok = sc.confirmsOffsets(&h, pos)
		}
		if sc.file.err != nil {
			return sc.file.err
		}
		if !ok {
			sc.begin(pos, next)
			if sc.file.failedReads > failedReads {
				sc.found[len(sc.found)-1].unreadable = true
			}
			pos = sc.resync(pos)
			continue
		}
		sc.finish(pos, OffsetRange{Start: next, End: h.BaseOffset})
		sc.sums.Add(h.BaseOffset, pos)
		last = scannedBatch{Header: h, pos: pos, after: next}
		pos, next = pos+int64(h.Size()), h.NextOffset()
	}

	lacksBytes := sc.file.size < sc.size
	lacksLastOffsets := sc.shortened && next < sc.offsets.End
	if lacksBytes || lacksLastOffsets {
		sc.begin(sc.file.size, next)
	}
	sc.finish(sc.size, OffsetRange{Start: next, End: sc.offsets.End})
	return sc.file.err
}

// begin starts a damaged place, or continues the previous one if no valid batch lies between them.
func (sc *segmentScan) begin(pos, offset int64) {
	n := len(sc.found)
	extendsLast := n > 0 && (sc.found[n-1].end >= pos || n >= maxBadExtents)
	if !sc.open && !extendsLast {
		sc.found = append(sc.found, badExtent{OffsetRange: OffsetRange{Start: offset}, pos: pos})
	}
	sc.found[len(sc.found)-1].differs = false
	sc.open = true
}

// finish is called at a valid batch and at the end of the file. gap has the offsets since the previous valid batch.
func (sc *segmentScan) finish(pos int64, gap OffsetRange) {
	if sc.isHole(gap) {
		sc.begin(pos, gap.Start)
	}
	if !sc.open && !gap.Empty() && sc.isMissing != nil && len(sc.found) < maxBadExtents && sc.isMissing(gap) {
		sc.found = append(sc.found, badExtent{OffsetRange: gap, pos: pos, end: pos, differs: true})
	}
	if sc.open {
		e := &sc.found[len(sc.found)-1]
		e.end, e.End = pos, gap.End
		sc.open = false
	}
}

// isHole reports whether records are known to be missing from a gap between valid batches.
func (sc *segmentScan) isHole(gap OffsetRange) bool {
	if sc.missing.Overlaps(gap) {
		return true
	}
	return !gap.Empty() && sc.isRestored != nil && sc.isRestored(gap)
}

// headerAt returns the header at pos, if it is that of a batch that this segment could hold.
func (sc *segmentScan) headerAt(pos int64) (batch.Header, bool) {
	h, ok := sc.file.headerAt(pos)
	return h, ok && h.BaseOffset >= sc.offsets.Start && h.LastOffset() < sc.offsets.End
}

// confirmsOffsets reports whether what follows a batch starts where the batch ends.
func (sc *segmentScan) confirmsOffsets(h *batch.Header, pos int64) bool {
	following, ok := sc.headerAt(pos + int64(h.Size()))
	if ok && following.BaseOffset == h.NextOffset() {
		return true
	}
	return h.NextOffset() == sc.offsets.End
}

// wrongEpoch reports whether a batch's leader epoch, which the checksum doesn't cover, is corrupt. Disagreeing with the
// leader epoch checkpoint isn't enough, because the checkpoint could be wrong: the neighbouring batches must confirm
// it.
func (sc *segmentScan) wrongEpoch(h *batch.Header, pos int64, last *scannedBatch) bool {
	if sc.epochs == nil {
		return false
	}
	expected := sc.epochs.epochAt(h.BaseOffset)
	if expected < 0 || h.LeaderEpoch == expected {
		return false
	}

	// If a neighbour disagrees with the checkpoint too, the checkpoint proves nothing.
	hasLast := last.Length > 0
	if hasLast && last.LeaderEpoch != sc.epochs.epochAt(last.BaseOffset) {
		return false
	}
	following, hasNext := sc.headerAt(pos + int64(h.Size()))
	if hasNext && following.LeaderEpoch != sc.epochs.epochAt(following.BaseOffset) {
		return false
	}

	impossible := h.LeaderEpoch < -1 || h.LeaderEpoch > sc.epochs.latest()
	neighboursAgree := hasLast && hasNext && last.LeaderEpoch == following.LeaderEpoch
	return impossible || neighboursAgree
}

// resync returns the position of the next batch after the invalid one at pos, or the file's size. It follows the
// batch's length or the offset index. It doesn't search for headers, because a record's value may contain a batch.
func (sc *segmentScan) resync(pos int64) int64 {
	if b := sc.file.bytes(pos, batch.HeaderSize); b != nil {
		if h, err := batch.ParseHeader(b); err == nil && h.Size() >= batch.HeaderSize {
			if _, ok := sc.headerAt(pos + int64(h.Size())); ok {
				return pos + int64(h.Size())
			}
		}
	}
	s := sc.segment
	if sc.index == nil {
		sc.index = []offsetEntry{}
		b, _ := readIndexFile(s.log.fs, s.path(suffixIndex), s.log.cfg.Load().SegmentIndexBytes) // it is only a hint
		for ; len(b) >= offsetEntrySize; b = b[offsetEntrySize:] {
			sc.index = append(sc.index, decodeOffsetEntry(b))
		}
		if x := s.index.Load(); x != nil {
			sc.index = append(sc.index, x.offTail...)
		}
	}
	for ; len(sc.index) > 0; sc.index = sc.index[1:] {
		if e := sc.index[0]; int64(e.pos) > pos {
			if h, ok := sc.headerAt(int64(e.pos)); ok && h.LastOffset() == s.base+int64(e.rel) {
				return int64(e.pos)
			}
		}
	}
	return sc.file.size
}

// fileWindow reads a .log file up to size through a buffer. After an error, all further reads fail. Unreadable bytes
// are only counted.
type fileWindow struct {
	file        vfs.File
	size        int64
	throttle    func(bytes int) error // may be nil
	err         error
	failedReads int
	// exactUntil is the end of the last read-ahead that was unreadable. Up to there, only the wanted bytes are read.
	exactUntil int64

	buf  *[scanBuffer]byte
	pos  int64 // position of data in the file
	data []byte
}

func (w *fileWindow) close() {
	if w.buf != nil {
		scanBuffers.Put(w.buf)
		w.buf, w.data = nil, nil
	}
}

// bytes returns the n bytes at pos, or nil if they can't be read. n is at most throttledReadBytes.
func (w *fileWindow) bytes(pos int64, n int) []byte {
	if w.err != nil || pos+int64(n) > w.size {
		return nil
	}
	buffered := pos >= w.pos && pos+int64(n) <= w.pos+int64(len(w.data))
	if !buffered && !w.readAhead(pos) && !w.fill(pos, int64(n)) {
		w.failedReads++
		return nil
	}
	return w.data[pos-w.pos:][:n]
}

// readAhead fills the whole buffer, unless there is a bad sector nearby.
func (w *fileWindow) readAhead(pos int64) bool {
	if pos < w.exactUntil {
		return false
	}
	n := min(scanBuffer, w.size-pos)
	if w.throttle != nil {
		n = min(n, throttledReadBytes)
	}
	if w.fill(pos, n) {
		return true
	}
	w.exactUntil = pos + n
	return false
}

// fill reads the n bytes at pos into the buffer, and reports whether it could.
func (w *fileWindow) fill(pos, n int64) bool {
	w.data = nil
	if w.err != nil || w.failedReads >= maxFailedReads {
		return false
	}
	if w.throttle != nil {
		if w.err = w.throttle(int(n)); w.err != nil {
			return false
		}
	}
	if w.buf == nil {
		w.buf = scanBuffers.Get().(*[scanBuffer]byte)
	}
	err := vfs.ReadFull(w.file, w.buf[:n], pos)
	if err == nil {
		w.pos, w.data = pos, w.buf[:n]
	} else if !vfs.Unreadable(err) {
		w.err = err
	}
	return err == nil
}

// headerAt returns the header at pos, if it is valid and its batch fits into the file.
func (w *fileWindow) headerAt(pos int64) (batch.Header, bool) {
	b := w.bytes(pos, batch.HeaderSize)
	if b == nil {
		return batch.Header{}, false
	}
	h, err := batch.ParseHeader(b)
	return h, err == nil && CheckStoredHeader(&h, w.size-pos, b) == nil
}

// validCRC reports whether the batch at pos could be read, and has the checksum that its header states.
func (w *fileWindow) validCRC(pos int64, h *batch.Header) bool {
	crc := uint32(0)
	for at, end := pos+attributesAt, pos+int64(h.Size()); at < end; {
		n := min(end-at, throttledReadBytes)
		if buffered := w.pos + int64(len(w.data)) - at; at >= w.pos && buffered > 0 {
			n = min(n, buffered)
		}
		b := w.bytes(at, int(n))
		if b == nil {
			return false
		}
		crc = crc32.Update(crc, castagnoli, b)
		at += n
	}
	return crc == h.CRC
}

// contradict reports whether a batch has another leader epoch than its offset should have. Verify tells which is wrong.
func (c *leaderEpochs) contradict(h *batch.Header) bool {
	expected := c.epochAt(h.BaseOffset)
	return expected >= 0 && h.LeaderEpoch != batch.NoLeaderEpoch && h.LeaderEpoch != expected
}

// validPrefix verifies the batches between two positions of a file of the given size. Each must end within offsets. It
// returns the position and the offset after the last batch of the valid prefix.
func (s *segment) validPrefix(f *handle, pos, limit, size int64, offsets OffsetRange) (end, next int64, err error) {
	w := fileWindow{file: f.log, size: min(limit+batch.HeaderSize, size)}
	defer w.close()
	gapless := s.mustBeGapless()
	for pos < limit {
		h, ok := w.headerAt(pos)
		if gapless && h.BaseOffset > max(next, offsets.Start, s.base) {
			break // a reader would skip the missing batches, and a follower would take the gap for compaction's
		}
		if !ok || h.LastOffset() < offsets.Start || h.LastOffset() >= offsets.End || !w.validCRC(pos, &h) ||
			h.BaseOffset < s.base || w.overlapsFollowing(pos, &h) || s.log.epochs.contradict(&h) {
			break
		}
		pos, next = pos+int64(h.Size()), h.NextOffset()
	}
	if errors.Is(w.err, vfs.ErrShortRead) {
		return pos, next, nil
	}
	return pos, next, w.err
}
