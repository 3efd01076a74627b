package replica

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage"
)

// Read returns records for a fetch, without waiting for new ones. It returns storage.ErrOffsetOutOfRange (below the log
// start offset or beyond the log end offset; rule FETCH-13 in docs/contributing/kafka-rules.md), ErrNotLeader,
// ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch, ErrUnknownTopicOrPartition, or the error with which the log failed. A
// read from tiered storage can also return ErrRemoteUnavailable, ErrRemotePending or ErrMemoryPending. With the last
// two, the offsets in the result are valid.
func (p *Partition) Read(r ReadRequest) (ReadResult, error) {
	open := p.logForClient
	if r.Reader == ReaderCoordinator {
		open = p.Log
	}
	l, err := open()
	if err != nil {
		return ReadResult{}, err
	}

	s := p.state.Load()
	if err := p.checkRead(s, &r); err != nil {
		return ReadResult{}, err
	}
	if r.Acknowledged {
		p.syncAcknowledged()
	}

	mayRedirect := r.FromFollower && s.followsOther(p.host.NodeID)
	for {
		v := p.view(l)
		if r.Reader != ReaderCoordinator { // a coordinator loads whatever is left
			v = v.withoutLostStart(l)
		}
		result, err := p.read(l, v, &r)

		if mayRedirect && (stallsAtDamage(l, v, &r, err) || failsBelowLocalLog(&r, err)) {
			result = v.emptyResult(&r)
			result.Redirect = new(s.info.Leader)
			return result, nil
		}
		if errors.Is(err, storage.ErrOffsetOutOfRange) && p.localStartMoved(l, v) {
			continue
		}
		return result, err
	}
}

// failsBelowLocalLog reports whether a consumer's read has failed at offsets that a follower doesn't have on disk. That
// is no evidence of a loss: a follower learns of a deletion from its leader, possibly before its metadata shows it. The
// leader knows, and doesn't send the consumer back.
func failsBelowLocalLog(r *ReadRequest, err error) bool {
	isConsumer := !r.Unmetered
	return isConsumer && errors.Is(err, ErrRemoteUnavailable)
}

// checkRead returns an error unless this replica may serve the read.
func (p *Partition) checkRead(s *partitionState, r *ReadRequest) error {
	asLeader := s.isLeader() && p.host.mayLead()
	asFollower := r.FromFollower && p.host.registered() && p.found.mayServe()
	switch {
	case s.err != nil:
		return s.err
	case !asLeader && !asFollower && r.Reader.readsCommitted():
		return ErrNotLeader
	}

	if err := p.CheckEpoch(r.CurrentLeaderEpoch); err != nil {
		return err
	}
	if !r.Reader.readsCommitted() {
		return nil
	}
	return p.StartKnown()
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
	mayHideMarker := l.Integrity().UnresolvedHoles().End() > v.lastStable
	return mayHideMarker && len(p.state.Load().info.Replicas) > 1
}

// read performs one attempt of Read, within the offsets of v.
func (p *Partition) read(l *storage.Log, v view, r *ReadRequest) (ReadResult, error) {
	result := v.emptyResult(r)
	if p.lastStableUnknown(l, v) {
		if r.Isolation == ReadCommitted {
			return ReadResult{}, fmt.Errorf("%w: a transaction's marker may be missing from %v", storage.ErrDamaged, p.tp)
		}
		result.LastStableOffset = -1
	}

	diverging, err := divergence(l, v, r.Offset, r.LastFetchedEpoch)
	if err != nil {
		return ReadResult{}, err
	}
	if diverging != nil {
		result.Diverging = diverging // FETCH-29
		return result, nil
	}

	upTo := v.readable(r.Isolation)
	if !r.Reader.readsCommitted() {
		upTo = v.end
	}
	result.EndSegment = l.SegmentBaseOf(upTo)

	switch {
	case r.Offset >= upTo:
		return result, nil
	case p.awaitsReplay(l, r):
		return result, ErrRemotePending
	case r.Isolation == ReadCommitted:
		return p.readBetweenLosses(l, v, *r, upTo, result)
	default:
		return p.readRecords(l, v, r, upTo, result)
	}
}

// readBetweenLosses is like readRecords, but all records are on one side of each loss. A client drops a producer's
// batches from the start of an aborted transaction until it sees the abort marker, or the response ends. If a response
// listed a transaction whose marker is lost, and had batches from behind the loss, committed ones would be dropped.
func (p *Partition) readBetweenLosses(l *storage.Log, v view, r ReadRequest, upTo int64,
	empty ReadResult) (ReadResult, error) {
	for {
		later := l.Integrity().Lost().EndingAbove(r.Offset)
		if len(later) == 0 || later[0].End >= upTo {
			return p.readRecords(l, v, &r, upTo, empty)
		}

		lossEnd := later[0].End
		result, err := p.readRecords(l, v, &r, lossEnd, empty)
		if err != nil {
			return result, err
		}
		foundNoBatch := result.Records.Bytes == 0 && r.AtLeastOne
		if !foundNoBatch && !result.Records.IsPlaceholder {
			return result, nil
		}

		// No records are left in front of this loss, so continue behind it.
		result.Records.Release()
		r.Offset = lossEnd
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
		offset = v.localStart // tiered storage has no more records
	}

	result.OlderSegment = l.SegmentBaseOf(offset) < result.EndSegment
	p.io.reads.Begin(p.host.NowMillis)
	records, err := r.readLocal(l, offset, upTo)
	p.io.reads.End(p.host.NowMillis)
	if err != nil {
		return ReadResult{}, p.Reason(l, err)
	}
	result.Records = records

	// A coordinator that loaded its state from corrupt bytes would act on it, although another replica is intact.
	if r.Reader == ReaderCoordinator && len(p.state.Load().info.Replicas) > 1 {
		if err := l.VerifyRead(offset, records); err != nil {
			records.Release()
			return ReadResult{}, err
		}
	}

	// Aborted records are sent like any others. The client drops them, by this list (FETCH-17).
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

func (r *ReadRequest) readLocal(l *storage.Log, offset, upTo int64) (storage.Records, error) {
	if r.Reader == ReaderBackup {
		return l.ReadAsBackup(offset, upTo, r.MaxBytes, r.AtLeastOne)
	}
	return l.ReadAsConsumer(offset, upTo, r.MaxBytes, r.AtLeastOne)
}

// CountSent adds to the metric of bytes sent to readers. The Read method can't count those bytes, because a long poll
// calls Read several times and sends only the last result.
func (p *Partition) CountSent(bytes int64) { p.stats.BytesOut.Add(bytes) }
