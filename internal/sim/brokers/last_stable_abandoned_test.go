package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

func TestExcuse_a_later_unclean_election_excuses_the_same_last_stable_offsets(t *testing.T) {
	for name, c := range map[string]struct {
		tp         storage.TopicPartition
		hole, want int64
	}{
		"an open transaction began in the hole":  {tp: table, hole: 2, want: -1},
		"an ended transaction began in the hole": {tp: table, hole: 1, want: 4},
		"no transaction began in the hole":       {tp: table, hole: 0, want: 4},
		"the hole is in another partition":       {tp: firstLog(), hole: 2, want: 4},
	} {
		w := bareWorld()
		w.marksWithHoles = []marksWithHoles{{tp: c.tp, holes: offsets(c.hole, c.hole+1)}}
		w.History.Marks = []history.Marks{{LastStable: 4, HighWatermark: 4}}
		w.abandonFrom(table, 0)
		w.excuseMissedTransactions()
		expect.Equal(t, "last stable offset if "+name, w.History.Marks[0].LastStable, c.want)
	}
}
