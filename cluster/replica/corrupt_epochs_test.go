package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestTruncateCorruptEpochs_removes_only_the_records_of_epochs_that_have_not_begun(t *testing.T) {
	for name, c := range map[string]struct {
		highWatermark int64
		copiesFrom    []int64
	}{
		"uncommitted records": {highWatermark: 2},
		"committed records":   {highWatermark: 4, copiesFrom: []int64{2}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t).create(2, 1, 2)
			var copiesFrom []int64
			n.host.KeepTruncated = func(_ *storage.Log, from int64) { copiesFrom = append(copiesFrom, from) }
			n.elect(2)
			testkit.Check(t, n.p.Replicated(1, stored(0, 0, 1, 7, 7), c.highWatermark, 0))
			n.setISR(2)

			testkit.Check(t, n.p.TruncateCorruptEpochs(1))
			n.wantOffsets(0, 2, 2)
			expect.Equal(t, "offsets from which a copy is kept", copiesFrom, c.copiesFrom)
		})
	}
}

func TestTruncateCorruptEpochs_changes_nothing_after_a_leader_change(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	n.elect(2)
	testkit.Check(t, n.p.Replicated(1, stored(0, 0, 1), 0, 0))

	expect.ErrorIs(t, "a truncation for the previous epoch", n.p.TruncateCorruptEpochs(0), replica.ErrFencedLeaderEpoch)
	n.wantOffsets(0, 0, 2)
}
