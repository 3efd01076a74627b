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
	producers map[int64]storage.ProducerInfo
	// mayMissBatches is set if the log may lack a producer's latest batches, so that its sequence numbers may jump.
	mayMissBatches bool
}

// producerRulesOf returns nil if the partition's appends aren't checked.
func (w *world) producerRulesOf(p *replica.Partition) *producerRules {
	log := p.OpenedLog()
	if log == nil || !w.cfg.Swarm {
		return nil
	}
	rules := &producerRules{producers: map[int64]storage.ProducerInfo{},
		mayMissBatches: w.cfg.Compaction || w.cfg.trims() || w.cfg.damagesStorage()}
	for _, known := range log.Producers() {
		rules.producers[known.ProducerID] = known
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
	rules.producers[h.ProducerID] = storage.ProducerInfo{ProducerEpoch: h.ProducerEpoch, LastSequence: h.LastSequence()}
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
	case h.IsControl() || rules.mayMissBatches:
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
