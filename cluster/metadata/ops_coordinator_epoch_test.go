package metadata

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestRaiseCoordinatorEpoch_raises_only_the_epoch_of_the_current_coordinator(t *testing.T) {
	before := PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 2, LeaderEpoch: 3}
	img := adminImage(t, 2, TopicRecord{Name: TransactionStateTopic, ID: someID(1)},
		PartitionRecord{TopicID: someID(1), PartitionInfo: before})
	for name, c := range map[string]struct {
		op       RaiseCoordinatorEpoch
		rejected *kerr.Error
		text     string
	}{
		"a replaced coordinator": {RaiseCoordinatorEpoch{From: 2, To: 9}, kerr.FencedLeaderEpoch,
			"The coordinator epoch is 3, not 2."},
		"an unknown partition": {RaiseCoordinatorEpoch{Partition: 1, From: 3, To: 9}, kerr.UnknownTopicOrPartition,
			"__transaction_state has no partition 1."},
		"above the limit": {RaiseCoordinatorEpoch{From: 3, To: maxCoordinatorEpoch + 1}, kerr.InvalidRequest,
			"Coordinator epoch 1073741825 is above the limit of 1073741824."},
	} {
		_, err := c.op.Decide(img, adminEnv())
		checkRejection(t, name, err, c.rejected, c.text)
	}

	for _, to := range []int32{-1, 3, 4, maxCoordinatorEpoch} {
		d, err := RaiseCoordinatorEpoch{From: 3, To: to}.Decide(img, adminEnv())
		expect.RequireNoError(t, "raising the epoch", err)
		var want []Record
		if to > before.LeaderEpoch {
			raised := before
			raised.LeaderEpoch, raised.PartitionEpoch = to, 1
			want = []Record{PartitionRecord{TopicID: someID(1), PartitionInfo: raised}}
		}
		expect.Equal(t, "the records", d.Records, want)
	}
}
