package storage

import (
	"errors"
	"slices"
)

// Loss is a range of offsets whose records no copy of the log has. The cluster's metadata records it.
//
// Consumers and followers skip damage that is lost. It remains damage, so it is still repaired if a copy appears, and
// Log.Read, which backups and repairs use, still fails there. A loss has no effect on records that the log has.
type Loss struct {
	OffsetRange
	// Acknowledged is true once an operator has given the records up.
	Acknowledged bool `json:"acknowledged,omitempty"`
	// Batches are those whose retries must fail, sorted by offset. They are new in format version 13.
	Batches []LostBatch `json:"batches,omitempty"`
}

type recordedLosses struct {
	list []Loss
	// offsets is the union of the list's ranges.
	offsets OffsetSet
	// batches are those of the whole list.
	batches []LostBatch
}

// SetLosses replaces the losses with those that the metadata records.
func (in *Integrity) SetLosses(losses []Loss) {
	if len(losses) == 0 {
		in.losses.Store(nil)
		return
	}
	r := &recordedLosses{list: losses}
	for _, loss := range losses {
		r.offsets.Add(loss.OffsetRange)
		r.batches = append(r.batches, loss.Batches...)
	}
	in.losses.Store(r)
}

// Losses returns the losses that were last set. The caller must not modify them.
func (in *Integrity) Losses() []Loss {
	if r := in.losses.Load(); r != nil {
		return r.list
	}
	return nil
}

// Lost returns the offsets of all losses, acknowledged or not. The caller must not modify them.
func (in *Integrity) Lost() OffsetSet {
	if r := in.losses.Load(); r != nil {
		return r.offsets
	}
	return nil
}

// IsLost reports whether all of the offsets are lost, apart from those below the log start offset. It is false for an
// empty range, and for a log without losses.
func (in *Integrity) IsLost(offsets OffsetRange) bool {
	r := in.losses.Load()
	if r == nil || offsets.Empty() {
		return false
	}
	offsets.Start = max(offsets.Start, in.log.LogStartOffset())
	return r.offsets.Contains(offsets)
}

func (in *Integrity) hasUnacknowledgedLoss() bool {
	return slices.ContainsFunc(in.Losses(), func(l Loss) bool { return !l.Acknowledged })
}

// onlyLost reports whether s is damaged, and all of its damage is lost.
func (in *Integrity) onlyLost(s *segment) bool {
	unresolved := func(e badExtent) bool { return !in.IsLost(e.OffsetRange) }
	extents := s.badExtents()
	return len(extents) > 0 && !slices.ContainsFunc(extents, unresolved)
}

// Unrestored returns the part of a loss whose records aren't back: it is still damaged, or lies in empty segments.
func (in *Integrity) Unrestored(lost OffsetRange) (unrestored OffsetSet) {
	v := in.log.segments.current()
	lost.Start = max(lost.Start, v.start)
	for i, s := range v.segments {
		if v.staysEmpty(i) {
			unrestored.Add(lost.Intersect(OffsetRange{Start: s.base, End: v.endOf(i)}))
		}
		for _, e := range s.badExtents() {
			unrestored.Add(lost.Intersect(e.OffsetRange))
		}
	}
	return unrestored
}

// staysEmpty reports whether segment i is closed, has no batch, and has no unresolved damage.
func (v *view) staysEmpty(i int) bool {
	if i == len(v.segments)-1 || v.validBytes(i) > 0 {
		return false
	}
	s := v.segments[i]
	return s.badExtents() == nil || s.log.integrity.onlyLost(s)
}

// survivingStart is a result of FirstSurvivingOffset, with all that it depends on.
type survivingStart struct {
	segments []*segment
	lost     OffsetRange
	offset   int64
}

// FirstSurvivingOffset returns the log start offset for consumers, which lies after the oldest records if those are
// lost. Only then does it read from the disk, once.
func (in *Integrity) FirstSurvivingOffset() int64 {
	v := in.log.segments.current()
	if !in.IsLost(OffsetRange{Start: v.start, End: v.start + 1}) {
		return v.start
	}
	lost := OffsetRange{Start: v.start, End: max(v.start, min(in.Lost().Skip(v.start), v.leo))}
	known := in.survivingStart.Load()
	if known != nil && known.lost == lost && slices.Equal(known.segments, v.segments) {
		return known.offset
	}

	// Files may have been put back since the loss was recorded.
	offset := lost.End
	err := v.walk(v.start, func(w *walker) error {
		if IsPlaceholder(&w.header) {
			return nil
		}
		offset = min(max(w.header.BaseOffset, lost.Start), lost.End)
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return v.start // a read reports the error
	}
	in.survivingStart.Store(&survivingStart{segments: v.segments, lost: lost, offset: offset})
	return offset
}
