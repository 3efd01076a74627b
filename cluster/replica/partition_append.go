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
	w := wakeups{singlePartition: rs[0].SinglePartition}
	p.append(l, rs, done, &w)
	p.wake(&w)
	for i := range done {
		done[i].Info.LeaderEpoch = w.epoch
		if done[i].Err != nil {
			done[i].Err = p.Reason(l, done[i].Err)
		}
	}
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

func (p *Partition) append(l *storage.Log, rs []AppendRequest, done []storage.Appended, w *wakeups) {
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	s, err := p.usable()
	if err == nil {
		err = s.checkMirrorAppend(p.tp.Topic, rs[0].Origin)
	}
	if err != nil {
		// The client may have learned that this node is the leader before the node itself did. Record the rejection, because
		// the client's next batch may be accepted and must not overtake this one.
		recordRejected(l, rs)
		rejectAll(done, err)
		return
	}
	r := &rs[0]
	if r.LeaderEpoch != nil && *r.LeaderEpoch != s.info.LeaderEpoch {
		rejectAll(done, ErrFencedLeaderEpoch)
		return
	}
	if err := p.admit(l, s, rs); err != nil {
		recordRejected(l, rs)
		rejectAll(done, err)
		return
	}
	w.epoch = s.info.LeaderEpoch
	var few [storage.MaxBatchesPerAppend]storage.LeaderAppend // a fixed-size array avoids a heap allocation
	batches, now := few[:len(rs)], p.host.wallMillis()
	for i := range rs {
		batches[i] = storage.LeaderAppend{NowMillis: now, LeaderEpoch: s.info.LeaderEpoch, Origin: r.Origin,
			Verified: rs[i].Verified, BumpedEpoch: r.BumpedEpoch, Batch: rs[i].Batch}
	}
	p.io.writes.Begin(p.host.NowMillis)
	l.AppendBatches(batches, done)
	p.io.writes.End(p.host.NowMillis)
	info, lastOffset := combineResults(done)
	if remote := s.remote(); remote != nil {
		reportLogStart(remote, done)
	}
	if lastOffset < 0 {
		return
	}
	if info.Bytes == 0 {
		p.mu.Lock()
		p.flusher.recordAcknowledged(r, lastOffset)
		p.mu.Unlock()
		return
	}
	p.stats.MessagesIn.Add(info.LastOffset - info.FirstOffset + 1)
	p.stats.BytesIn.Add(int64(info.Bytes))
	p.appended(l, r, info, w)
	if r.Lazy && p.host.Fsync {
		p.flusher.schedule(LazySyncMillis)
		return
	}
	p.flusher.appended()
}

// admit returns an error unless enough replicas are in sync and there is disk space. It also delays the producers whose
// sequence numbers can't be checked until another replica has repaired the log.
func (p *Partition) admit(l *storage.Log, s *partitionState, rs []AppendRequest) error {
	if rs[0].Acks == -1 && len(s.info.ISR) < s.minISR {
		return ErrNotEnoughReplicas
	}
	bytes := 0
	for i := range rs {
		if len(s.info.Replicas) > 1 && rs[i].Origin == storage.OriginClient && l.MayMissBatchesOf(&rs[i].Batch.Header) {
			return fmt.Errorf("%w: the producer's latest batches may be missing from %v", storage.ErrDamaged, p.tp)
		}
		bytes += len(rs[i].Batch.Bytes())
	}
	return p.host.admit(rs[0].Origin, bytes)
}

// combineResults combines the results of the appended batches, which are contiguous. info.Bytes is 0 if nothing was
// appended. lastOffset is the last offset returned to the producers, including for duplicates, or -1 if there is none.
func combineResults(done []storage.Appended) (info storage.AppendInfo, lastOffset int64) {
	lastOffset = -1
	for i := range done {
		d := &done[i]
		if d.Err != nil {
			continue
		}
		lastOffset = max(lastOffset, d.Info.LastOffset)
		switch {
		case d.Info.Duplicate:
		case info.Bytes == 0:
			info = d.Info
		default:
			info.LastOffset = d.Info.LastOffset
			info.Bytes += d.Info.Bytes
		}
	}
	return info, lastOffset
}

// appended advances the high watermark as far as possible after an append, starts a sync if the durability mode
// requires one, and collects the watchers and waiters to wake.
func (p *Partition) appended(l *storage.Log, r *AppendRequest, info storage.AppendInfo, w *wakeups) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.flusher.recordAcknowledged(r, info.LastOffset)
	before := p.leader.highWatermark
	bytes := int64(info.Bytes)
	rolled := info.FirstOffset > info.LogStartOffset && l.SegmentBaseOf(info.LastOffset) >= info.FirstOffset
	if r.Origin != storage.OriginClient || rolled {
		// Report 0 bytes, which makes every delayed fetch check the partition regardless of fetch.min.bytes. That is needed
		// because a transaction marker can advance the last stable offset past earlier records, and because a segment roll
		// completes all delayed fetches (rule FETCH-10 in docs/contributing/kafka-rules.md).
		bytes = 0
	}
	w.readable = p.leader.appended(info.LastOffset+1, bytes)
	if !r.Lazy {
		p.startSync(l)
	}
	// A concurrent append of a later batch may have got here first, and already moved the high watermark past this batch.
	if p.leader.highWatermark != before || info.LastOffset < before {
		p.publishHighWatermark(l, w)
		return
	}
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
