package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestProducerRules_only_missed_batches_excuse_a_sequence_number(t *testing.T) {
	for name, c := range map[string]struct {
		known    knownProducer
		epoch    int16
		sequence int32
		allowed  bool
	}{
		"the next batch":                   {sequence: 5, allowed: true},
		"a jump":                           {sequence: 7},
		"a new epoch after sequence 0":     {epoch: 1, sequence: 7},
		"a jump over a gap":                {known: knownProducer{expired: true}, sequence: 7, allowed: true},
		"a step back over a gap":           {known: knownProducer{expired: true}, sequence: 2},
		"a later epoch over a gap":         {known: knownProducer{expired: true}, epoch: 1, sequence: 7, allowed: true},
		"a jump after trimming":            {known: knownProducer{trimmed: true}, sequence: 7, allowed: true},
		"a jump in a new epoch after that": {known: knownProducer{trimmed: true}, epoch: 1, sequence: 7},
	} {
		c.known.ProducerInfo = storage.ProducerInfo{LastSequence: 4}
		rules := producerRules{producers: map[int64]knownProducer{0: c.known}}
		header := batch.Header{ProducerEpoch: c.epoch, BaseSequence: c.sequence}
		mistake := rules.mistake(replica.AppendRequest{Batch: batch.Batch{Header: header}})
		expect.Equal(t, "whether a log may accept "+name, mistake == "", c.allowed)
	}
}
