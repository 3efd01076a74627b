package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestClusterStatus_reports_what_moving_replicas_leaves_behind(t *testing.T) {
	set := func(kind int8, name, key, value string) metadata.Record {
		return metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: kind, Name: name}, Key: key, Value: &value}
	}
	cordon := set(metadata.ResourceBroker, "3", "cordoned.log.dirs", "*")
	throttle := []metadata.Record{set(metadata.ResourceBroker, "", "follower.replication.throttled.rate", "5"),
		set(metadata.ResourceTopic, "t", "follower.replication.throttled.replicas", "0:3")}
	moving := metadata.PartitionRecord{TopicID: metadata.TopicID{1}, PartitionInfo: metadata.PartitionInfo{
		Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Adding: []int32{3}, Leader: 1}}
	for name, c := range map[string]struct {
		records          []metadata.Record
		deletedEarly     map[int32]int64
		problem, warning string
		reassigning      int
	}{
		"a cordon that blocks new topics": {records: []metadata.Record{cordon},
			problem: "broker 3 is cordoned and new topics cannot get 3 replicas"},
		"a cordon in a larger cluster": {warning: "broker 3 is cordoned",
			records: []metadata.Record{cordon, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 4}}}},
		"a throttle that is left over": {records: throttle, warning: "replication is throttled although"},
		"a throttled reassignment":     {records: append(slices.Clone(throttle), moving), reassigning: 1},
		"early deletions": {deletedEarly: map[int32]int64{1: 1 << 20, 2: 0, 3: 2 << 20, 9: 1 << 30},
			warning: "brokers 1, 3 have deleted 3.0 MiB of unexpired records"},
	} {
		t.Run(name, func(t *testing.T) {
			img, _, err := testImage(t, nil).Apply(42, c.records)
			testkit.Check(t, err)
			builder := statusOf(t, img, goodQuorum())
			builder.deletedEarly = c.deletedEarly
			s := builder.status()
			aboutRacks := func(warning string) bool { return strings.Contains(warning, "rack") }
			warnings := strings.Join(slices.DeleteFunc(s.Warnings, aboutRacks), ";")
			if strings.Join(s.Problems, ";") != c.problem || !strings.HasPrefix(warnings, c.warning) ||
				(warnings == "") != (c.warning == "") || s.Partitions.Reassigning != c.reassigning ||
				len(s.Reassignments) != c.reassigning || s.Nodes[2].Cordoned != strings.Contains(name, "cordon") ||
				(s.Throttle != nil) != strings.Contains(name, "throttle") {
				t.Errorf("%+v, warnings %q", s, warnings)
			}
		})
	}
}
