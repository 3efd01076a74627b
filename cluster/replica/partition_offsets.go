package replica

import "github.com/kbroker/kbroker/storage"

// Offsets returns a consistent snapshot of the log start offset, high watermark and last stable offset, or zeros if the
// log can't be opened. It syncs the log first if necessary, so that all records acknowledged before the call are below
// the high watermark, unless followers haven't replicated them yet.
func (p *Partition) Offsets() (logStart, highWatermark, lastStable int64) {
	p.syncAcknowledged()
	return p.OffsetsNoSync()
}

// OffsetsNoSync is like Offsets, but doesn't sync. It is for callers that don't need to see their own writes.
func (p *Partition) OffsetsNoSync() (logStart, highWatermark, lastStable int64) {
	l, err := p.Log()
	if err != nil {
		return 0, 0, 0
	}
	v := p.view(l).withoutLostStart(l)
	return v.start, v.highWatermark, v.lastStable
}

// LogRange returns the log start offset and the log end offset, or an error if the log can't be opened. Unlike with
// Offsets, the range includes oldest segments that are lost.
func (p *Partition) LogRange() (start, end int64, err error) {
	l, err := p.Log()
	if err != nil {
		return 0, 0, err
	}
	start = p.logStart(l) // load the start offset first, so that it can't exceed the end offset
	return start, max(start, l.LogEndOffset()), nil
}

// LogEndOffset returns the offset of the next record, or 0 if the log can't be opened.
func (p *Partition) LogEndOffset() int64 {
	l, err := p.Log()
	if err != nil {
		return 0
	}
	return l.LogEndOffset()
}

var noTimestampOffset = storage.TimestampOffset{Offset: -1, TimestampMillis: -1, LeaderEpoch: -1}

// OffsetsKnown returns ErrOffsetNotAvailable while a new leader's high watermark may be lower than the previous
// leader's. Requests for the latest offset and lookups by timestamp are rejected during that time (KIP-207; rule
// LOFF-11). So they are after a mirror was truncated, until its followers know that.
func (p *Partition) OffsetsKnown() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leads && (p.leader.highWatermarkUncertain() || p.rewindUncertain()) {
		return ErrOffsetNotAvailable
	}
	return nil
}

// HighWatermarkPending reports whether a new leader will know its high watermark once its in-sync replicas fetch.
// Below min.insync.replicas the high watermark doesn't advance, so there is nothing to wait for.
func (p *Partition) HighWatermarkPending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leads && p.leader.highWatermarkUncertain() && !p.leader.belowMinISR()
}

// OffsetForTimestamp returns the first record that has the given or a later timestamp and is visible at the isolation
// level. Offset is -1 if there is none (rules LOFF-03 and LOFF-04). The method also works on a follower; the caller
// must check whether that is allowed. Like Read, it may return ErrRemotePending.
func (p *Partition) OffsetForTimestamp(timestampMillis int64, iso Isolation) (storage.TimestampOffset, error) {
	p.syncAcknowledged()
	return p.OffsetForTimestampNoSync(timestampMillis, iso)
}

// OffsetForTimestampNoSync is like OffsetForTimestamp, but doesn't sync acknowledged records first.
func (p *Partition) OffsetForTimestampNoSync(timestampMillis int64, iso Isolation) (storage.TimestampOffset, error) {
	return p.lookUp(func(l *storage.Log, v view) (storage.TimestampOffset, error) {
		return p.tiered().offsetForTimestamp(l, v, timestampMillis, v.readable(iso))
	})
}

// MaxTimestamp returns the record with the largest timestamp below the high watermark; Offset is -1 if there is none
// (KIP-734). Like Read, it may return ErrRemotePending.
func (p *Partition) MaxTimestamp() (storage.TimestampOffset, error) {
	p.syncAcknowledged()
	return p.MaxTimestampNoSync()
}

// MaxTimestampNoSync is like MaxTimestamp, but doesn't sync acknowledged records first.
func (p *Partition) MaxTimestampNoSync() (storage.TimestampOffset, error) {
	return p.lookUp(p.tiered().maxTimestamp)
}

func (p *Partition) lookUp(find func(*storage.Log, view) (storage.TimestampOffset, error)) (storage.TimestampOffset,
	error) {
	l, err := p.logForClient()
	if err != nil {
		return noTimestampOffset, err
	}
	if err := p.state.Load().err; err != nil {
		return noTimestampOffset, err
	}
	for {
		v := p.view(l)
		found, err := find(l, v)
		if err != nil {
			return noTimestampOffset, p.Reason(l, err)
		}
		if !p.localStartMoved(l, v) {
			return found, nil
		}
	}
}

// EpochOf returns the leader epoch of the record at offset, or the latest epoch if offset is the log's end; -1 if
// unknown.
func (p *Partition) EpochOf(offset int64) int32 {
	l, err := p.Log()
	if err != nil {
		return -1
	}
	return l.EpochOf(offset)
}

// EndOffsetForEpoch returns the largest known epoch that isn't above the given one, with its end offset (rules LOFF-13
// and LOFF-14).
func (p *Partition) EndOffsetForEpoch(epoch int32) storage.EpochEnd {
	l, err := p.Log()
	if err != nil {
		return storage.EpochEnd{Epoch: -1, EndOffset: -1}
	}
	return l.EndOffsetForEpoch(epoch)
}
