package status

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestClusterStatus_names_spread_if_it_would_add_replicas(t *testing.T) {
	const warning = "topic t has fewer than the 3 replicas of a new topic; to add them, run kbroker cluster spread"
	for name, c := range map[string]struct {
		replicas          int // of the partition that starts on broker 1
		thirdIsDown, want bool
	}{
		"all replicas":                  {replicas: 3},
		"one replica":                   {replicas: 1, want: true},
		"one replica, and a broker up":  {replicas: 1, thirdIsDown: true, want: true},
		"no broker for another replica": {replicas: 2, thirdIsDown: true},
	} {
		img := testImage(t, func(brokers []metadata.BrokerInfo, partitions []metadata.PartitionInfo) {
			brokers[2].Fenced = c.thirdIsDown
			partitions[0].Replicas = partitions[0].Replicas[:c.replicas]
			partitions[0].ISR = partitions[0].Replicas
		})
		s := statusOf(t, img, goodQuorum()).status()
		expect.Equal(t, "warning, given "+name, slices.Contains(s.Warnings, warning), c.want)
		expect.Equal(t, "healthy, given "+name, s.Healthy, !c.thirdIsDown)
	}
}
