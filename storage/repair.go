package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// IntactRecords is part of another copy of a log.
type IntactRecords struct {
	// Covers are the offsets for which Records has all batches of that copy. It is empty if the copy has none of the
	// requested offsets.
	Covers  OffsetRange
	Records []byte
	// DeletionsRemovedBelow is that copy's Log.DeletionsRemovedBelow.
	DeletionsRemovedBelow int64
	// CompactedBelow bounds the offsets from which compaction may have removed records of that copy.
	CompactedBelow int64 `json:",omitempty"`
}

// compactedBelow bounds the offsets from which compaction may have removed records. If the topic is compacted, that is
// any offset, because a follower may have fetched records that its leader had compacted.
func (l *Log) compactedBelow() int64 {
	if !l.cfg.Load().Compact {
		return l.KnownCompactedBelow()
	}
	return math.MaxInt64
}

// ReadIntact returns the first undamaged part of the wanted offsets, of about maxBytes, with verified checksums. It is
// how a replica helps another one to repair its log.
func (l *Log) ReadIntact(wanted OffsetRange, maxBytes int64) (IntactRecords, error) {
	inLog := wanted.Intersect(OffsetRange{Start: l.LogStartOffset(), End: l.LogEndOffset()})
	covers := l.integrity.Damaged().FirstOutside(inLog)
	if covers.Empty() {
		return IntactRecords{}, nil
	}
	records, err := l.Read(covers.Start, covers.End, maxBytes, true)
	if err != nil {
		return IntactRecords{}, err
	}
	defer records.Release()
	b, err := records.Copy()
	if err == nil {
		err = verifyBatchesAt(covers.Start, b)
	}
	if err != nil {
		v := l.segments.current()
		v.segments[v.floor(max(covers.Start, records.Next-1))].markSuspect()
		return IntactRecords{}, fmt.Errorf("%w: %s at offset %d: %w", ErrDamaged, l.name, covers.Start, err)
	}
	if len(b) > 0 {
		covers.End = min(covers.End, records.Next)
	}
	return IntactRecords{Covers: covers, Records: b, DeletionsRemovedBelow: l.DeletionsRemovedBelow(),
		CompactedBelow: l.compactedBelow()}, nil
}

// Copy returns the bytes of the batches.
func (r Records) Copy() ([]byte, error) {
	b := make([]byte, r.Bytes)
	if _, err := vfs.ChunkList(r.Chunks).ReadAt(b, 0); err != nil {
		return nil, err
	}
	return b, nil
}

// MayBeTransactional reports whether a batch belongs to a transaction, or is unreadable or corrupt.
func (r Records) MayBeTransactional() bool {
	b, err := r.Copy()
	if err != nil {
		return true
	}
	batches, err := splitVerified(b)
	return err != nil || slices.ContainsFunc(batches, func(b verifiedBatch) bool { return b.IsTransactional() })
}

// verifiedBatch is a batch whose header and checksum are valid.
type verifiedBatch struct {
	batch.Header
	bytes []byte
}

// splitVerified splits b into whole, valid batches with increasing offsets.
func splitVerified(b []byte) ([]verifiedBatch, error) {
	var batches []verifiedBatch
	for next := int64(0); len(b) > 0; {
		h, err := batch.ParseHeader(b)
		if err != nil {
			return nil, ErrTornBatch
		}
		if err := CheckStoredHeader(&h, int64(len(b)), b[:batch.HeaderSize]); err != nil {
			return nil, err
		}
		if h.BaseOffset < next || !batch.ValidCRC(b[:h.Size()]) {
			return nil, fmt.Errorf("%w: wrong checksum or offset at offset %d", ErrInvalidBatch, h.BaseOffset)
		}
		batches = append(batches, verifiedBatch{Header: h, bytes: b[:h.Size()]})
		b, next = b[h.Size():], h.NextOffset()
	}
	return batches, nil
}

// ErrBadRepairSource means that another copy sent batches that are corrupt, or that don't belong to this log.
var ErrBadRepairSource = errors.New("the batches from the other copy were rejected")

// RepairRequest has the parameters of Repair.
type RepairRequest struct {
	NowMillis int64
	// Fetch reads committed records from another copy of the log, like ReadIntact. If it is nil, Repair does only what
	// needs no other copy.
	Fetch func(wanted OffsetRange) (IntactRecords, error)
	// InSync is true if the other copy is known not to have diverged from this log. Otherwise its batches must have
	// exactly the leader epochs that this log expects.
	InSync bool
	// CompactedBelow is IntactRecords.CompactedBelow of an in-sync copy. It counts if this log has lost its own record
	// of compaction.
	CompactedBelow int64
	// Throttle, if set, is called before bytes are read or written. It may block, and an error from it ends the call.
	Throttle func(bytes int) error
}

// Repair fills the damaged offsets with as much as the other copy has, and verifies what it receives. Each segment is
// rewritten and swapped in as after a compaction, so appends and reads continue, and a crash loses nothing. Call
// Integrity.Damaged for what is left. Once nothing is, Repair also rebuilds stale producer state and transaction
// indexes.
//
// In a compacted log, the two copies may have removed different records. Filling only the hole could then bring back a
// value whose tombstone is gone, or leave a transaction without its marker. Repair therefore reconciles the whole
// compacted section: see segmentRepair.merge.
func (l *Log) Repair(r RepairRequest) error {
	for {
		if err := l.withRepair(r, (*logRepair).run); !errors.Is(err, errSegmentSplit) {
			return err
		}
	}
}

// GiveUp turns the damage within the offsets into a gap. It rewrites the segments.
func (l *Log) GiveUp(offsets OffsetSet, now int64) error {
	nothing := func(wanted OffsetRange) (IntactRecords, error) {
		if covered := offsets.Within(wanted); len(covered) > 0 {
			return IntactRecords{Covers: covered[0]}, nil
		}
		return IntactRecords{}, nil
	}
	return l.withRepair(RepairRequest{NowMillis: now, Fetch: nothing}, func(rp *logRepair) error {
		rp.trustGapsBelow = math.MaxInt64
		return rp.repairDamagedSegments()
	})
}

// AcceptLoss gives up all damaged offsets, with a warning.
func (l *Log) AcceptLoss(now int64) error {
	lost := l.integrity.Damaged()
	if len(lost) > 0 {
		l.logger.Warn("accepting the loss of damaged records", "partition", l.name, "offsets", fmt.Sprint(lost))
	}
	return l.GiveUp(lost, now)
}

// logRepair is one call of Repair. Like a compaction, it ends when the log is truncated or closed.
type logRepair struct {
	RepairRequest
	cleaning
	view *view
	// reconcileBelow is the end of the section that is compared with the other copy as a whole, or 0. Below adoptBelow,
	// the other copy's compaction is adopted.
	reconcileBelow, adoptBelow int64
	// trustGapsBelow bounds the offsets at which a gap in the other copy proves that no record is missing.
	trustGapsBelow int64
}

func (l *Log) withRepair(r RepairRequest, repair func(*logRepair) error) error {
	if !l.integrity.NeedsRepair() {
		return nil
	}
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	ended := make(chan struct{})
	defer close(ended)
	l.cleaning.Store(&ended)
	if err := l.SyncClosed(); err != nil {
		return err
	}
	rp := &logRepair{RepairRequest: r,
		cleaning: cleaning{log: l, now: r.NowMillis, cfg: l.cfg.Load(), out: make([]byte, 0, defaultCleanBuffer)}}
	if r.Throttle != nil {
		rp.throttle = func(bytes int) (bool, error) { return false, r.Throttle(bytes) }
	}
	l.mu.Lock()
	rp.generation, rp.view = l.segments.generation(), l.segments.current()
	l.mu.Unlock()
	if err := repair(rp); err != nil {
		return fmt.Errorf("repairing %v: %w", l.tp, err)
	}
	if err := rp.rebuildState(); err != nil || l.integrity.NeedsRepair() {
		return err
	}
	l.integrity.repairs.Add(1)
	return nil
}

func (rp *logRepair) run() error {
	if err := rp.planReconciliation(); err != nil {
		return err
	}
	// The damaged segments come last, so that an interrupted repair starts over.
	v := rp.view
	for i := v.floor(v.start); i < len(v.segments)-1 && v.segments[i].base < rp.reconcileBelow; i++ {
		if v.segments[i].badExtents() != nil {
			continue
		}
		if err := rp.repairSegment(i); err != nil {
			return err
		}
	}
	if err := rp.repairDamagedSegments(); err != nil {
		return err
	}
	rp.inheritCompaction()
	return nil
}

// inheritCompaction records how far the log has adopted the other copy's compaction. Without that, its new gaps would
// look like missing records beside a less compacted copy.
func (rp *logRepair) inheritCompaction() {
	l := rp.log
	l.mu.Lock()
	defer l.mu.Unlock()
	extentKnown := rp.CompactedBelow < math.MaxInt64
	adopted := OffsetRange{End: min(rp.adoptBelow, rp.CompactedBelow)}
	complete := len(l.integrity.Damaged().Within(adopted)) == 0
	if extentKnown && complete && !l.segments.changedSince(rp.generation) {
		l.manifest.Raise(manifest.CleanedBelow, adopted.End)
	}
}

// planReconciliation decides whether compaction may have reached the damage that the other copy can fill.
func (rp *logRepair) planReconciliation() error {
	l := rp.log
	rp.trustGapsBelow = max(l.compactedBelow(), rp.CompactedBelow)
	for _, r := range l.integrity.Damaged() {
		if rp.Fetch == nil || r.Start >= rp.trustGapsBelow {
			break
		}
		probe, err := rp.Fetch(r)
		if err != nil {
			return err
		}
		if !probe.Covers.Empty() {
			rp.reconcileBelow, rp.adoptBelow = rp.trustGapsBelow, min(r.End, rp.trustGapsBelow)
		}
	}
	if rp.reconcileBelow == 0 {
		return nil
	}
	return rp.restartCompaction()
}

// restartCompaction makes the next compaction start at the beginning, because superseded records may come back.
// Otherwise it would remove their tombstones and keep them, even if the topic is compacted again only much later.
func (rp *logRepair) restartCompaction() error {
	l := rp.log
	l.mu.Lock()
	defer l.mu.Unlock()
	firstDirty := l.firstDirty.Load()
	if rp.cfg.Compact || firstDirty == 0 {
		return l.lowerFirstDirty(0)
	}

	// The topic's config doesn't explain the log's gaps, so the manifest has to.
	if err := l.manifest.RaiseDurably(manifest.CleanedBelow, firstDirty); err != nil {
		return l.fail("writing the segment manifest", err)
	}
	l.firstDirty.Store(0)
	return l.checkpointer.SaveFirstDirty()
}

func (rp *logRepair) repairDamagedSegments() error {
	v := rp.view
	for i := v.floor(v.start); i < len(v.segments)-1; i++ {
		if v.segments[i].badExtents() == nil {
			continue
		}
		if err := rp.repairSegment(i); err != nil {
			return err
		}
	}
	return nil
}

// rebuildState rebuilds stale state once all damage is repaired or lost. Appends wait only while the active
// segment is read.
func (rp *logRepair) rebuildState() error {
	l := rp.log
	if !slices.ContainsFunc(l.segments.current().segments, hasStaleState) || len(l.integrity.Unresolved()) > 0 {
		return nil
	}
	l.mu.Lock()
	rebuild, v := l.newStateRebuild(rp.NowMillis), l.segments.current()
	l.mu.Unlock()
	if err := rebuild.replayClosed(v); err != nil {
		return fmt.Errorf("rebuilding the producer state of %v: %w", l.tp, err)
	}
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	err := l.unchanged(v.active(), rp.generation)
	if err == nil && len(l.integrity.Unresolved()) == 0 {
		err = rebuild.install()
	}
	l.mu.Unlock()
	if err != nil {
		return fmt.Errorf("rebuilding the producer state of %v: %w", l.tp, err)
	}
	return l.sync(closedSegments)
}

// errSegmentTooLarge means that the other copy is much less compacted than this one. That ends when it is compacted.
var errSegmentTooLarge = fmt.Errorf("%w: the repaired segment would exceed %d bytes", vfs.ErrTooLarge, math.MaxInt32)

// errSegmentSplit means that a repair has to start over, because it has added a segment.
var errSegmentSplit = errors.New("the damaged segment was split")
