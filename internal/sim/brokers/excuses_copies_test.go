package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestExcuse_excuseCopyFromDeposed_only_records_compacted_for_dropped_ones(t *testing.T) {
	for name, c := range map[string]struct {
		leaderEpoch         int32
		offset, reach, want int64
	}{
		"compacted beyond the cut":   {leaderEpoch: 0, offset: 4, reach: 6, want: 5},
		"compacted up to the cut":    {leaderEpoch: 0, offset: 4, reach: 5},
		"only dropped records":       {leaderEpoch: 0, offset: 5, reach: 6},
		"a copy of the winner's log": {leaderEpoch: 1, offset: 4, reach: 6},
	} {
		w := bareWorld()
		w.losses[table].epoch = 1
		w.losses[table].cuts[0].compacted = false
		w.excuseCopyFromDeposed(table, c.leaderEpoch, c.offset, c.reach)
		expect.Equal(t, name+": the first checked offset", w.firstKept(table), c.want)
		expect.Equal(t, name+": whether superseded values are excused", w.losses[table].cuts[0].compacted, c.want > 0)
	}
}

func TestExcuse_excuseCopyFromDeposed_leaves_the_decision_to_a_pending_measurement(t *testing.T) {
	w := bareWorld()
	w.losses[table] = &permittedLoss{epoch: 1}
	w.excuseCopyFromDeposed(table, 0, 4, 6)
	w.excuseCopyFromDeposed(table, 1, 4, 9)
	expect.Equal(t, "the reach of the copies", w.losses[table].copyReach, 6)
	expect.Equal(t, "the first checked offset", w.firstKept(table), 0)
}
