package quorum

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// imageWithPartition returns an image with brokers 1, 2 and so on, which have these epochs, and with one partition.
func imageWithPartition(t *testing.T, epochs []int64, leader int32, replicas []int32) *metadata.Image {
	topic := metadata.TopicID{15: 1}
	records := []metadata.Record{metadata.TopicRecord{Name: "t", ID: topic}}
	for i, epoch := range epochs {
		records = append(records, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: int32(i + 1), Epoch: epoch}})
	}
	records = append(records, metadata.PartitionRecord{TopicID: topic,
		PartitionInfo: metadata.PartitionInfo{Replicas: replicas, ISR: replicas, Leader: leader}})
	img, _, err := new(metadata.Image).Apply(1000, records)
	testkit.Check(t, err)
	return img
}

func TestLeadershipDelay_applies_only_while_a_broker_that_kept_running_leads(t *testing.T) {
	all := []int32{1, 2, 3}
	for _, c := range []struct {
		name        string
		storedIndex int64
		epochs      []int64
		leader      int32
		replicas    []int32
		want        int64
	}{
		{"one broker restarts", 100, []int64{105, 6, 7}, 2, all, 30_000},
		{"the leader registered just before the stop", 100, []int64{105, 100, 7}, 2, all, 30_000},
		{"the replica is not the preferred one", 100, []int64{105, 6, 7}, 2, []int32{2, 3, 1}, 30_000},
		{"a single broker", 100, []int64{105}, 1, []int32{1}, 0},
		{"a single broker before it registers again", 100, []int64{5}, 1, []int32{1}, 0},
		{"the first start of a cluster", 0, []int64{5, 6, 7}, 2, all, 0},
		{"the first start of a broker that joins", 0, []int64{105, 6, 7}, 2, all, 0},
		{"a full restart", 100, []int64{105, 101, 103}, 2, all, 0},
		{"a full restart after which a broker stays down", 100, []int64{105, 101, 7}, 2, all, 0},
		{"the broker leads after a failover", 100, []int64{105, 6, 7}, 1, all, 0},
		{"the partition has no leader", 100, []int64{105, 6, 7}, -1, all, 0},
		{"the broker has no replica", 100, []int64{105, 6, 7}, 2, []int32{2, 3}, 0},
	} {
		delay := LeadershipDelay{NodeID: 1, Millis: 35_000, StoredIndex: c.storedIndex}
		img := imageWithPartition(t, c.epochs, c.leader, c.replicas)
		expect.Equal(t, "remaining delay: "+c.name, delay.RemainingMillis(5_000, img), c.want)
	}
}

func TestLeadershipDelay_ends_after_its_time_and_is_off_by_default(t *testing.T) {
	img := imageWithPartition(t, []int64{105, 6}, 2, []int32{1, 2})
	delay := LeadershipDelay{NodeID: 1, StoredIndex: 100}
	expect.Equal(t, "remaining delay without a setting", delay.RemainingMillis(0, img), 0)

	delay.Millis = 35_000
	expect.Equal(t, "remaining delay just before its end", delay.RemainingMillis(34_999, img), 1)
	expect.Equal(t, "remaining delay after its end", delay.RemainingMillis(35_001, img), 0)
}
