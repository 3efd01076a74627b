package metadata

import (
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestElectLeaders_REPL_07_17_META_10_elects_in_a_new_epoch_or_says_why_not(t *testing.T) {
	id := testID(1)
	partition := func(p PartitionInfo) *Image {
		return adminImage(t, 3, TopicRecord{"t", id}, PartitionRecord{id, 0, p})
	}
	stays := PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1, LeaderEpoch: 4}
	moved := PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{2, 1}, Leader: 2, LeaderEpoch: 4}
	behind := PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{2}, Leader: 2, LeaderEpoch: 4}
	none := PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{7}, Leader: -1, LeaderEpoch: 4}
	gone := PartitionInfo{Replicas: []int32{7}, ISR: []int32{7}, Leader: -1, LeaderEpoch: 4}
	for name, c := range map[string]struct {
		kind   ElectionType
		before PartitionInfo
		kafka  *kerr.Error
		leader int32
	}{
		"preferred leads":            {PreferredElection, stays, kerr.ElectionNotNeeded, 1},
		"preferred takes over":       {PreferredElection, moved, nil, 1},
		"preferred isn't in sync":    {PreferredElection, behind, kerr.PreferredLeaderNotAvailable, 2},
		"unclean with a leader":      {UncleanElection, behind, kerr.ElectionNotNeeded, 2},
		"unclean without one":        {UncleanElection, none, nil, 1},
		"unclean, nobody is left":    {UncleanElection, gone, kerr.EligibleLeadersNotAvailable, -1},
		"preferred, nobody is there": {PreferredElection, gone, kerr.PreferredLeaderNotAvailable, -1},
	} {
		t.Run(name, func(t *testing.T) {
			got, next := decide[[]TopicElections](t, partition(c.before),
				ElectLeaders{Type: c.kind, Topics: []PartitionsOf{{"t", []int32{0}}}})
			checkAPIError(t, "ElectLeaders", got[0].Partitions[0].Err, c.kafka, "")
			p, wantEpoch := next.Topic("t").Partitions[0], int32(4)
			if c.kafka == nil {
				wantEpoch = 5 // REPL-02, META-10
			}
			expect.Equal(t, "leader", p.Leader, c.leader)
			expect.Equal(t, "leader epoch", p.LeaderEpoch, wantEpoch)
		})
	}
	t.Run("all lists the topics without the partitions that need none", func(t *testing.T) {
		got, _ := decide[[]TopicElections](t, partition(stays), ElectLeaders{})
		expect.Equal(t, "results", got, []TopicElections{{Topic: "t"}}, cmpopts.EquateEmpty())
	})
	t.Run("unknown", func(t *testing.T) {
		got, _ := decide[[]TopicElections](t, partition(stays),
			ElectLeaders{Topics: []PartitionsOf{{"x", []int32{0}}, {"t", []int32{4}}}})
		checkAPIError(t, "election for an unknown topic", got[0].Partitions[0].Err, kerr.UnknownTopicOrPartition,
			"No such topic as x")
		checkAPIError(t, "election for an unknown partition", got[1].Partitions[0].Err, kerr.UnknownTopicOrPartition,
			"No such partition as t-4")
	})
	t.Run("unknown type", func(t *testing.T) {
		_, err := ElectLeaders{Type: 7}.Decide(partition(stays), adminEnv())
		checkRejection(t, "ElectLeaders", err, kerr.InvalidRequest, "Unknown election type 7")
	})
}
