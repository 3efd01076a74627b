package replica

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// CheckEpoch compares the leader epoch that a client knows with the current one (KIP-320): ErrFencedLeaderEpoch if the
// client's is older, ErrUnknownLeaderEpoch if it is newer. A negative epoch isn't checked.
func (p *Partition) CheckEpoch(currentLeaderEpoch int32) error {
	switch epoch := p.LeaderEpoch(); {
	case currentLeaderEpoch < 0 || currentLeaderEpoch == epoch:
		return nil
	case currentLeaderEpoch < epoch:
		return ErrFencedLeaderEpoch
	default:
		return ErrUnknownLeaderEpoch
	}
}

// Serving returns nil if this node can serve the partition as its leader. Otherwise it returns the reason:
// ErrNotLeader, why the partition was stopped, or why its log cannot be opened.
func (p *Partition) Serving() error {
	if _, err := p.logForClient(); err != nil {
		return err
	}
	s, err := p.usable()
	if err == nil && p.host.Metadata.Superseded(p.key.topic, p.key.partition, s.info.LeaderEpoch) {
		return ErrNotLeader
	}
	return err
}

// view is a consistent snapshot of a partition's offsets: start <= lastStable <= highWatermark <= end.
type view struct {
	start, lastStable, highWatermark, end int64
	// localStart is the local log start offset. The offsets from start up to localStart are only in the remote log. The
	// remote field is nil unless the partition is tiered.
	localStart int64
	remote     *metadata.RemoteLog
}

// view loads each offset once. The order of the loads makes the offsets consistent:
//
//   - The log start offset is loaded before the high watermark, so it can't be the larger of the two.
//   - The high watermark is loaded before the first unstable offset. A transaction that begins between these two loads
//     starts at or above the high watermark, and one that ends between them is already committed or aborted. So no
//     transaction is open below the smaller of the two offsets.
func (p *Partition) view(l *storage.Log) view {
	var v view
	v.start, v.localStart, v.remote = p.starts(l)
	v.highWatermark = max(v.start, v.localStart, p.highWatermark.Load())
	v.lastStable = v.highWatermark
	if first, open := l.FirstUnstableOffset(); open {
		v.lastStable = max(v.start, min(first, v.highWatermark))
	}
	v.end = max(v.highWatermark, l.LogEndOffset())
	return v
}

// withoutLostStart returns the view of consumers. If the oldest records are lost, their log starts after them, as it
// does after DeleteRecords. Followers and backups keep the earlier start, because the files may come back.
func (v view) withoutLostStart(l *storage.Log) view {
	if v.remote == nil {
		v.start = min(l.FirstSurvivingOffset(), v.highWatermark)
		v.lastStable = max(v.start, v.lastStable)
	}
	return v
}

// readable returns the exclusive upper bound of the offsets that a reader may see.
func (v view) readable(iso Isolation) int64 {
	if iso == ReadCommitted {
		return v.lastStable
	}
	return v.highWatermark
}

// emptyResult returns the result of a read that has found no records.
func (v view) emptyResult(r *ReadRequest) ReadResult {
	result := ReadResult{Records: noRecords(r.Offset), HighWatermark: v.highWatermark, LastStableOffset: v.lastStable,
		LogStartOffset: v.start}
	if r.Isolation == ReadCommitted {
		result.Aborted = []storage.AbortedTxn{}
	}
	return result
}

func noRecords(next int64) storage.Records { return storage.Records{Next: next, Release: func() {}} }

// Read returns records for a fetch, without waiting for new ones. It returns storage.ErrOffsetOutOfRange (below the log
// start offset or beyond the log end offset; rule FETCH-13 in docs/contributing/kafka-rules.md), ErrNotLeader,
// ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch, ErrUnknownTopicOrPartition, or the error with which the log failed. A
// read from tiered storage can also return ErrRemoteUnavailable or ErrRemotePending. With ErrRemotePending, the offsets
// in the result are valid.
func (p *Partition) Read(r ReadRequest) (ReadResult, error) {
	open := p.logForClient
	// ToLogEnd reads wait until the log is recovered. They usually come from a coordinator that is loading its state.
	if r.ToLogEnd {
		open = p.Log
	}
	l, err := open()
	if err != nil {
		return ReadResult{}, err
	}
	s := p.state.Load()
	asLeader := s.since >= 0 && p.host.mayLead()
	asFollower := r.FromFollower && p.host.registered() && p.found.mayServe()
	switch {
	case s.err != nil:
		return ReadResult{}, s.err
	case !asLeader && !asFollower && !r.ToLogEnd:
		return ReadResult{}, ErrNotLeader
	}
	if err := p.CheckEpoch(r.CurrentLeaderEpoch); err != nil {
		return ReadResult{}, err
	}
	if err := p.StartKnown(); err != nil && !r.ToLogEnd {
		return ReadResult{}, err
	}
	if r.Acknowledged {
		p.syncAcknowledged(l)
	}
	follows := s.info.Leader >= 0 && s.info.Leader != p.host.NodeID
	for {
		v := p.view(l)
		if !r.ToLogEnd { // a coordinator loads whatever is left
			v = v.withoutLostStart(l)
		}
		result, err := p.read(l, v, &r)
		if follows && r.FromFollower && stallsAtGap(l, v, &r, err) {
			result = v.emptyResult(&r)
			result.Redirect = new(s.info.Leader)
			return result, nil
		}
		if err == nil || !errors.Is(err, storage.ErrOffsetOutOfRange) || !p.localStartMoved(l, v) {
			return result, err
		}
	}
}

// localStartMoved reports whether local segments of a tiered partition have been deleted since v was loaded. Their
// records are now only in the object store, so a read or lookup that relied on v has to be repeated.
func (p *Partition) localStartMoved(l *storage.Log, v view) bool {
	return p.RemoteLog() != nil && l.LogStartOffset() != v.localStart
}

// lastStableUnknown reports whether a transaction may only seem open, because its marker is among damaged offsets that
// another replica can repair. A consumer would take its start for the end of the partition.
func (p *Partition) lastStableUnknown(l *storage.Log, v view) bool {
	if v.lastStable == v.highWatermark {
		return false
	}
	damaged := l.Unreadable()
	return len(damaged) > 0 && damaged[len(damaged)-1].End > v.lastStable && len(p.state.Load().info.Replicas) > 1
}

func (p *Partition) read(l *storage.Log, v view, r *ReadRequest) (result ReadResult, err error) {
	result = v.emptyResult(r)
	if p.lastStableUnknown(l, v) {
		if r.Isolation == ReadCommitted {
			return ReadResult{}, fmt.Errorf("%w: a transaction's marker may be missing from %v", storage.ErrDamaged, p.tp)
		}
		result.LastStableOffset = -1
	}
	if result.Diverging, err = divergence(l, v, r.Offset, r.LastFetchedEpoch); err != nil {
		return ReadResult{}, err
	}
	if result.Diverging != nil {
		return result, nil
	}
	upTo := v.readable(r.Isolation)
	if r.ToLogEnd {
		upTo = v.end
	}
	result.EndSegment = l.SegmentBaseOf(upTo)
	if r.Offset >= upTo {
		return result, nil
	}
	if r.Isolation == ReadCommitted {
		return p.readBetweenLosses(l, v, *r, upTo, result)
	}
	return p.readRecords(l, v, r, upTo, result)
}

// readBetweenLosses is like readRecords, but all records are on one side of each loss. A client drops a producer's
// batches from the start of an aborted transaction until it sees the abort marker, or the response ends. If a response
// listed a transaction whose marker is lost, and had batches from behind the loss, committed ones would be dropped.
func (p *Partition) readBetweenLosses(l *storage.Log, v view, r ReadRequest, upTo int64,
	empty ReadResult) (ReadResult, error) {
	for {
		end, ok := l.EndOfNextLoss(r.Offset)
		if !ok || end >= upTo {
			return p.readRecords(l, v, &r, upTo, empty)
		}
		result, err := p.readRecords(l, v, &r, end, empty)
		foundNoBatch := result.Records.Bytes == 0 && r.AtLeastOne
		if err != nil || !(foundNoBatch || result.Records.IsPlaceholder) {
			return result, err
		}
		result.Records.Release()
		r.Offset = end
	}
}

// readRecords adds the records below upTo to an empty result, from whichever tier has them.
func (p *Partition) readRecords(l *storage.Log, v view, r *ReadRequest, upTo int64,
	result ReadResult) (ReadResult, error) {
	offset := r.Offset
	if offset < v.localStart {
		if done, err := p.tiered().readRemote(l, v, r, upTo, &result); done {
			return result, err
		}
		offset = v.localStart
	}
	result.OlderSegment = l.SegmentBaseOf(offset) < result.EndSegment
	p.io.reads.Begin(p.host.NowMillis)
	records, err := l.ReadAsConsumer(offset, upTo, r.MaxBytes, r.AtLeastOne)
	p.io.reads.End(p.host.NowMillis)
	if err != nil {
		return ReadResult{}, p.Reason(l, err)
	}
	// A coordinator that loaded its state from corrupt bytes would act on it, although another replica is intact.
	if r.ToLogEnd && len(p.state.Load().info.Replicas) > 1 {
		if err := l.VerifyRead(offset, records); err != nil {
			records.Release()
			return ReadResult{}, err
		}
	}
	result.Records = records
	if r.Isolation == ReadCommitted && records.Bytes > 0 {
		aborted, err := l.AbortedTxns(offset, records.Next)
		if errors.Is(err, storage.ErrDamaged) && !records.MayBeTransactional() {
			err = nil // the outcomes that a later hole hides don't concern these records
		}
		if err != nil {
			records.Release()
			return ReadResult{}, p.Reason(l, err)
		}
		result.Aborted = append(result.Aborted, aborted...)
	}
	return result, nil
}

// CountSent adds to the metric of bytes sent to readers. The Read method can't count those bytes, because a long poll
// calls Read several times and sends only the last result.
func (p *Partition) CountSent(bytes int64) { p.stats.BytesOut.Add(bytes) }

// Offsets returns a consistent snapshot of the log start offset, high watermark and last stable offset, or zeros if the
// log can't be opened. It syncs the log first if necessary, so that all records acknowledged before the call are below
// the high watermark, unless followers haven't replicated them yet.
func (p *Partition) Offsets() (logStart, highWatermark, lastStable int64) {
	if l, err := p.Log(); err == nil {
		p.syncAcknowledged(l)
	}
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
// LOFF-11).
func (p *Partition) OffsetsKnown() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leads && p.leader.highWatermarkUncertain() {
		return ErrOffsetNotAvailable
	}
	return nil
}

// HighWatermarkPending reports whether OffsetsKnown fails now, but will succeed once the in-sync replicas have fetched.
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
	return p.lookUp(func(l *storage.Log, v view) (storage.TimestampOffset, error) {
		return p.tiered().offsetForTimestamp(l, v, timestampMillis, v.readable(iso))
	})
}

// MaxTimestamp returns the record with the largest timestamp below the high watermark; Offset is -1 if there is none
// (KIP-734). Like Read, it may return ErrRemotePending.
func (p *Partition) MaxTimestamp() (storage.TimestampOffset, error) {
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
	p.syncAcknowledged(l)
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

// Producers lists the producers that have state in the log.
func (p *Partition) Producers() []storage.ProducerInfo {
	l, err := p.Log()
	if err != nil {
		return nil
	}
	return l.Producers()
}

// TxnPoint reports whether a producer has an open transaction with the given producer epoch in this partition. It also
// returns the producer's current state in the log. Pass that state as AppendRequest.Verified when appending the
// producer's next transactional batch.
func (p *Partition) TxnPoint(producerID int64, epoch int16, sequence int32) (point storage.TxnPoint, ongoing bool) {
	l, err := p.Log()
	if err != nil {
		return storage.TxnPoint{}, false
	}
	return l.TxnPoint(producerID, epoch, sequence)
}

// Size returns the log's size in bytes.
func (p *Partition) Size() int64 {
	l, err := p.logForClient()
	if err != nil {
		return 0
	}
	return l.Size()
}

// Dir returns the log's directory, or "" if the log cannot be opened (yet).
func (p *Partition) Dir() string {
	l, err := p.logForClient()
	if err != nil {
		return ""
	}
	return l.Dir()
}
