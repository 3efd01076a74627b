package replica

import (
	"fmt"

	"github.com/kbroker/kbroker/storage"
)

// Append appends one batch as the partition's leader. With Acks -1, the caller must use AwaitCommitted to find out when
// the records are committed. Append returns the errors of a log append, ErrNotEnoughReplicas (with Acks -1; nothing was
// appended), ErrNotLeader, ErrUnknownTopicOrPartition (the partition was deleted), or ErrShuttingDown.
func (p *Partition) Append(r AppendRequest) (storage.AppendInfo, error) {
	var done [1]storage.Appended
	p.AppendBatches([]AppendRequest{r}, done[:])
	return done[0].Info, done[0].Err
}

// AppendBatches appends up to storage.MaxBatchesPerAppend batches in order. It sets done[i] to the result of rs[i], as
// if Append had been called for each in turn. The requests may differ only in Batch and Verified.
func (p *Partition) AppendBatches(rs []AppendRequest, done []storage.Appended) {
	l, err := p.logFor(rs[0].Origin)
	if err != nil {
		rejectAll(done, err)
		return
	}

	w := wakeups{mayServe: rs[0].SinglePartition}
	leaderEpoch := p.appendAsLeader(l, rs, done, &w)
	p.wake(&w)

	for i := range done {
		done[i].Info.LeaderEpoch = leaderEpoch
		if done[i].Err != nil {
			done[i].Err = p.Reason(l, done[i].Err)
		}
	}
}

// appendAsLeader is the part of AppendBatches during which the leader can't change. It returns the leader epoch of the
// append, or 0 if the batches didn't reach the log.
func (p *Partition) appendAsLeader(l *storage.Log, rs []AppendRequest, done []storage.Appended,
	w *wakeups) (leaderEpoch int32) {
	p.leadership.RLock()
	defer p.leadership.RUnlock()

	s, err := p.checkAppend(l, rs)
	if err != nil {
		rejectAll(done, err)
		return 0
	}

	leaderEpoch = s.info.LeaderEpoch
	p.writeBatches(l, leaderEpoch, rs, done)

	// This comes first, because appended needs the local log start offset, which reportLogStart replaces.
	written, lastAccepted := combineResults(done)
	if remote := s.remote(); remote != nil {
		reportLogStart(remote, done)
	}

	r := &rs[0]
	switch {
	case written.Bytes > 0:
		p.stats.MessagesIn.Add(written.LastOffset - written.FirstOffset + 1)
		p.stats.BytesIn.Add(int64(written.Bytes))
		p.appended(l, r, written, w)
		if r.Lazy && p.host.Fsync {
			p.flusher.schedule(LazySyncMillis)
		} else {
			p.flusher.appended()
		}
	case lastAccepted >= 0:
		p.acceptedDuplicates(l, r, lastAccepted, w)
	}
	return leaderEpoch
}

// acceptedDuplicates handles an append that has only duplicates. The log hasn't grown, but their records are
// acknowledged like new ones.
func (p *Partition) acceptedDuplicates(l *storage.Log, r *AppendRequest, lastOffset int64, w *wakeups) {
	p.mu.Lock()
	p.flusher.recordAcknowledged(r, lastOffset)
	knownToLeader := lastOffset < p.leader.end
	p.mu.Unlock()

	// An original stays in the log if its append has failed only in the sync for flush.messages.
	if !knownToLeader {
		p.appended(l, r, storage.AppendInfo{LastOffset: lastOffset, Bytes: unknownBytes}, w)
	}
}

// checkAppend returns the partition's state if the batches may be passed to the log, which validates their contents.
// The leadership lock is held for reading.
func (p *Partition) checkAppend(l *storage.Log, rs []AppendRequest) (*partitionState, error) {
	s, err := p.usable()
	if err == nil {
		err = s.checkMirrorAppend(p.tp.Topic, rs[0].Origin)
	}
	if err != nil {
		// The client may have learned that this node is the leader before the node itself did. Record the rejection, because
		// the client's next batch may be accepted and must not overtake this one.
		recordRejected(l, rs)
		return nil, err
	}

	if required := rs[0].LeaderEpoch; required != nil && *required != s.info.LeaderEpoch {
		return nil, ErrFencedLeaderEpoch
	}

	if err := p.admit(l, s, rs); err != nil {
		recordRejected(l, rs)
		return nil, err
	}
	return s, nil
}

// admit returns an error unless enough replicas are in sync and there is disk space. It also delays the producers whose
// sequence numbers can't be checked until another replica has repaired the log.
func (p *Partition) admit(l *storage.Log, s *partitionState, rs []AppendRequest) error {
	if rs[0].Acks == acksAll && len(s.info.ISR) < s.minISR {
		return ErrNotEnoughReplicas // PROD-22
	}

	repairable := len(s.info.Replicas) > 1
	bytes := 0
	for i := range rs {
		r := &rs[i]
		if repairable && r.Origin == storage.OriginClient && l.MayMissBatchesOf(&r.Batch.Header) {
			return fmt.Errorf("%w: the producer's latest batches may be missing from %v", storage.ErrDamaged, p.tp)
		}
		bytes += len(r.Batch.Bytes())
	}
	return p.host.admit(l, p.writerOf(&rs[0]), bytes)
}

// recordRejected tells the log that these batches were rejected, so that it doesn't let later batches of the same
// producers overtake the retries.
func recordRejected(l *storage.Log, rs []AppendRequest) {
	for i := range rs {
		if rs[i].Origin == storage.OriginClient {
			l.RecordRejectedBatch(&rs[i].Batch.Header)
		}
	}
}

func rejectAll(done []storage.Appended, err error) {
	for i := range done {
		done[i] = storage.Appended{Err: err}
	}
}

// writeBatches has the log validate and write the batches, and stores its results in done.
func (p *Partition) writeBatches(l *storage.Log, leaderEpoch int32, rs []AppendRequest, done []storage.Appended) {
	var few [storage.MaxBatchesPerAppend]storage.LeaderAppend // a fixed-size array avoids a heap allocation
	batches := few[:len(rs)]
	clock := p.host.wallClock()
	now := clock()
	for i := range rs {
		batches[i] = storage.LeaderAppend{
			NowMillis:   now,
			WallMillis:  clock,
			LeaderEpoch: leaderEpoch,
			Origin:      rs[0].Origin,
			BumpedEpoch: rs[0].BumpedEpoch,
			Verified:    rs[i].Verified,
			Batch:       rs[i].Batch,
		}
	}

	p.io.writes.Begin(p.host.NowMillis)
	l.AppendBatches(batches, done)
	p.io.writes.End(p.host.NowMillis)
}

// combineResults describes the batches that were written, which are contiguous, as one. written.Bytes is 0 if there are
// none. lastAccepted is the last offset returned to the producers, including for duplicates, or -1 if there is none.
func combineResults(done []storage.Appended) (written storage.AppendInfo, lastAccepted int64) {
	lastAccepted = -1
	for i := range done {
		if done[i].Err != nil {
			continue
		}
		info := &done[i].Info
		lastAccepted = max(lastAccepted, info.LastOffset)
		if info.Duplicate {
			continue
		}

		if written.Bytes == 0 {
			written = *info
		} else {
			written.LastOffset = info.LastOffset
			written.Bytes += info.Bytes
		}
	}
	return written, lastAccepted
}

// appended advances the high watermark as far as possible after an append, starts a sync if the durability mode
// requires one, and collects the watchers and waiters to wake.
func (p *Partition) appended(l *storage.Log, r *AppendRequest, info storage.AppendInfo, w *wakeups) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.flusher.recordAcknowledged(r, info.LastOffset)

	// In two cases, every delayed fetch must check the partition regardless of fetch.min.bytes. A transaction marker can
	// advance the last stable offset past earlier records, and a segment roll completes all delayed fetches (rule FETCH-10
	// in docs/contributing/kafka-rules.md).
	mayBeMarker := r.Origin != storage.OriginClient
	rolled := info.FirstOffset > info.LogStartOffset && l.SegmentBaseOf(info.LastOffset) >= info.FirstOffset
	bytes := int64(info.Bytes)
	if mayBeMarker || rolled {
		bytes = unknownBytes
	}

	oldHighWatermark := p.leader.highWatermark
	w.readable = p.leader.appended(info.LastOffset+1, bytes)
	if !r.Lazy {
		p.startSync(l)
	}

	// A concurrent append of a later batch may have got here first, and already moved the high watermark past this batch.
	alreadyCommitted := info.LastOffset < oldHighWatermark
	if p.leader.highWatermark != oldHighWatermark || alreadyCommitted {
		p.publishHighWatermark(l, w)
		return
	}
	// Nothing was committed, so only the followers have more to read.
	p.watchers.followers.collect(w)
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

// Producers lists the producers that have state in the log.
func (p *Partition) Producers() []storage.ProducerInfo {
	l, err := p.Log()
	if err != nil {
		return nil
	}
	return l.Producers()
}
