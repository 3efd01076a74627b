package storage

import (
	"fmt"

	"github.com/kbroker/kbroker/storage/manifest"
)

// In a segment with gaps, a corrupt base offset can move a batch into a gap, where no neighbour reveals it. A replica's
// manifest therefore has two sums for such a segment, which together identify the batch.

// addToSums adds an appended batch to the segment's sums, if it has all earlier ones. The caller holds Log.mu.
func (s *segment) addToSums(base, pos int64) {
	if pos == 0 || s.sums != (manifest.OffsetSums{}) {
		s.sums.Add(base, pos)
	}
}

// sumsForManifest returns the sums of a closed segment if it needs them.
func (s *segment) sumsForManifest() manifest.OffsetSums {
	if !s.log.replica || !s.mayHaveGaps() {
		return manifest.OffsetSums{}
	}
	return s.sums
}

// expectedSums returns the sums that the segment's file must have if it has the given size.
func (s *segment) expectedSums(size int64) (sums manifest.OffsetSums, known bool) {
	e := s.listing.Entry()
	if e == nil || e.Bytes != size {
		return manifest.OffsetSums{}, false
	}
	return e.Sums, e.Sums != manifest.OffsetSums{}
}

// checkSums returns ErrInvalidBatch if a batch has moved. It reads all headers, once.
func (s *segment) checkSums(h *handle, size int64) error {
	expected, known := s.expectedSums(size)
	if !known || s.integrity().sumsChecked || s.badExtents() != nil {
		return nil
	}
	var found manifest.OffsetSums
	w := s.newWalker(h, 0, size)
	defer w.close()
	for w.next() {
		found.Add(w.header.BaseOffset, w.pos)
	}
	if w.err == nil && found != expected {
		return fmt.Errorf("%w: a base offset has changed", ErrInvalidBatch)
	}
	if w.err == nil {
		s.markSumsChecked()
	}
	return w.err
}

// findShifted returns the damaged place of a segment whose batches are valid, but have other sums than expected. That
// is the whole segment, unless one batch explains the difference.
func (sc *segmentScan) findShifted(expected manifest.OffsetSums) badExtent {
	place := badExtent{OffsetRange: sc.offsets, end: sc.size, valid: true}
	shifted, ok := sc.sums.Shifted(expected)
	for pos, next := int64(0), sc.offsets.Start; ok && pos <= shifted; {
		h, valid := sc.headerAt(pos)
		if !valid {
			break
		}
		end := pos + int64(h.Size())
		if pos == shifted {
			place.Start, place.pos, place.end = next, pos, end
			if following, valid := sc.headerAt(end); valid {
				place.End = following.BaseOffset
			}
		}
		pos, next = end, h.NextOffset()
	}
	return place
}
