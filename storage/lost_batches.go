package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
)

// A batch can fall into a hole before its producer has a response. It must not be acknowledged then. Nor may its retry
// be appended, because the original can come back. So the producer state keeps such a batch, and the retry fails.

// ErrBatchLost means that a batch was appended, but that damage has taken it, and that no other copy has it.
var ErrBatchLost = errors.New("the batch was appended, but is lost through damage to the log")

// SetWithoutCopy records the damaged offsets that, as of the last attempt to repair them, no other copy has. Some of
// them only become a Loss through an operator.
func (in *Integrity) SetWithoutCopy(offsets OffsetSet) { in.withoutCopy.Store(&offsets) }

func (in *Integrity) hasNoCopy(offsets OffsetRange) bool {
	known := in.withoutCopy.Load()
	return known != nil && known.Contains(offsets)
}

// CheckStored returns an error if the batch with the given last offset is missing through damage: ErrDamaged while
// another copy may repair it, and otherwise ErrBatchLost. A batch that retention, compaction or tiering has removed
// isn't missing. It reads from the disk only within a recorded loss. The caller may hold mu.
func (l *Log) CheckStored(lastOffset int64) error {
	if !l.integrity.everDamaged.Load() && len(l.integrity.Lost()) == 0 {
		return nil
	}
	return l.withView(func(v *view) error { return l.checkStored(v, lastOffset) })
}

func (l *Log) checkStored(v *view, lastOffset int64) error {
	last := OffsetRange{Start: lastOffset, End: lastOffset + 1}
	if l.integrity.Lost().Contains(last) {
		if restored, err := v.hasBatchAt(lastOffset); restored || err != nil {
			return err
		}
		return l.batchLostError(lastOffset)
	}

	inHole := lastOffset >= v.start && v.segments[v.floor(lastOffset)].holeOffsets().Contains(last)
	switch {
	case !inHole:
		return nil
	case l.integrity.hasNoCopy(last):
		return l.batchLostError(lastOffset)
	}
	return l.damagedError(last)
}

func (l *Log) batchLostError(lastOffset int64) error {
	return fmt.Errorf("%w: offset %d of %s", ErrBatchLost, lastOffset, l.name)
}

// hasBatchAt reports whether a batch other than a placeholder has the offset.
func (v *view) hasBatchAt(offset int64) (bool, error) {
	stored, found, err := v.headerAt(offset)
	return found && !isPlaceholder(&stored), err
}

// headerAt returns the header of the batch that has the offset. found is false in a gap or a hole, and outside the log.
func (v *view) headerAt(offset int64) (h batch.Header, found bool, err error) {
	if offset < v.start || offset >= v.leo {
		return h, false, nil
	}
	i := v.floor(offset)
	err = v.walkSegment(i, offset, func(w *walker) error {
		h, found = w.header, w.header.BaseOffset <= offset
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return h, false, v.segments[i].readError(err)
	}
	return h, found, nil
}

// checkOriginal is CheckStored for the batch whose sequence numbers a client's batch repeats, if there is one. The
// caller holds mu.
func (l *Log) checkOriginal(v *view, p *producer, h *batch.Header) error {
	original, isCached := p.batchWithSequencesOf(h)
	if !isCached {
		return nil
	}
	err := l.checkStored(v, original.lastOffset)

	// After a failed batch, some clients give its sequence numbers to their next records, which would then fail forever.
	// This error makes them start a new epoch.
	hasOtherRecords := h.TimestampType() == batch.CreateTime && h.MaxTimestamp != original.timestamp
	if errors.Is(err, ErrBatchLost) && hasOtherRecords {
		return l.appendError(fmt.Errorf("%w: producer %d has already used sequence number %d for a lost batch in %v",
			ErrOutOfOrderSequence, h.ProducerID, h.BaseSequence, l.tp))
	}
	return err
}

// keepLostBatches adds the cached batches of old that lie in lost offsets to s, which was rebuilt without them.
func (s *producerState) keepLostBatches(old *producerState, lost OffsetSet, now int64) {
	isKept := func(b batchMetadata) bool {
		return b.lastOffset < s.end && lost.Contains(OffsetRange{Start: b.lastOffset, End: b.lastOffset + 1})
	}
	var affected []*producer
	for _, p := range old.producers {
		if slices.ContainsFunc(p.batches, isKept) {
			affected = append(affected, p)
		}
	}
	slices.SortFunc(affected, func(a, b *producer) int { return cmp.Compare(a.id, b.id) })

	for _, before := range affected {
		p := s.producers[before.id]
		if p == nil {
			p = s.addProducer(now, &batch.Header{ProducerID: before.id, ProducerEpoch: before.epoch})
			p.lastTimestamp = before.lastTimestamp
		}
		p.mergeBatches(before, isKept)
		s.touch(p, now)
	}
}

// mergeBatches adds some cached batches of another state of the same producer.
func (p *producer) mergeBatches(other *producer, isWanted func(batchMetadata) bool) {
	if p.epoch != other.epoch {
		// The epoch of an open transaction tells whether its coordinator has committed it.
		if p.epoch > other.epoch || p.inTxn() {
			return
		}
		p.epoch = other.epoch
		p.batches = nil
	}

	all := slices.Clone(p.batches)
	for _, b := range other.batches {
		if isWanted(b) {
			all = append(all, b)
		}
	}
	slices.SortStableFunc(all, func(a, b batchMetadata) int { return cmp.Compare(a.lastOffset, b.lastOffset) })
	all = slices.CompactFunc(all, func(a, b batchMetadata) bool { return a.lastOffset == b.lastOffset })
	p.batches = all[max(len(all)-dedupWindow, 0):]

	if last, _ := p.last(); last.lastOffset >= p.afterMarker {
		p.lastTimestamp = last.timestamp
	}
}
