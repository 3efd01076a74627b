package status

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each of the three brokers leads one partition, and the metadata is the same in all cases.
func TestAvailability_corrects_metadata_that_no_controller_updates(t *testing.T) {
	type figures struct{ brokers, leaders, offline int }
	all := map[int32]string{2: "", 3: ""}
	for name, c := range map[string]struct {
		controller int32
		notServing bool
		running    map[int32]string
		want       figures
	}{
		"an election is no outage":            {-1, false, all, figures{3, 1, 0}},
		"with a controller, gossip is unused": {1, false, map[int32]string{}, figures{3, 1, 0}},
		"the others have just died":           {-1, false, map[int32]string{}, figures{1, 1, 2}},
		"the majority is lost":                {-1, true, map[int32]string{}, figures{1, 0, 3}},
		"only the controllers are lost":       {-1, true, all, figures{3, 0, 3}},
		"only this broker has no lease":       {2, true, all, figures{3, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			m := statusOf(t, testImage(t, nil), goodQuorum())
			m.quorum.LeaderID = c.controller
			m.notServing = c.notServing
			m.versions = c.running

			stats, status := m.stats(), m.status()
			if got := (figures{stats.Active, stats.Leaders, stats.Offline}); got != c.want {
				t.Errorf("metrics = %+v, want %+v", got, c.want)
			}
			if got := status.Partitions.Offline; got != c.want.offline {
				t.Errorf("offline partitions in the status = %d, want %d", got, c.want.offline)
			}
		})
	}
}

func TestClusterStatus_lists_the_worst_partitions_of_users_first(t *testing.T) {
	img := testImage(t, func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
		p[0].ISR = []int32{1, 2}
		p[1].ISR = []int32{2}
		p[2].Leader = -1
	})
	img, _, err := img.Apply(42, []metadata.Record{
		metadata.TopicRecord{Name: "__consumer_offsets", ID: metadata.TopicID{2}},
		metadata.PartitionRecord{TopicID: metadata.TopicID{2},
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, Leader: -1}},
	})
	testkit.Check(t, err)
	m := statusOf(t, img, goodQuorum())
	m.maxListed = 3

	var got []string
	for _, p := range m.status().Unhealthy {
		got = append(got, fmt.Sprint(p.Topic, "-", p.Partition))
	}
	if want := []string{"t-2", "t-1", "t-0"}; !slices.Equal(got, want) {
		t.Errorf("listed partitions = %v, want %v", got, want)
	}
}
