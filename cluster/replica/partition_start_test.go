package replica

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// After DeleteRecords a leader's log may start in the middle of a batch, which a new replica is sent whole.
func TestFollower_DREC_02_can_start_in_the_middle_of_a_batch(t *testing.T) {
	p, _ := singleReplicaLeader(t)
	p.Update(&metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{2}, Leader: 2, LeaderEpoch: 1}, 1)
	b := batch.NewBuilder().SetBaseOffset(10).SetLeaderEpoch(1)
	for range 10 {
		b.Append(1, nil, []byte("v"))
	}

	testkit.Check(t, p.StartAt(1, 15))
	testkit.Check(t, p.Replicated(1, b.Build(), 20, 15))
	start, end, _ := p.LogRange()
	expect.Equal(t, "log start offset", start, 15)
	expect.Equal(t, "log end offset", end, 20)
}
