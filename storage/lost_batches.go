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
// A replica that never had the batch learns of it from the recorded Loss.

// MaxLostBatches limits the batches that the losses of one partition list. The newest ones are kept, because the others
// are more likely to have had their responses.
const MaxLostBatches = 256

// LostBatch identifies a batch of an idempotent producer within a Loss.
type LostBatch struct {
	ProducerID    int64 `json:"producer"`
	ProducerEpoch int16 `json:"epoch,omitempty"`
	FirstSequence int32 `json:"first,omitempty"`
	LastSequence  int32 `json:"last,omitempty"`
	LastOffset    int64 `json:"offset"`
	MaxTimestamp  int64 `json:"time"`
}

func (p *producer) describe(b batchMetadata) LostBatch {
	return LostBatch{ProducerID: p.id, ProducerEpoch: p.epoch, FirstSequence: b.firstSequence(),
		LastSequence: b.lastSequence, LastOffset: b.lastOffset, MaxTimestamp: b.timestamp}
}

func (b LostBatch) hasSequencesOf(h *batch.Header) bool {
	return b.ProducerID == h.ProducerID && b.ProducerEpoch == h.ProducerEpoch &&
		b.FirstSequence == h.BaseSequence && b.LastSequence == h.LastSequence()
}

func (in *Integrity) recordedBatches() []LostBatch {
	if r := in.losses.Load(); r != nil {
		return r.batches
	}
	return nil
}

// DescribeLosses returns a Loss for each range, with the batches that the producer state or a recorded loss has there.
func (l *Log) DescribeLosses(ranges []OffsetRange, acknowledged bool) (losses []Loss) {
	batches := l.knownBatches(OffsetSetOf(ranges...))
	for _, r := range ranges {
		loss := Loss{OffsetRange: r, Acknowledged: acknowledged}
		for _, b := range batches {
			if r.Start <= b.LastOffset && b.LastOffset < r.End {
				loss.Batches = append(loss.Batches, b)
			}
		}
		losses = append(losses, loss)
	}
	return losses
}

// knownBatches returns the newest MaxLostBatches batches within the offsets that a client may retry, sorted by offset.
func (l *Log) knownBatches(offsets OffsetSet) (known []LostBatch) {
	add := func(b LostBatch) {
		if b.LastSequence != batch.NoSequence && offsets.Contains(OffsetRange{Start: b.LastOffset, End: b.LastOffset + 1}) {
			known = append(known, b)
		}
	}
	for _, b := range l.integrity.recordedBatches() {
		add(b)
	}
	l.mu.Lock()
	for _, p := range l.producers.producers {
		for _, b := range p.batches {
			add(p.describe(b))
		}
	}
	l.mu.Unlock()

	slices.SortStableFunc(known, func(a, b LostBatch) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	known = slices.Compact(known)
	return known[max(len(known)-MaxLostBatches, 0):]
}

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
	return found && !IsPlaceholder(&stored), err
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

// originalOf returns the batch whose sequence numbers a client's batch repeats. p may be nil. The caller holds mu.
func (l *Log) originalOf(v *view, p *producer, h *batch.Header) (_ LostBatch, found bool) {
	if b, isCached := p.batchWithSequencesOf(h); isCached {
		return p.describe(b), true
	}
	for _, b := range l.integrity.recordedBatches() {
		if b.hasSequencesOf(h) && b.LastOffset < v.leo && !p.wouldHaveEvicted(b) {
			return b, true
		}
	}
	return LostBatch{}, false
}

// wouldHaveEvicted reports whether a batch would have left the producer's cache by now. Sequence numbers wrap around,
// so they don't identify it forever. p may be nil.
func (p *producer) wouldHaveEvicted(b LostBatch) bool {
	if p == nil {
		return false
	}
	return p.epoch > b.ProducerEpoch || (len(p.batches) == dedupWindow && p.batches[0].lastOffset > b.LastOffset)
}

// checkOriginal is CheckStored for the result of originalOf, if there is one.
func (l *Log) checkOriginal(v *view, p *producer, h *batch.Header) error {
	original, found := l.originalOf(v, p, h)
	if !found {
		return nil
	}
	err := l.checkStored(v, original.LastOffset)

	// After a failed batch, some clients give its sequence numbers to their next records, which would then fail forever.
	// This error makes them start a new epoch.
	hasOtherRecords := h.TimestampType() == batch.CreateTime && h.MaxTimestamp != original.MaxTimestamp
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
