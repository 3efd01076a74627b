package status

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Every partition is exported by exactly one active broker, regardless of its state.
func TestMetricsOwner_is_one_broker_of_the_cluster(t *testing.T) {
	for name, edit := range map[string]func([]metadata.BrokerInfo, []metadata.PartitionInfo){
		"all is well": nil,
		"the first broker is gone": func(b []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			b[0].Fenced, p[0].Leader = true, 2
		},
		"a partition has no leader": func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			p[1].Leader = -1
		},
		"a leader is gone and nobody followed": func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) {
			b[1].Fenced = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			img := testImage(t, edit)
			for i, p := range img.Topic("t").Partitions {
				by := 0
				for _, b := range img.Brokers() {
					by += countIf(!b.Fenced && !newMetricsOwner(availability{img: img, self: b.ID}).elsewhere(p))
				}
				if by != 1 {
					t.Errorf("partition %d is shown by %d brokers", i, by)
				}
				leader := newMetricsOwner(availability{img: img, self: p.Leader})
				if leader.active(p.Leader) && leader.elsewhere(p) {
					t.Errorf("partition %d isn't shown by its leader", i)
				}
			}
		})
	}
}
