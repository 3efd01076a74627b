package metadata

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestUnregisterBroker_ADM_07_moves_leadership_to_other_brokers(t *testing.T) {
	id := testID(1)
	partitions := map[string]struct{ before, after PartitionInfo }{
		"led, another is in sync": {PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1, LeaderEpoch: 4,
			PartitionEpoch: 6}, PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{2}, Leader: 2, LeaderEpoch: 5,
			PartitionEpoch: 7}},
		"led, alone": {PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
			PartitionInfo{Replicas: []int32{1}, ELR: []int32{1}, LastKnownELR: []int32{1}, Leader: -1, LeaderEpoch: 1,
				PartitionEpoch: 1}},
		"led, the other isn't there": {PartitionInfo{Replicas: []int32{1, 7}, ISR: []int32{1, 7}, Leader: 1},
			PartitionInfo{Replicas: []int32{1, 7}, ISR: []int32{7}, Leader: -1, LeaderEpoch: 1, PartitionEpoch: 1}},
		"followed": {PartitionInfo{Replicas: []int32{2, 1}, ISR: []int32{2, 1}, Leader: 2},
			PartitionInfo{Replicas: []int32{2, 1}, ISR: []int32{2}, Leader: 2, PartitionEpoch: 1}},
		"followed from far": {PartitionInfo{Replicas: []int32{2, 1}, ISR: []int32{2}, Leader: 2},
			PartitionInfo{Replicas: []int32{2, 1}, ISR: []int32{2}, Leader: 2}},
		"alone and led by nobody yet": {PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: -1},
			PartitionInfo{Replicas: []int32{1}, ELR: []int32{1}, LastKnownELR: []int32{1}, Leader: -1, PartitionEpoch: 1}},
	}
	for name, c := range partitions {
		t.Run(name, func(t *testing.T) {
			img := adminImage(t, 2, TopicRecord{"t", id}, PartitionRecord{id, 0, c.before})
			d, err := UnregisterBroker{BrokerID: 1}.Decide(img, adminEnv())
			testkit.Check(t, err)
			next, delta, err := img.Apply(img.Index+1, d.Records)
			testkit.Check(t, err)

			got := next.Topic("t").Partitions[0]
			expect.Equal(t, "partition", textOf(got), textOf(&c.after))
			expect.Equal(t, "leader", got.Leader, c.after.Leader)
			expect.Equal(t, "partition epoch", got.PartitionEpoch, c.after.PartitionEpoch)
			expect.Equal(t, "broker 1", next.Broker(1), nil)
			expect.Equal(t, "broker 2 is registered", next.Broker(2) != nil, true)
			expect.Equal(t, "broker 1 is registered in the old image", img.Broker(1) != nil, true)
			expect.Equal(t, "brokers in the delta", delta.Brokers, []int32{1})
		})
	}
	t.Run("unknown", func(t *testing.T) {
		_, err := UnregisterBroker{BrokerID: 77}.Decide(adminImage(t, 1), adminEnv())
		checkRejection(t, "UnregisterBroker", err, kerr.BrokerIDNotRegistered, "Broker ID 77 is not currently registered")
	})
}

func TestRemoveBrokerRecord_of_an_unknown_broker_is_rejected(t *testing.T) {
	if _, _, err := adminImage(t, 1).Apply(9, []Record{RemoveBrokerRecord{2}}); err == nil {
		t.Error("removing a broker that isn't registered: got no error, want one")
	}
}

// Eligible leader replicas need a single min.insync.replicas for the cluster. Without them it can be removed, and a
// broker can have its own.
func TestUpdateFeatures_ADM_05_CFGB_17_one_min_insync_replicas_with_ELR(t *testing.T) {
	whole, one := ConfigResource{Type: ResourceBroker}, ConfigResource{Type: ResourceBroker, Name: "1"}
	set := func(r ConfigResource, value string) Record {
		return ConfigRecord{Resource: r, Key: MinInsyncReplicas, Value: &value}
	}
	for name, c := range map[string]struct {
		before []Record
		want   string
	}{
		"neither has one": {nil, "3"},
		"the broker's":    {[]Record{set(one, "5")}, "3"},
		"both":            {[]Record{set(one, "5"), set(whole, "4")}, "4"},
	} {
		t.Run(name, func(t *testing.T) {
			img := adminImage(t, 1, append(c.before, FeatureRecord{FeatureEligibleLeaderReplicas, 0})...)
			op := UpdateFeatures{Updates: []FeatureUpdate{{FeatureEligibleLeaderReplicas, 1, Upgrade}}}
			env := adminEnv()
			env.Static = staticOf(t, "min.insync.replicas", "3")
			d, err := op.Decide(img, env)
			testkit.Check(t, err)
			next, _ := mustApply(t, img, d.Records...)

			if value, set := next.Configs(one)[MinInsyncReplicas]; set {
				t.Errorf("min.insync.replicas of the broker: got %q, want none", value)
			}
			expect.Equal(t, "min.insync.replicas of the cluster", next.Configs(whole)[MinInsyncReplicas], c.want)
			expect.Equal(t, "ELR feature level", next.Features()[FeatureEligibleLeaderReplicas], 1)
		})
	}
}
