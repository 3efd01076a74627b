package replica

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// A partition can be a mirror of a partition in another cluster. Its leader then appends the batches that it has
// fetched from the source, with their original offsets and leader epochs, and local followers replicate as usual. No
// leader epoch of this cluster enters the log until the mirror is sealed, so the source's epochs and offsets identify
// the same records on every replica.

var (
	// ErrEpochAhead is the error for batches whose leader epoch is higher than the partition's. The controller must raise
	// the partition's epoch first.
	ErrEpochAhead = errors.New("the source's leader epoch is above this partition's")
	// ErrCopyMoved means that the log end is no longer at the position that the caller expects.
	ErrCopyMoved = errors.New("the copy has changed meanwhile")
	// errNoMarker wraps the error that coordinators interpret as "this partition needs no marker".
	errNoMarker = fmt.Errorf("%w: a copy has no records of this cluster's transactions", storage.ErrInvalidProducerEpoch)
)

// CopyPosition is the position at which mirroring continues.
type CopyPosition struct {
	Start, End int64
	// LastEpoch is the source's leader epoch of the last record; -1 if there is none.
	LastEpoch int32
}

func positionOf(l *storage.Log) CopyPosition {
	at := CopyPosition{Start: l.LogStartOffset(), End: l.LogEndOffset(), LastEpoch: -1}
	if at.End > at.Start {
		at.LastEpoch = l.EpochOf(at.End - 1)
	}
	return at
}

// CopyPosition returns the position at which mirroring continues. It returns ErrNotLeader unless this node leads a
// mirror partition.
func (p *Partition) CopyPosition() (CopyPosition, error) {
	l, err := p.logSoon()
	if err != nil {
		return CopyPosition{}, err
	}
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	_, err = p.leadsCopy()
	return positionOf(l), err
}

func (p *Partition) leadsCopy() (*partitionState, error) {
	s, err := p.usable()
	if err == nil && !s.follow.Copy() {
		err = ErrNotLeader
	}
	return s, err
}

// continues returns the state if this node leads a mirror partition that ends at from. leadership is held.
func (p *Partition) continues(l *storage.Log, from CopyPosition) (*partitionState, error) {
	s, err := p.leadsCopy()
	if at := positionOf(l); err == nil && (at.End != from.End || at.LastEpoch != from.LastEpoch && at.LastEpoch >= 0) {
		err = ErrCopyMoved
	}
	return s, err
}

// AppendCopied appends the complete batches that the source returned for a fetch at from. It returns the errors of an
// append, ErrEpochAhead or ErrCopyMoved.
func (p *Partition) AppendCopied(from CopyPosition, records []byte) error {
	l, err := p.logSoon()
	if err != nil {
		return err
	}
	var w wakeups
	err = p.appendCopied(l, from, records, &w)
	p.wake(&w)
	return p.Reason(l, err)
}

func (p *Partition) appendCopied(l *storage.Log, from CopyPosition, records []byte, w *wakeups) error {
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	s, err := p.continues(l, from)
	if err != nil {
		return err
	}
	count := int64(0)
	for h := range batch.EachHeader(records) {
		if h.LeaderEpoch > s.info.LeaderEpoch {
			return ErrEpochAhead
		}
		count += int64(h.NumRecords)
	}
	if err := p.host.admit(storage.OriginClient, len(records)); err != nil {
		return err
	}
	info, err := l.AppendAsFollower(p.host.wallMillis(), records)
	if err != nil || info.Bytes == 0 {
		return err
	}
	p.stats.MessagesIn.Add(count)
	p.stats.BytesIn.Add(int64(info.Bytes))
	p.appended(l, &AppendRequest{Acks: -1, Origin: storage.OriginCoordinator}, info, w)
	p.flushLater()
	return nil
}

// CutCopy truncates the mirror to the point where it diverges from the source. source is the end of the mirror's last
// epoch in the source's log.
func (p *Partition) CutCopy(from CopyPosition, source storage.EpochEnd) error {
	return p.rewindCopy(from, func(l *storage.Log) error {
		return l.TruncateTo(max(truncationOffset(source, from.End, l.EndOffsetForEpoch), 0))
	})
}

// RestartCopy discards all records, and continues mirroring at offset.
func (p *Partition) RestartCopy(from CopyPosition, offset int64) error {
	return p.rewindCopy(from, func(l *storage.Log) error { return l.Reset(offset) })
}

// rewindCopy removes records and resets the leader state, because the positions that the followers have reported are no
// longer valid.
func (p *Partition) rewindCopy(from CopyPosition, remove func(*storage.Log) error) error {
	l, err := p.logSoon()
	if err != nil {
		return err
	}
	w := wakeups{err: ErrNotLeader}
	p.leadership.Lock()
	s, err := p.continues(l, from)
	if err == nil {
		err = remove(l)
		p.mu.Lock()
		w.waiters = p.waiters.takeAll(nil)
		p.highWatermark.Store(max(min(p.highWatermark.Load(), l.LogEndOffset()), l.LogStartOffset()))
		p.leads = false
		p.assume(l, s, &w)
		p.committed(l, &w)
		p.mu.Unlock()
	}
	p.leadership.Unlock()
	p.wake(&w)
	return p.Reason(l, err)
}

// AdvanceCopyStart advances the log start offset towards the source's, but not beyond the local high watermark.
func (p *Partition) AdvanceCopyStart(start int64) error {
	l, err := p.logSoon()
	if err != nil {
		return err
	}
	p.leadership.RLock()
	_, err = p.leadsCopy()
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

// refusal returns the error for an append of this origin to a partition of a cluster link, or nil if the append is
// allowed.
func (s *partitionState) refusal(topic string, origin storage.Origin) error {
	switch {
	case s.follow == "" || s.follow == metadata.Promoted:
		return nil
	case origin == storage.OriginCoordinator && s.follow.Copy():
		return errNoMarker
	case origin == storage.OriginCoordinator:
		return nil
	case s.follow.InPromotion():
		return ErrNotLeader // a retriable error, so that producers keep their records
	}
	return metadata.CopyRefusal(topic, s.link)
}

// copyDivergence is like divergence, for a follower of a mirror partition. That follower may have been the leader
// before, and may have source epochs that this log hasn't reached. It must truncate them, because they may belong to a
// diverged history.
func copyDivergence(l *storage.Log, v view, offset int64, lastFetchedEpoch int32) (*storage.EpochEnd, error) {
	switch latest := l.LatestEpoch(); {
	case latest < 0:
		lastFetchedEpoch = -1
	case lastFetchedEpoch > latest && offset >= v.start:
		return &storage.EpochEnd{Epoch: latest, EndOffset: v.end}, nil
	}
	return divergence(l, v, offset, lastFetchedEpoch)
}
