package storage

import (
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/batch"
)

// dedupWindow is the number of batches whose metadata is cached for each producer. If a producer resends one of these
// batches, the duplicate is acknowledged but not appended (rule IDEM-03 in kafka-rules.md). An idempotent producer has
// at most this many batches in flight per partition.
const dedupWindow = 5

// batchMetadata is the cached metadata of a producer's batch (Kafka's BatchMetadata).
type batchMetadata struct {
	lastOffset, timestamp int64
	lastSequence, delta   int32
}

func (b batchMetadata) firstSequence() int32 {
	if b.lastSequence == batch.NoSequence {
		return batch.NoSequence
	}
	if b.lastSequence >= b.delta {
		return b.lastSequence - b.delta
	}
	return math.MaxInt32 - (b.delta - b.lastSequence) + 1
}

// TxnPoint captures a producer's state in a log before the broker asks the transaction coordinator to verify that the
// partition is part of the transaction. The subsequent append may open a transaction in this log only if the state is
// unchanged, which proves that no marker was written in between (TXN-20; Kafka's VerificationStateEntry).
type TxnPoint struct {
	epoch  int16
	marker int64 // offset after the producer's last marker, or 0 if none since startup
	// lastOffset is that of the producer's last batch. It is set only in OngoingTxn.Unchanged.
	lastOffset int64
	// FromZero is true if the producer's epoch is bumped for each transaction (KIP-890). If the log has no state for such
	// a producer, its next batch must have sequence 0. Any other sequence means that records were lost.
	FromZero bool
}

// AfterMarker returns the offset after the producer's last marker. It is 0 if the log has none.
func (p TxnPoint) AfterMarker() int64 { return p.marker }

// point returns the producer's TxnPoint; p may be nil.
func (p *producer) point() TxnPoint {
	if p == nil {
		return TxnPoint{epoch: batch.NoProducerEpoch}
	}
	return TxnPoint{epoch: p.epoch, marker: p.afterMarker}
}

func (p TxnPoint) same(o TxnPoint) bool { return p.epoch == o.epoch && p.marker == o.marker }

// producer is the state of one producer ID in one log (Kafka's ProducerStateEntry).
type producer struct {
	id               int64
	epoch            int16
	doubt            doubt // as of the last batch, marker or snapshot; see producerState.doubtAbout
	coordinatorEpoch int32
	lastTimestamp    int64 // timestamp of the last batch or marker
	seenMillis       int64 // time of the last append or snapshot load; used for expiration
	txnFirstOffset   int64 // -1 if there is no open transaction
	afterMarker      int64 // the offset after the producer's last marker
	// supersededEnd is the offset after its last batch of an earlier epoch, or 0 if that is unknown. Snapshots omit it.
	supersededEnd int64
	// batches are the producer's latest batches, oldest first, at most dedupWindow of them. This is a slice rather than an
	// array to save memory, because many producers send only one batch.
	batches      []batchMetadata
	older, newer *producer // neighbours in the list of idle producers
}

// inTxn reports whether the producer has an open transaction in this log.
func (p *producer) inTxn() bool { return p.txnFirstOffset >= 0 }

// last returns the producer's latest batch, and false if it has none in its current epoch.
func (p *producer) last() (batchMetadata, bool) {
	if len(p.batches) == 0 {
		return batchMetadata{lastOffset: -1, timestamp: noTimestamp, lastSequence: batch.NoSequence}, false
	}
	return p.batches[len(p.batches)-1], true
}

func (p *producer) add(b batchMetadata) {
	switch n := len(p.batches); {
	case n == dedupWindow:
		copy(p.batches, p.batches[1:])
		p.batches = p.batches[:n-1]
	case n == 1 && cap(p.batches) == 1:
		p.batches = append(make([]batchMetadata, 0, dedupWindow), p.batches...)
	}
	p.batches = append(p.batches, b)
}

// duplicateOf returns the cached batch that has the same epoch and sequences, if there is one. A batch of an ended
// transaction doesn't count. No client waits for its retry, and after a rollback, a coordinator may give its epoch to
// a producer with other records. p may be nil.
func (p *producer) duplicateOf(h *batch.Header) (batchMetadata, bool) {
	b, isCached := p.batchWithSequencesOf(h)
	if !isCached {
		return b, false
	}
	inOpenTxn := p.inTxn() && p.txnFirstOffset <= b.lastOffset
	return b, inOpenTxn || !h.IsTransactional()
}

// batchWithSequencesOf is like duplicateOf, but includes the batches of ended transactions.
func (p *producer) batchWithSequencesOf(h *batch.Header) (batchMetadata, bool) {
	if p == nil || p.epoch != h.ProducerEpoch {
		return batchMetadata{}, false
	}
	lastSequence := h.LastSequence()
	for _, b := range p.batches {
		if b.lastSequence == lastSequence && b.firstSequence() == h.BaseSequence {
			return b, true
		}
	}
	return batchMetadata{}, false
}

// openTxn is a transaction that has records in this log. last is the offset of its marker, or -1 while it is open.
type openTxn struct{ producerID, first, last int64 }

// completedTxn is a transaction that a marker just ended.
type completedTxn struct {
	openTxn
	aborted bool
}

// producerState is the producer and transaction state of a log (Kafka's ProducerStateManager). It is guarded by Log.mu,
// except for firstUnstable and hasUnstable, which readers load without a lock.
type producerState struct {
	tp           TopicPartition
	maxProducers int
	expiryMillis int64
	producers    map[int64]*producer
	idle         idleProducers
	// The list open has the transactions without a marker. The list unreplicated has those whose marker isn't below the
	// high watermark yet. Both are sorted by first offset.
	open, unreplicated []openTxn
	// expected maps producer IDs to the lowest sequence number seen, for each producer whose next one isn't known. These
	// numbers come from batches that are being verified with the transaction coordinator, or that were rejected with a
	// retriable error. Batches with higher numbers are rejected, so that they can't overtake the first batch.
	expected map[int64]expectedSequence
	// end is the offset after the last batch that was applied.
	end int64
	// gapEnd is the end of the last offset gap between the batches that were applied since the last reset, or 0.
	gapEnd int64
	// firstUnstable is the smallest first offset in open and unreplicated, or -1 if both are empty.
	firstUnstable atomic.Int64
	hasUnstable   atomic.Bool // whether unreplicated has entries
	// rebuilding is set while the state is being rebuilt. Until it is cleared, firstUnstable and hasUnstable keep their
	// old values.
	rebuilding bool
	// snapshots are the offsets of the existing snapshot files, ascending.
	snapshots []int64
	// snapshotBytes is the size of the latest snapshot that this process has written.
	snapshotBytes int64
}

func (s *producerState) reset(end int64) {
	s.producers, s.idle = nil, idleProducers{}
	s.open, s.unreplicated = nil, nil
	s.end = end
	s.gapEnd = 0
	s.publish()
}

// publish updates the fields that readers load without a lock.
func (s *producerState) publish() {
	if s.rebuilding {
		return
	}
	first := int64(-1)
	if len(s.open) > 0 {
		first = s.open[0].first
	}
	if len(s.unreplicated) > 0 && (first < 0 || s.unreplicated[0].first < first) {
		first = s.unreplicated[0].first
	}
	s.firstUnstable.Store(first)
	s.hasUnstable.Store(len(s.unreplicated) > 0)
}

// apply updates the state for a batch that is in the log. m is the batch's transaction marker, or nil. If the batch
// ends a transaction, it returns that transaction and the last stable offset to store in its transaction index entry.
func (s *producerState) apply(now int64, h *batch.Header, m *marker) (txn completedTxn, lastStable int64, ends bool) {
	s.advancePast(h)
	controlWithoutMarker := h.IsControl() && m == nil // for example, compaction has emptied it
	if !h.HasProducerID() || controlWithoutMarker {
		return completedTxn{}, 0, false
	}

	p := s.producers[h.ProducerID]
	remaining := s.doubtAfter(p, h)
	if p == nil {
		p = s.addProducer(now, h)
	}
	p.doubt = remaining
	if p.epoch != h.ProducerEpoch { // sequence numbers start again in each epoch
		if last, ok := p.last(); ok {
			p.supersededEnd = last.lastOffset + 1
		}
		p.epoch = h.ProducerEpoch
		p.batches = p.batches[:0]
	}
	p.lastTimestamp = h.MaxTimestamp

	if m != nil {
		txn, lastStable, ends = s.applyMarker(p, h, m)
	} else {
		s.applyRecords(p, h)
	}
	s.touch(p, now) // last, because it depends on whether a transaction is open
	return txn, lastStable, ends
}

// addProducer creates the state of the producer that has sent a batch.
func (s *producerState) addProducer(now int64, h *batch.Header) *producer {
	if s.producers == nil {
		s.producers = map[int64]*producer{}
	}
	p := &producer{id: h.ProducerID, epoch: h.ProducerEpoch, coordinatorEpoch: -1, txnFirstOffset: -1}
	s.producers[h.ProducerID] = p
	s.expire(now, 2) // evict up to two idle producers per new one, so that they can't accumulate
	return p
}

// applyRecords caches a batch for the detection of duplicates. A producer's first transactional batch opens a
// transaction, which holds back the last stable offset.
func (s *producerState) applyRecords(p *producer, h *batch.Header) {
	p.add(batchMetadata{lastOffset: h.LastOffset(), timestamp: h.MaxTimestamp, lastSequence: h.LastSequence(),
		delta: h.LastOffsetDelta})
	delete(s.expected, p.id)

	if h.IsTransactional() && !p.inTxn() {
		p.txnFirstOffset = h.BaseOffset
		s.open = append(s.open, openTxn{producerID: h.ProducerID, first: h.BaseOffset, last: -1})
		s.publish()
	}
}

// applyMarker ends the producer's open transaction, if it has one. Its results are those of apply.
func (s *producerState) applyMarker(p *producer, h *batch.Header, m *marker) (completedTxn, int64, bool) {
	p.coordinatorEpoch = m.coordinatorEpoch
	p.afterMarker = h.NextOffset()
	if !p.inTxn() {
		return completedTxn{}, 0, false
	}

	txn := openTxn{producerID: h.ProducerID, first: p.txnFirstOffset, last: h.LastOffset()}
	p.txnFirstOffset = -1
	lastStable := s.complete(txn)
	return completedTxn{openTxn: txn, aborted: m.abort}, lastStable, true
}

// complete moves a transaction from open to unreplicated. It returns what the last stable offset will be once the
// marker is below the high watermark.
func (s *producerState) complete(t openTxn) (lastStable int64) {
	i := sort.Search(len(s.open), func(i int) bool { return s.open[i].first >= t.first })
	if i < len(s.open) && s.open[i].first == t.first {
		s.open = slices.Delete(s.open, i, i+1)
	}
	j := sort.Search(len(s.unreplicated), func(i int) bool { return s.unreplicated[i].first >= t.first })
	s.unreplicated = slices.Insert(s.unreplicated, j, t)
	s.publish()

	if len(s.open) > 0 {
		return s.open[0].first
	}
	return t.last + 1
}

// replicatedTo removes from unreplicated the transactions whose marker is below the high watermark.
func (s *producerState) replicatedTo(highWatermark int64) {
	s.unreplicated = slices.DeleteFunc(s.unreplicated, func(t openTxn) bool { return t.last < highWatermark })
	s.publish()
}

func (s *producerState) list() []ProducerInfo {
	infos := make([]ProducerInfo, 0, len(s.producers))
	for id, p := range s.producers {
		last, _ := p.last()
		infos = append(infos, ProducerInfo{
			ProducerID:            id,
			ProducerEpoch:         p.epoch,
			LastSequence:          last.lastSequence,
			LastTimestampMillis:   p.lastTimestamp,
			CoordinatorEpoch:      p.coordinatorEpoch,
			CurrentTxnStartOffset: p.txnFirstOffset,
		})
	}
	slices.SortFunc(infos, func(a, b ProducerInfo) int {
		if a.ProducerID < b.ProducerID {
			return -1
		}
		return 1
	})
	return infos
}
