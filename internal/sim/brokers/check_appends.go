package brokers

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// This file checks each batch that a leader accepts against what its log knew of the producer. The coordinator's checks
// mostly hide a missing fence from the clients.

// producerRules has a log's producers as they were before an append.
type producerRules struct {
	producers map[int64]knownProducer
}

// knownProducer is what a log knows of a producer, and what it may have missed.
type knownProducer struct {
	storage.ProducerInfo
	// trimmed is set if the log may have deleted the producer's batches, and knows it only from a marker.
	trimmed bool
	// expired is set if a gap may hide the producer's latest batches, and Kafka may have expired it by the one before.
	expired bool
}

// mayJumpTo reports whether a batch that the log has missed can explain a sequence number.
func (p knownProducer) mayJumpTo(h batch.Header) bool {
	if h.ProducerEpoch != p.ProducerEpoch {
		return p.expired
	}
	return p.trimmed || (p.expired && h.BaseSequence > p.LastSequence)
}

// producerRulesOf returns nil if the partition's appends aren't checked.
func (l *life) producerRulesOf(p *replica.Partition) *producerRules {
	w, log := l.w, p.OpenedLog()
	if log == nil || !w.cfg.Swarm {
		return nil
	}
	rules := &producerRules{producers: map[int64]knownProducer{}}
	// The gaps from compaction lie below this offset, and so do holes that were deleted before their repair.
	gapsBelow := int64(-1)
	switch {
	case w.WithLoss[p.Name()]:
		gapsBelow = log.LogEndOffset()
	case w.cfg.Compaction || w.stats.Damages > 0:
		gapsBelow = max(l.n.supersededUpTo[p.Name()], log.LogStartOffset())
	}
	for _, known := range log.Producers() {
		last := log.LastOffsetOf(known.ProducerID)
		rules.producers[known.ProducerID] = knownProducer{ProducerInfo: known,
			trimmed: last < 0 && log.LogStartOffset() > 0,
			expired: last < gapsBelow && w.mayHaveExpired(known.LastTimestampMillis)}
	}
	return rules
}

// checkAccepted checks a batch that a leader has appended, and adds it to rules for the next batch of that append.
func (w *world) checkAccepted(tp storage.TopicPartition, rules *producerRules, r replica.AppendRequest) {
	h := r.Batch.Header
	if rules == nil || !h.HasProducerID() {
		return
	}
	if mistake := rules.mistake(r); mistake != "" {
		w.Broken("Producer fence", "%v accepts epoch %d and sequence %d of producer %d, %s", tp, h.ProducerEpoch,
			h.BaseSequence, h.ProducerID, mistake)
	}
	rules.producers[h.ProducerID] = knownProducer{
		ProducerInfo: storage.ProducerInfo{ProducerEpoch: h.ProducerEpoch, LastSequence: h.LastSequence()}}
}

// mistake says why the log should have rejected a batch, or returns "".
func (rules *producerRules) mistake(r replica.AppendRequest) string {
	h := r.Batch.Header
	known, isKnown := rules.producers[h.ProducerID]
	if !isKnown {
		startsAtZero := !h.IsControl() && h.IsTransactional() && r.Verified != nil && r.Verified.FromZero
		if startsAtZero && h.BaseSequence != 0 {
			return "which is new and uses transaction version 2"
		}
		return ""
	}

	switch {
	case h.ProducerEpoch < known.ProducerEpoch:
		return fmt.Sprintf("which has reached epoch %d", known.ProducerEpoch)
	case h.IsControl() && coordinatorEpochOf(r.Batch) < known.CoordinatorEpoch:
		return fmt.Sprintf("whose coordinator has reached epoch %d", known.CoordinatorEpoch)
	case h.IsControl() || known.mayJumpTo(h):
		return ""
	case h.ProducerEpoch > known.ProducerEpoch && h.BaseSequence != 0:
		return "as the first batch of that epoch"
	case h.ProducerEpoch == known.ProducerEpoch && h.BaseSequence != known.LastSequence+1:
		return fmt.Sprintf("after sequence %d", known.LastSequence)
	}
	return ""
}

// coordinatorEpochOf returns the coordinator epoch of a marker.
func coordinatorEpochOf(marker batch.Batch) int32 {
	records, _, _ := parseRecords(marker.Bytes()) // the log has validated it
	epoch, _ := batch.ParseEndTxnValue([]byte(records[0].value))
	return epoch
}
