package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestClusterStatus_warns_of_unused_and_missing_racks_and_stays_healthy(t *testing.T) {
	const (
		oneNarrow = "partition t-0 spans fewer racks than it could; run kbroker cluster rebalance"
		twoNarrow = "2 partitions span fewer racks than they could, such as t-0; run kbroker cluster rebalance"
		noRack    = "broker.rack is not set on broker 3, but on other brokers, so replicas may share a rack unnoticed; " +
			"set it, restart, and run kbroker cluster rebalance"
	)
	fourth := func(rack string, fenced bool) metadata.Record {
		return metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 4, Rack: &rack, Fenced: fenced}}
	}
	cordon := metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "4"},
		Key: "cordoned.log.dirs", Value: new("*")}
	moving := metadata.PartitionRecord{TopicID: metadata.TopicID{1}, Partition: 2, PartitionInfo: metadata.PartitionInfo{
		Replicas: []int32{3, 1, 2}, ISR: []int32{3, 1, 2}, Removing: []int32{2}, Leader: 3}}

	for name, c := range map[string]struct {
		racks     string // of the brokers 1 to 3; "-" is none
		replicas  int    // the partitions start on the brokers 1, 2 and 3
		records   []metadata.Record
		want      []string
		unhealthy bool
	}{
		"no racks":                  {racks: "---", replicas: 3},
		"one rack":                  {racks: "aaa", replicas: 3},
		"more replicas than racks":  {racks: "aab", replicas: 3},
		"more racks than replicas":  {racks: "abc", replicas: 2},
		"single replicas":           {racks: "aab", replicas: 1},
		"two replicas in one rack":  {racks: "aab", replicas: 2, want: []string{oneNarrow}},
		"a broker without a rack":   {racks: "ab-", replicas: 2, want: []string{noRack}},
		"a missing rack is no gain": {racks: "aa-", replicas: 2, want: []string{noRack}},
		"a new rack that is fenced": {racks: "aab", replicas: 3, records: []metadata.Record{fourth("c", true)},
			unhealthy: true},
		"a new rack with a cordon": {racks: "aab", replicas: 3, records: []metadata.Record{fourth("c", false), cordon}},
		"a new rack, and one moving": {racks: "aab", replicas: 3, records: []metadata.Record{fourth("c", false), moving},
			want: []string{twoNarrow}},
	} {
		img := testImage(t, func(brokers []metadata.BrokerInfo, partitions []metadata.PartitionInfo) {
			for i, rack := range strings.Split(c.racks, "") {
				brokers[i].Rack = &rack
				if rack == "-" {
					brokers[i].Rack = nil
				}
				partitions[i].Replicas = partitions[i].Replicas[:c.replicas]
				partitions[i].ISR = partitions[i].Replicas
			}
		})
		img, _, err := img.Apply(42, c.records)
		testkit.Check(t, err)
		s := statusOf(t, img, goodQuorum()).status()

		isOther := func(warning string) bool { return !strings.Contains(warning, "rebalance") }
		expect.Equal(t, "warnings, given "+name, strings.Join(slices.DeleteFunc(s.Warnings, isOther), "\n"),
			strings.Join(c.want, "\n"))
		expect.Equal(t, "healthy, given "+name, s.Healthy, !c.unhealthy)
	}
}
