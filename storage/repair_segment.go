package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
)

// segmentRepair writes the replacement of one segment, from its valid batches and those of another copy.
type segmentRepair struct {
	*logRepair
	old     *segment
	offsets OffsetRange
	writer  cleanedWriter
	// local is at the next batch of the old segment, if hasLocal is true.
	local    walker
	hasLocal bool
	// next is the offset after the last batch that was written.
	next int64
	// settled are the offsets that the other copy has accounted for.
	settled OffsetSet
	// reconciled is true if batches outside of the damage were added, replaced or dropped.
	reconciled bool
	// addedTxn is true if a transactional batch was taken from the other copy.
	addedTxn bool
}

// repairSegment replaces segment i of the repair's view, unless that would change nothing.
func (rp *logRepair) repairSegment(i int) error {
	old := rp.view.segments[i]
	h, err := rp.acquire(old)
	if err != nil {
		return err
	}
	defer h.unref()
	r := &segmentRepair{logRepair: rp, old: old, offsets: OffsetRange{Start: old.base, End: rp.view.endOf(i)},
		local: old.newWalker(h, 0, old.size.Load()), next: old.base}
	defer r.local.close()
	r.local.bad = old.badExtents()
	r.hasLocal = r.local.next()
	r.writer = cleanedWriter{log: rp.log, dir: old.dir, base: old.base, source: h.log, buf: rp.out, throttle: rp.beforeIO,
		index: indexBuilder{interval: rp.cfg.IndexIntervalBytes, base: old.base,
			maxTime: timeEntry{timestamp: noTimestamp, rel: -1}}}
	s, txns, err := r.write()
	if err == nil && s != nil {
		err = rp.setRejectedAside(old, h)
	}
	if err == nil && s != nil {
		if err = rp.swapIn(s, rp.view.replacedBy(s, i), txns); err == nil {
			return nil
		}
	}
	if rp.log.Err() == nil && (s != nil || r.writer.file != nil) {
		r.writer.discard(s)
	}
	if errors.Is(err, errSegmentSplit) {
		return r.split()
	}
	if isBadData(err) && !errors.Is(err, ErrBadRepairSource) {
		return old.readError(err)
	}
	return err
}

// split moves the offsets that didn't fit into the new segment to a segment of their own, and returns errSegmentSplit.
func (r *segmentRepair) split() error {
	l := r.log
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.unchanged(r.old, r.generation); err != nil {
		return err
	}
	if err := l.addMissingSegment(OffsetRange{Start: r.next, End: r.offsets.End}, l.manifest.Start()); err != nil {
		return err
	}
	return errSegmentSplit
}

// shouldSplit reports whether the segment is too large for another batch, and all that follows is missing. That happens
// if several segments were lost together with the manifest, so that their boundaries are unknown.
func (r *segmentRepair) shouldSplit(h *batch.Header) bool {
	extents := r.old.badExtents()
	if len(extents) == 0 || r.writer.end+int64(h.Size()) <= min(2*int64(r.cfg.SegmentBytes), math.MaxInt32) {
		return false
	}
	last := extents[len(extents)-1]
	return last.End == r.offsets.End && r.next > last.Start
}

// write writes the new segment and makes it durable. It returns nil if there is nothing to gain from it.
func (r *segmentRepair) write() (*segment, []AbortedTxn, error) {
	readable := OffsetRange{Start: max(r.offsets.Start, r.view.start), End: r.offsets.End}
	damaged := extentOffsets(r.old.badExtents()).Within(readable)
	wanted := damaged
	if r.old.base < r.reconcileBelow {
		wanted = OffsetSetOf(readable)
	}
	for _, w := range wanted {
		if err := r.fetchAndMerge(w); err != nil {
			return nil, nil, err
		}
	}
	missing := damaged.Minus(r.settled)
	if len(missing.Minus(r.old.holeOffsets())) > 0 {
		return nil, nil, nil // a place that consumers can read must not become a hole
	}
	onlyBadBytes := len(damaged) == 0 && r.old.badExtents() != nil
	if !r.reconciled && !onlyBadBytes && missing.Count() == damaged.Count() {
		return nil, nil, nil
	}
	if err := r.keepLocalBelow(math.MaxInt64); err != nil {
		return nil, nil, err
	}
	if err := r.log.SyncClosed(); err != nil { // for the leader epochs
		return nil, nil, err
	}
	txns, err := r.old.readTxns()
	if err != nil && !errors.Is(err, errTxnIndexCorrupt) {
		return nil, nil, err
	}
	stale := err != nil || r.old.integrity().staleState || r.mayHaveOtherBatches()
	s, err := r.writer.finish(txns, true)
	if err != nil {
		return nil, nil, err
	}
	// A rebuild would reopen the transactions that a lost segment had ended, which the producer snapshots know better.
	if wholeSegmentLost := r.writer.end == 0 && r.log.integrity.onlyLost(r.old); stale && !wholeSegmentLost {
		s.markStaleState()
	}
	if len(missing) == 0 {
		return s, txns, nil
	}
	extents, err := s.scan(segmentScan{offsets: r.offsets, missing: missing, throttle: r.beforeIO})
	s.maxTime.Store(r.old.maxTime.Load())
	s.setDamage(extents)
	return s, txns, err
}

// mayHaveOtherBatches reports whether the new segment may differ from the one that the log's state was derived from.
func (r *segmentRepair) mayHaveOtherBatches() bool {
	if r.old.base < r.reconcileBelow || r.offsets.Start < r.old.base {
		return true
	}
	// A follower doesn't always know that it has fetched compacted records. The other copy may then have aborted
	// records in the gaps, for which the transaction index has no entry.
	listed := r.old.listing.Entry()
	hasFormerSize := listed != nil && listed.Bytes == r.writer.end
	if r.addedTxn && r.old.mayHaveGaps() && !hasFormerSize {
		return true
	}
	return slices.ContainsFunc(r.old.badExtents(), func(e badExtent) bool { return e.differs || e.valid })
}

// fetchAndMerge merges everything that the other copy has of the wanted offsets.
func (r *segmentRepair) fetchAndMerge(wanted OffsetRange) error {
	for r.Fetch != nil && !wanted.Empty() {
		got, err := r.Fetch(wanted)
		if err != nil {
			return err
		}
		covers := got.Covers.Intersect(wanted)
		if covers.Empty() {
			return nil
		}
		if err := r.beforeIO(len(got.Records)); err != nil {
			return err
		}
		if first, err := batch.ParseHeader(got.Records); err == nil && r.startsWithin(&first) {
			r.extendTo(first.BaseOffset)
		}
		batches, err := r.verifyFetched(got.Records, covers, wanted.End)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrBadRepairSource, err)
		}
		if len(batches) > 0 { // the first batch may contain the log start offset
			covers.Start = min(covers.Start, batches[0].BaseOffset)
		}
		r.restoreEpochs(batches)
		r.log.InheritRemovedDeletions(min(got.DeletionsRemovedBelow, covers.End))
		if err := r.merge(batches, covers); err != nil {
			return err
		}
		r.settle(batches, covers)
		wanted.Start = covers.End
	}
	return nil
}

// startsWithin reports whether the segment was created at a log start offset within the given batch, without that
// batch. A follower does so if it skips lost records. In a segment that began with a whole batch, a lower base offset
// can only be corrupt.
func (r *segmentRepair) startsWithin(h *batch.Header) bool {
	hasLogStart := r.old.base <= r.view.start && r.view.start <= h.LastOffset()
	if !hasLogStart || h.BaseOffset >= r.old.base || r.writer.end > 0 {
		return false
	}
	listed := r.old.listing.Entry()
	neverHadBatches := listed != nil && listed.Bytes == 0
	return neverHadBatches || r.old.mayHaveGaps()
}

// extendTo lowers the base offset of the new segment, which must still be empty. The log start offset stays.
func (r *segmentRepair) extendTo(base int64) {
	r.offsets.Start = base
	r.next = base
	r.writer.base = base
	r.writer.index.base = base
}

// verifyFetched checks that the batches are valid, fit into their place, and have leader epochs that this log could
// have there. end is the end of that place.
func (r *segmentRepair) verifyFetched(records []byte, covers OffsetRange, end int64) ([]verifiedBatch, error) {
	batches, err := splitVerified(records)
	if err != nil {
		return nil, err
	}
	for _, d := range r.log.integrity.Damaged() { // the place may continue in the next segments
		if d.Start <= end {
			end = max(end, d.End)
		}
	}
	epochs := &r.log.epochs
	previous := epochs.epochAt(covers.Start - 1)
	following := epochs.epochAt(end)
	if r.InSync { // no checksum covers the checkpoint, so the batches around the place count too
		if before := r.log.BatchEpoch(covers.Start - 1); before >= 0 {
			previous = min(previous, before)
		}
		following = max(following, r.log.nextBatchEpoch(end))
	}
	for _, b := range batches {
		if b.BaseOffset < r.next || b.LastOffset() < covers.Start || b.LastOffset() >= covers.End ||
			b.LastOffset()-r.offsets.Start > MaxRelativeOffset {
			return nil, fmt.Errorf("the batch at offset %d is outside the offsets %v", b.BaseOffset, covers)
		}
		lowest := epochs.epochAt(b.LastOffset())
		highest := lowest
		if r.InSync { // this log's epochs may have been rebuilt without the damaged batches, or not yet reflect them
			lowest = min(lowest, previous)
			highest = following
		}
		previous = b.LeaderEpoch
		if b.LeaderEpoch >= 0 && highest >= 0 && (b.LeaderEpoch < lowest || b.LeaderEpoch > highest) {
			return nil, fmt.Errorf("the batch at offset %d has leader epoch %d, but this log has epoch %d there",
				b.BaseOffset, b.LeaderEpoch, lowest)
		}
	}
	return batches, nil
}

// nextBatchEpoch returns the leader epoch of the first batch at or after offset, or -1 if there is none or it can't be
// read. Within a gap, the leader epochs don't show it: they may have been rebuilt from the remaining batches.
func (l *Log) nextBatchEpoch(offset int64) (epoch int32) {
	_ = l.withView(func(v *view) error {
		epoch = -1
		return v.walk(offset, func(w *walker) error {
			epoch = w.header.LeaderEpoch
			return errFound
		})
	})
	return epoch
}

// merge writes the batches of both copies up to the end of covers. Where both have a batch, or only this log has one,
// the choice matters only after compaction:
//
//   - Up to the end of the damage, the other copy's version counts. Its compaction may have removed a tombstone or a
//     marker among the damaged offsets, and then the records before it must go too.
//   - After the damage, the version with more records counts. This log's compaction may have removed a tombstone or a
//     marker that a restored record needs.
func (r *segmentRepair) merge(fetched []verifiedBatch, covers OffsetRange) error {
	if err := r.keepLocalBelow(covers.Start); err != nil {
		return err
	}
	for {
		own := &r.local.header
		ownIsCovered := r.hasLocal && own.BaseOffset < covers.End
		if len(fetched) == 0 && !ownIsCovered {
			return r.local.err
		}

		var err error
		switch {
		case len(fetched) > 0 && (!r.hasLocal || fetched[0].BaseOffset < own.BaseOffset):
			r.reconciled = r.reconciled || r.old.badExtents() == nil
			err = r.add(fetched[0])
			fetched = fetched[1:]
		case len(fetched) > 0 && fetched[0].BaseOffset == own.BaseOffset:
			other := fetched[0]
			fetched = fetched[1:]
			adoptsCompaction := own.BaseOffset < r.adoptBelow && other.NumRecords < own.NumRecords
			if other.NumRecords > own.NumRecords || adoptsCompaction {
				r.dropLocal()
				err = r.add(other)
			} else {
				err = r.keepLocal()
			}
		case own.LastOffset() < min(r.adoptBelow, covers.End):
			r.dropLocal()
		default:
			err = r.keepLocal()
		}
		if err != nil {
			return err
		}
	}
}

// restoreEpochs adds the leader epochs of fetched batches, if this log had to rebuild its epochs without them.
func (r *segmentRepair) restoreEpochs(batches []verifiedBatch) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.segments.changedSince(r.generation) {
		return
	}
	for _, b := range batches {
		l.epochs.postponeLater(b.LeaderEpoch, OffsetRange{Start: b.BaseOffset, End: b.NextOffset()})
		l.epochs.restore(b.LeaderEpoch, max(b.BaseOffset, l.LogStartOffset()))
	}
}

// settle records which offsets the other copy has accounted for, with a batch or with a gap that can be trusted.
func (r *segmentRepair) settle(batches []verifiedBatch, covers OffsetRange) {
	if r.InSync && len(r.old.holes()) == 0 { // no record is known to be missing
		r.settled.Add(covers)
	}
	r.settled.Add(covers.Intersect(OffsetRange{End: r.trustGapsBelow}))
	for _, b := range batches {
		r.settled.Add(OffsetRange{Start: b.BaseOffset, End: b.NextOffset()})
	}
}

func (r *segmentRepair) keepLocalBelow(offset int64) error {
	for r.hasLocal && r.local.header.BaseOffset < offset {
		if err := r.keepLocal(); err != nil {
			return err
		}
	}
	return r.local.err
}

// keepLocal copies the next batch of the old segment.
func (r *segmentRepair) keepLocal() error {
	h := r.local.header
	if err := r.beforeIO(h.Size()); err != nil {
		return err
	}
	b, err := r.local.batch()
	if err != nil {
		return err
	}
	if !batch.ValidCRC(b) {
		return fmt.Errorf("%w: wrong checksum at position %d", ErrInvalidBatch, r.local.pos)
	}
	if err := r.reserve(&h); err != nil {
		return err
	}
	err = r.writer.addUnchanged(b, &h, r.local.pos)
	r.hasLocal = r.local.next()
	return err
}

func (r *segmentRepair) dropLocal() {
	r.reconciled = true
	r.hasLocal = r.local.next()
}

func (r *segmentRepair) add(b verifiedBatch) error {
	if err := r.reserve(&b.Header); err != nil {
		return err
	}
	r.addedTxn = r.addedTxn || b.IsTransactional()
	return r.writer.add(b.bytes, &b.Header)
}

// reserve checks that a batch can be the next one of the new segment.
func (r *segmentRepair) reserve(h *batch.Header) error {
	if h.BaseOffset < r.next {
		return fmt.Errorf("%w: they overlap this log's batches at offset %d", ErrBadRepairSource, h.BaseOffset)
	}
	if r.shouldSplit(h) {
		return errSegmentSplit
	}
	if r.writer.end+int64(h.Size()) > math.MaxInt32 {
		return errSegmentTooLarge
	}
	r.next = h.NextOffset()
	return nil
}
