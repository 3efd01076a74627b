package scenarios

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// offsetGaps puts a transaction marker behind the test's records. The records call writes whole transactions. The
// batches of a Kafka client can't be made transactional, so each is followed by the marker of an empty transaction.
type offsetGaps struct {
	*stage
	// firstTopic is the first topic that was written to. A service writes in response to the test, so it is the test's.
	firstTopic string
}

func newOffsetGaps(s *stage) *offsetGaps {
	s.Summary = "the test has produced no records"
	return &offsetGaps{stage: s}
}

func (o *offsetGaps) write(w write) []writeChange {
	changes := make([]writeChange, len(w.partitions))
	for i, p := range w.partitions {
		// A group's topics are unknown until it has members.
		otherGroup := o.Group != "" && len(o.groups) > 0 && o.groups[0].Stable && !o.isConsumed(p)
		if !o.covers(p.Topic) || otherGroup {
			if o.firstTopic == "" {
				o.Summary = "records were written only outside the scenario's group or topic, such as to " + p.Topic
			}
			continue
		}
		if o.firstTopic == "" {
			o.firstTopic = p.Topic
		}
		isInput := p.Topic == o.firstTopic || o.isConsumed(p)
		if w.byTest || (isInput && !w.transactional) {
			changes[i] = withMarker
		}
	}
	return changes
}

// skipped records that offsets were used for something else than the test's records.
func (o *offsetGaps) skipped(what string, p traffic.Partition, first, next int64) {
	o.TookEffect = true
	o.Summary = "the offsets of the test's records have gaps"
	o.note(what, p, first, next)
}

// rejectedBatch rejects the first batch of a Kafka client. Unless the scenario names a topic, it spares the partitions
// that a group consumes, because the test may be writing its input to them.
type rejectedBatch struct{ *stage }

func newRejectedBatch(s *stage) rejectedBatch {
	s.Summary = "no Kafka client has produced a batch since the scenario started"
	return rejectedBatch{s}
}

func (r rejectedBatch) write(w write) []writeChange {
	if w.byTest || r.TookEffect || len(w.partitions) == 0 {
		return nil
	}
	i := slices.IndexFunc(w.partitions, func(p traffic.Partition) bool {
		if r.Topic == p.Topic {
			return true
		}
		return r.Topic == "" && !r.isConsumed(p)
	})
	if i < 0 {
		r.Summary = r.whySpared(w.partitions[0].Topic)
		return nil
	}
	r.TookEffect = true
	r.Summary = "one batch was rejected with INVALID_RECORD"
	r.note("batch rejected", w.partitions[i], -1, 0)
	changes := make([]writeChange, len(w.partitions))
	changes[i] = rejected
	return changes
}

// whySpared explains why a client's batch for a topic wasn't rejected.
func (r rejectedBatch) whySpared(topic string) string {
	if r.Topic != "" {
		return fmt.Sprintf("Kafka clients have produced to other topics, such as %s, but not to %s", topic, r.Topic)
	}
	return fmt.Sprintf("Kafka clients have produced only to topics that a group consumes, such as %s. Those are spared "+
		"unless the scenario names the topic", topic)
}
