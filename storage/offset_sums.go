package storage

import "fmt"

// In a segment with gaps, a corrupt base offset can move a batch into a gap, where no neighbour reveals it. A replica's
// manifest therefore has two sums for such a segment, which together identify the batch.

// offsetSums are sums over a segment's batches. They may wrap around. The zero value means that they are unknown.
type offsetSums struct {
	// plain is the sum of the base offsets plus one. In weighted, each term is multiplied by the batch's position.
	plain, weighted int64
}

func (o *offsetSums) add(base, pos int64) {
	o.plain += base + 1
	o.weighted += (base + 1) * pos
}

// shifted returns the position of the batch whose base offset explains the difference from the expected sums.
func (o offsetSums) shifted(expected offsetSums) (pos int64, ok bool) {
	shift, weighted := o.plain-expected.plain, o.weighted-expected.weighted
	if shift == 0 || weighted%shift != 0 {
		return 0, false
	}
	return weighted / shift, true
}

// addToSums adds an appended batch to the segment's sums, if it has all earlier ones. The caller holds Log.mu.
func (s *segment) addToSums(base, pos int64) {
	if pos == 0 || s.sums != (offsetSums{}) {
		s.sums.add(base, pos)
	}
}

// sumsForManifest returns the sums of a closed segment if it needs them.
func (s *segment) sumsForManifest() offsetSums {
	if m := &s.log.manifest; !m.replica || s.base >= m.bounds[gapsBelow].Load() {
		return offsetSums{}
	}
	return s.sums
}

// expectedSums returns the sums that the segment's file must have if it has the given size.
func (s *segment) expectedSums(size int64) (sums offsetSums, known bool) {
	e := s.entry.Load()
	if e == nil || e.bytes != size {
		return offsetSums{}, false
	}
	return e.sums, e.sums != offsetSums{}
}

// checkSums returns ErrInvalidBatch if a batch has moved. It reads all headers, once.
func (s *segment) checkSums(h *handle, size int64) error {
	expected, known := s.expectedSums(size)
	if !known || s.sumsChecked.Load() || s.badExtents() != nil {
		return nil
	}
	var found offsetSums
	w := s.newWalker(h, 0, size)
	defer w.close()
	for w.next() {
		found.add(w.header.BaseOffset, w.pos)
	}
	if w.err == nil && found != expected {
		return fmt.Errorf("%w: a base offset has changed", ErrInvalidBatch)
	}
	s.sumsChecked.Store(w.err == nil)
	return w.err
}

// findShifted returns the damaged place of a segment whose batches are valid, but have other sums than expected. That
// is the whole segment, unless one batch explains the difference.
func (sc *segmentScan) findShifted(expected offsetSums) badExtent {
	place := badExtent{OffsetRange: sc.offsets, end: sc.size, valid: true}
	shifted, ok := sc.sums.shifted(expected)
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
