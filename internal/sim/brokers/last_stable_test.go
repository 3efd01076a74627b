package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

func TestLastStable_only_an_open_transaction_from_a_hole_excuses_it(t *testing.T) {
	tp := storage.TopicPartition{Topic: topicName}
	log := map[int64]record{
		0: {offset: 0},
		1: {offset: 1, producer: 7, transactional: true},
		2: {offset: 2, producer: 7, transactional: true},
		3: {offset: 3, producer: 7, transactional: true, marker: true},
	}
	for name, c := range map[string]struct{ hole, lastStable, highWatermark, want int64 }{
		"the transaction began in the hole":     {hole: 1, lastStable: 2, highWatermark: 3, want: -1},
		"the transaction began after the hole":  {hole: 0, lastStable: 3, highWatermark: 3, want: 3},
		"the transaction began before the hole": {hole: 2, lastStable: 3, highWatermark: 3, want: 3},
		"the transaction has ended":             {hole: 1, lastStable: 4, highWatermark: 4, want: 4},
		"the leader knows of the transaction":   {hole: 1, lastStable: 1, highWatermark: 3, want: 1},
	} {
		holes := storage.OffsetSetOf(storage.OffsetRange{Start: c.hole, End: c.hole + 1})
		w := &world{committed: map[storage.TopicPartition]map[int64]record{tp: log},
			marksWithHoles: []marksWithHoles{{tp: tp, holes: holes}}}
		w.History.Marks = []history.Marks{{LastStable: c.lastStable, HighWatermark: c.highWatermark}}
		w.excuseMissedTransactions()
		expect.Equal(t, "last stable offset if "+name, w.History.Marks[0].LastStable, c.want)
	}
}
