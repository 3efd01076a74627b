package replica

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// A partition can be a mirror of a partition in another cluster, the source. The mirror's leader appends the batches
// that it has fetched from the source, with their original offsets and leader epochs, and local followers replicate as
// usual. This cluster's own leader epochs are not written to the log until mirroring has ended (metadata.Sealed). As a
// result, the source's epochs and offsets identify the same records on every replica.

var (
	// ErrEpochAhead is the error for batches whose leader epoch is higher than the partition's. The controller must raise
	// the partition's epoch first.
	ErrEpochAhead = errors.New("the source's leader epoch is higher than the mirror partition's")
	// ErrMirrorMoved means that the log no longer ends at the position that the caller expects.
	ErrMirrorMoved = errors.New("the mirror partition's log changed during a fetch from the source cluster")
	// errNoMarker wraps the error that coordinators interpret as "this partition needs no marker".
	errNoMarker = fmt.Errorf("%w: a mirror partition does not accept this cluster's transaction markers", storage.ErrInvalidProducerEpoch)
)

// MirrorPosition is the position at which mirroring continues.
type MirrorPosition struct {
	Start, End int64
	// LastEpoch is the source's leader epoch of the last record; -1 if there is none.
	LastEpoch int32
}

func positionOf(l *storage.Log) MirrorPosition {
	at := MirrorPosition{Start: l.LogStartOffset(), End: l.LogEndOffset(), LastEpoch: -1}
	if at.End > at.Start {
		at.LastEpoch = l.EpochOf(at.End - 1)
	}
	return at
}

// MirrorPosition returns the position at which mirroring continues. It returns ErrNotLeader unless this node leads a
// mirror partition.
func (p *Partition) MirrorPosition() (MirrorPosition, error) {
	l, err := p.logNoWait()
	if err != nil {
		return MirrorPosition{}, err
	}
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	_, err = p.leadsMirror()
	return positionOf(l), err
}

// MirrorTimes returns the log's largest timestamp and storage.Rewinds.BegunMillis, each at most 0 if there is none. It
// includes the records above the high watermark, and doesn't wait for the log to be opened.
func (p *Partition) MirrorTimes() (maxTimestampMillis, begunMillis int64, err error) {
	l, err := p.logNoWait()
	if err != nil {
		return 0, 0, err
	}
	found, err := l.MaxTimestamp(l.LogEndOffset())
	return found.TimestampMillis, l.Rewinds().BegunMillis(), err
}

func (p *Partition) leadsMirror() (*partitionState, error) {
	s, err := p.usable()
	if err == nil && !s.mirrorState.IsMirror() {
		err = ErrNotLeader
	}
	return s, err
}

// checkMirrorPosition returns the partition's state if this node leads a mirror partition whose log ends at the given
// position. The leadership lock is held.
func (p *Partition) checkMirrorPosition(l *storage.Log, from MirrorPosition) (*partitionState, error) {
	s, err := p.leadsMirror()
	if err != nil {
		return s, err
	}
	current := positionOf(l)
	epochDiffers := current.LastEpoch >= 0 && current.LastEpoch != from.LastEpoch
	if current.End != from.End || epochDiffers {
		return s, ErrMirrorMoved
	}
	return s, nil
}

// AppendMirrored appends the complete batches that the source returned for a fetch at the given position. It returns
// the errors of an append, ErrEpochAhead or ErrMirrorMoved.
func (p *Partition) AppendMirrored(from MirrorPosition, records []byte) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	var w wakeups
	if from.Start == from.End && firstBaseOffset(records, from.Start) < from.Start {
		err = p.appendWithinBatch(l, from, records, &w)
	} else {
		err = p.appendMirrored(l, from, records, &w)
	}
	p.wake(&w)
	return p.Reason(l, err)
}

// firstBaseOffset returns the base offset of the first batch, or fallback if no batch is complete.
func firstBaseOffset(records []byte, fallback int64) int64 {
	for h := range batch.EachHeader(records) {
		return h.BaseOffset
	}
	return fallback
}

func (p *Partition) appendMirrored(l *storage.Log, from MirrorPosition, records []byte, w *wakeups) error {
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	if err := p.admitMirrored(l, from, records); err != nil {
		return err
	}
	return p.writeMirrored(l, records, w)
}

// appendWithinBatch appends to an empty log whose start offset is in the middle of the first batch. The log starts
// at the batch's base offset only while followers are locked out: they would report the earlier offsets as lost.
func (p *Partition) appendWithinBatch(l *storage.Log, from MirrorPosition, records []byte, w *wakeups) (err error) {
	p.leadership.Lock()
	defer p.leadership.Unlock()
	if err := p.admitMirrored(l, from, records); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			p.resetMirrorLeader(l, w)
		}
	}()

	if err := l.Reset(firstBaseOffset(records, from.Start)); err != nil {
		return err
	}
	if err := p.writeMirrored(l, records, w); err != nil {
		return errors.Join(err, l.Reset(from.Start))
	}
	return l.AdvanceLogStart(from.Start)
}

// admitMirrored returns the reason why the batches can't be appended now, or nil. The leadership lock is held.
func (p *Partition) admitMirrored(l *storage.Log, from MirrorPosition, records []byte) error {
	s, err := p.checkMirrorPosition(l, from)
	if err != nil {
		return err
	}
	for h := range batch.EachHeader(records) {
		if h.LeaderEpoch > s.info.LeaderEpoch {
			return ErrEpochAhead
		}
	}
	return p.host.admit(l, ByClient, len(records))
}

// writeMirrored appends admitted batches. The leadership lock is held.
func (p *Partition) writeMirrored(l *storage.Log, records []byte, w *wakeups) error {
	info, err := l.AppendAsFollower(p.host.wallMillis(), records)
	if err != nil || info.Bytes == 0 {
		return err
	}

	for h := range batch.EachHeader(records) {
		p.stats.MessagesIn.Add(int64(h.NumRecords))
	}
	p.stats.BytesIn.Add(int64(info.Bytes))
	p.appended(l, &AppendRequest{Acks: acksAll, Origin: storage.OriginCoordinator}, info, w)
	p.flusher.appended()
	return nil
}

// BeginMirrorCopy must be called before an empty compacted mirror gets its first records. It counts as a rewind,
// because a former leader may have uncommitted records whose tombstones the source has removed since. It also tells a
// later leader when the copy began.
func (p *Partition) BeginMirrorCopy(from MirrorPosition, nowMillis int64) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	p.leadership.Lock()
	s, err := p.checkMirrorPosition(l, from)
	if err == nil && len(s.info.Replicas) > 1 {
		err = l.Rewind(l.Rewinds().WithCopy(s.info.LeaderEpoch, from.End, nowMillis), storage.Cut{Offset: from.End})
	}
	p.leadership.Unlock()
	return p.Reason(l, err)
}

// TruncateMirror truncates the mirror to the point where it diverges from the source. The parameter source is the
// result of looking up the mirror's last leader epoch in the source's log. For beforeKeyLoss, see RollBackMirror.
func (p *Partition) TruncateMirror(from MirrorPosition, source storage.EpochEnd, beforeKeyLoss func() error) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	if offset := max(truncationOffset(source, from.End, l.EndOffsetForEpoch), 0); offset < from.End {
		return p.RollBackMirror(from, offset, beforeKeyLoss)
	}
	return p.rewindMirror(l, from, storage.Cut{Offset: from.End})
}

// RollBackMirror undoes the records that the source has lost from an offset on, which may be beyond the mirror's end.
//
// If compaction may have removed earlier records in their favor, these count again, and only the source has them.
// RollBackMirror then first calls beforeKeyLoss. If that returns an error, the log is unchanged.
func (p *Partition) RollBackMirror(from MirrorPosition, offset int64, beforeKeyLoss func() error) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	defer l.SuspendCompaction()()

	if l.CompactedFor(offset) {
		if err := beforeKeyLoss(); err != nil {
			return err
		}
	}
	if offset >= from.End {
		return nil
	}
	return p.rewindMirror(l, from, storage.Cut{Offset: offset})
}

// KeepMirrorCopy keeps a copy of the records that RestartMirror is about to discard, if there is space for it.
func (p *Partition) KeepMirrorCopy() {
	l := p.opened.Load()
	if l != nil && l.LogStartOffset() < l.LogEndOffset() && p.host.KeepMirrored != nil {
		p.host.KeepMirrored(l)
	}
}

// RestartMirror discards all records, and continues mirroring at offset.
func (p *Partition) RestartMirror(from MirrorPosition, offset int64) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	return p.rewindMirror(l, from, storage.Cut{Offset: offset, All: true})
}

// MirrorCaughtUp records that the mirror has reached the source's high watermark.
func (p *Partition) MirrorCaughtUp() {
	if l := p.opened.Load(); l != nil {
		l.MarkCaughtUp()
	}
}

// rewindMirror removes records and resets the leader state.
func (p *Partition) rewindMirror(l *storage.Log, from MirrorPosition, cut storage.Cut) error {
	var w wakeups
	p.leadership.Lock()
	s, err := p.checkMirrorPosition(l, from)
	if err == nil {
		switch {
		case cut.Offset < from.End:
			err = l.Rewind(l.Rewinds().With(s.info.LeaderEpoch, cut.Offset), cut)
		case cut.All: // no offset is used again, so the log start offset tells the followers
			err = l.Reset(cut.Offset)
		}
		p.resetMirrorLeader(l, &w)
	}
	p.leadership.Unlock()
	p.wake(&w)
	return p.Reason(l, err)
}

// resetMirrorLeader forgets the positions that the followers have reported, which are invalid once the log's end has
// moved other than by an append. The leadership lock is held for writing.
func (p *Partition) resetMirrorLeader(l *storage.Log, w *wakeups) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.err, w.waiters = ErrNotLeader, p.waiters.takeAll(w.waiters)
	p.highWatermark.rewind(l)
	p.leads = false
	p.applyRole(l, p.state.Load(), w)
	p.publishHighWatermark(l, w)
}

// AdvanceMirrorStart advances the log start offset towards the source's, but not beyond the local high watermark.
func (p *Partition) AdvanceMirrorStart(start int64) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	p.leadership.RLock()
	_, err = p.leadsMirror()
	start = min(start, p.highWatermark.Load())
	moves := err == nil && start > l.LogStartOffset()
	if moves {
		err = l.AdvanceLogStart(start)
	}
	p.leadership.RUnlock()
	if moves {
		p.WakeAll()
	}
	return p.Reason(l, err)
}

// checkMirrorAppend returns the error for an append of this origin to a partition of a cluster link, or nil if the
// append is allowed.
func (s *partitionState) checkMirrorAppend(topic string, origin storage.Origin) error {
	switch {
	case s.mirrorState == "" || s.mirrorState == metadata.Promoted:
		return nil
	case origin == storage.OriginCoordinator && s.mirrorState.IsMirror():
		return errNoMarker
	case origin == storage.OriginCoordinator:
		return nil
	case s.mirrorState.InPromotion():
		return ErrNotLeader // a retriable error, so that producers keep their records
	}
	return metadata.ReadOnlyMirrorError(topic, s.link)
}

// mirrorDivergence is like divergence, for a follower of a mirror partition. If the follower used to be the leader, it
// may have mirrored records from a newer source epoch than any in this leader's log. The follower must truncate those
// records, because the source may have truncated them since.
func mirrorDivergence(l *storage.Log, v view, offset int64, lastFetchedEpoch int32) (*storage.EpochEnd, error) {
	switch latest := l.LatestEpoch(); {
	case latest < 0:
		lastFetchedEpoch = -1
	case lastFetchedEpoch > latest && offset >= v.start:
		return &storage.EpochEnd{Epoch: latest, EndOffset: v.end}, nil
	}
	return divergence(l, v, offset, lastFetchedEpoch)
}
