package storage

import (
	"errors"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file says which offsets a log can serve. A gap is a range of offsets whose records this log should have, but
// doesn't. It takes one of three forms:
//
//	form     arises when                                     consumers and followers
//	hole     a file is missing, shortened or corrupt         stop there, unless a recorded loss covers it
//	emptied  the loss of a hole is acknowledged (GiveUp)     skip it
//	copied   a follower fetches past its leader's lost hole  skip it
//
// The last two look like compaction's gaps in the files. Only the recorded loss tells them apart.

// Placeholder returns a batch without records, as compaction would leave one, in place of a lost offset.
func (l *Log) Placeholder(offset int64) Records {
	b := batch.Header{BaseOffset: offset, Length: batch.HeaderSize - batch.Overhead, Magic: batch.Magic,
		LeaderEpoch: l.epochs.epochAt(offset), BaseTimestamp: noTimestamp, MaxTimestamp: noTimestamp,
		ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: -1}.AppendTo(nil)
	batch.SetCRC(b)
	return Records{Chunks: []vfs.Chunk{{Bytes: b}}, Bytes: int64(len(b)), Next: offset + 1, IsPlaceholder: true,
		Release: noRelease}
}

// isPlaceholder reports whether a stored batch is one that a follower has received from Placeholder.
func isPlaceholder(h *batch.Header) bool {
	return h.NumRecords == 0 && !h.HasProducerID() && h.MaxTimestamp == noTimestamp
}

// Unreadable returns the offsets at which consumers stop: the holes that no recorded loss covers.
func (l *Log) Unreadable() (offsets OffsetSet) {
	if !l.NeedsRepair() {
		return nil
	}
	v := l.view.Load()
	for _, s := range v.segments {
		for _, e := range s.holes() {
			offsets.Add(e.Intersect(OffsetRange{Start: v.start, End: v.leo}))
		}
	}
	return l.losses.Unrecorded(offsets)
}

// CompleteFrom returns the offset from which no gap of any form affects a read, or 0 if the log has none. A hole can
// leave the aborted transactions of later segments unknown until it is repaired, and even those of future records.
func (l *Log) CompleteFrom() (offset int64) {
	offset = max(l.Damaged().End(), l.losses.offsets().End())
	if !l.NeedsRepair() {
		return offset
	}
	v := l.view.Load()
	if hasStaleState(v.active()) {
		return math.MaxInt64
	}
	for i, s := range v.segments {
		if hasStaleState(s) {
			offset = max(offset, v.endOf(i))
		}
	}
	return offset
}

// EndOfNextLoss returns the offset after the first recorded loss that ends above the given offset.
func (l *Log) EndOfNextLoss(offset int64) (end int64, ok bool) {
	if later := l.losses.offsets().EndingAbove(offset); len(later) > 0 {
		return later[0].End, true
	}
	return 0, false
}

// Lacking returns the part of the offsets that is damaged, or lies in emptied segments.
func (l *Log) Lacking(offsets OffsetRange) (lacking OffsetSet) {
	v := l.view.Load()
	offsets.Start = max(offsets.Start, v.start)
	for i, s := range v.segments {
		if v.isGap(i) {
			lacking.Add(offsets.Intersect(OffsetRange{Start: s.base, End: v.endOf(i)}))
		}
		for _, e := range s.badExtents() {
			lacking.Add(offsets.Intersect(e.OffsetRange))
		}
	}
	return lacking
}

// isGap reports whether segment i is closed, has no batch, and awaits no repair that would stop consumers.
func (v *view) isGap(i int) bool {
	if i == len(v.segments)-1 || v.validBytes(i) > 0 {
		return false
	}
	s := v.segments[i]
	return s.badExtents() == nil || s.log.losses.skipAll(s)
}

// survivingStart is a result of FirstSurvivingOffset, with all that it depends on.
type survivingStart struct {
	segments []*segment
	lost     OffsetRange
	offset   int64
}

// FirstSurvivingOffset returns the log start offset for consumers, which lies after the oldest records if those are
// lost. Only then does it read from the disk, once.
func (l *Log) FirstSurvivingOffset() int64 {
	v := l.view.Load()
	if !l.losses.Cover(OffsetRange{Start: v.start, End: v.start + 1}) {
		return v.start
	}
	end, _ := l.EndOfNextLoss(v.start)
	lost := OffsetRange{Start: v.start, End: max(v.start, min(end, v.leo))}
	if known := l.survivingStart.Load(); known != nil && known.lost == lost && slices.Equal(known.segments, v.segments) {
		return known.offset
	}

	// Files may have been put back since the loss was recorded.
	offset := lost.End
	err := v.walk(v.start, func(w *walker) error {
		if isPlaceholder(&w.header) {
			return nil
		}
		offset = min(max(w.header.BaseOffset, lost.Start), lost.End)
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return v.start // a read reports the error
	}
	l.survivingStart.Store(&survivingStart{segments: v.segments, lost: lost, offset: offset})
	return offset
}
