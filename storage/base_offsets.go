package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A batch's checksum doesn't cover its base offset, so only its neighbours can reveal a corrupt one. A base offset that
// is too low overlaps the previous batch. One that is too high leaves a gap, as compaction does, but it also overlaps
// the following batch. In the functions below, after is the end offset of the previous batch.

// belongsInGap reports whether h, which overlaps a following batch that starts at offset following, would fit into the
// gap in front of it. If so, the base offset of h is the wrong one of the two.
func belongsInGap(h *batch.Header, after, following int64) bool {
	return h.BaseOffset > after && following < h.NextOffset() && following > after+int64(h.LastOffsetDelta)
}

// checkBaseOffset returns an error if the current batch's base offset is wrong. It reads the following header only if
// there is a gap.
func (w *walker) checkBaseOffset(after int64) error {
	h := &w.header
	if h.BaseOffset == after {
		return nil
	}
	if h.BaseOffset < after {
		return fmt.Errorf("%w: base offset %d is not above the previous batch's last offset %d", ErrInvalidBatch,
			h.BaseOffset, after-1)
	}
	if w.gapless {
		return fmt.Errorf("%w: base offset %d leaves a gap after offset %d", ErrInvalidBatch, h.BaseOffset, after-1)
	}
	if following, ok := w.peek(); ok && belongsInGap(h, after, following.BaseOffset) {
		return fmt.Errorf("%w: base offset %d is too high for the following batch at offset %d", ErrInvalidBatch,
			h.BaseOffset, following.BaseOffset)
	}
	return nil
}

// checkBaseOffsetAtStartup is like checkBaseOffset, but can also check the last batch of a log. The recovery point is
// the end of a batch, so a batch behind a gap is wrong if it would end there without the gap.
func (w *walker) checkBaseOffsetAtStartup(after, recoveryPoint int64) error {
	h := &w.header
	if h.BaseOffset > after && after+int64(h.LastOffsetDelta)+1 == recoveryPoint {
		return fmt.Errorf("%w: base offset %d is too high for the recovery point %d", ErrInvalidBatch, h.BaseOffset,
			recoveryPoint)
	}
	return w.checkBaseOffset(after)
}

// peek returns the header after the current batch, if there is a valid one.
func (w *walker) peek() (batch.Header, bool) {
	ahead := *w
	ok := ahead.next()
	w.bufPos, w.bufLen = ahead.bufPos, ahead.bufLen // the buffer is shared
	return ahead.header, ok
}

// overlapsFollowing reports whether the batch h at pos has offsets of the batch behind it.
func (w *fileWindow) overlapsFollowing(pos int64, h *batch.Header) bool {
	b := w.bytes(pos+int64(h.Size()), batch.HeaderSize)
	if b == nil {
		return false
	}
	following, err := batch.ParseHeader(b)
	return err == nil && following.Magic == batch.Magic && following.BaseOffset < h.NextOffset()
}

// checkFirstOffset returns an error if a replica's segment starts with a batch from below it. A read from there walks
// no headers, and its reader would skip that batch as one that it already has.
func (s *segment) checkFirstOffset(h *handle) error {
	if s.base == 0 || !s.log.replica {
		return nil
	}
	var b [8]byte
	if err := vfs.ReadFull(h.log, b[:], 0); err != nil {
		return err
	}
	if first := int64(binary.BigEndian.Uint64(b[:])); first < s.base {
		return fmt.Errorf("%w: base offset %d is below that of its segment", ErrInvalidBatch, first)
	}
	return nil
}
