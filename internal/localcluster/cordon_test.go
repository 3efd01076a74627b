package localcluster

import (
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each broker takes a turn, so two of the three aren't the controller.
func TestCluster_places_nothing_on_a_broker_whose_directories_are_cordoned_by_path(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := testkit.Must(Start(t.Context(), Spec{Brokers: 3, Flags: map[string][]string{"data-dir": {dir}}}))
	defer c.Close()
	client := testkit.Must(kgo.NewClient(kgo.SeedBrokers(c.Addrs()...)))
	defer client.Close()
	admin := kadm.NewClient(client)
	alter := func(id int32, op kadm.IncrementalOp, paths *string) {
		t.Helper()
		change := []kadm.AlterConfig{{Op: op, Name: "cordoned.log.dirs", Value: paths}}
		testkit.Check(t, testkit.Must(admin.AlterBrokerConfigs(t.Context(), change, id))[0].Err)
	}

	for id := int32(1); id <= 3; id++ {
		name := "broker-" + strconv.Itoa(int(id))
		alter(id, kadm.SetConfig, new(filepath.Join(dir, name)))
		testkit.CreateTopic(t, client, name, 9, 1)

		node := c.Broker(1).ControlledBrokers()[0].Node()
		for n, partition := range node.Image().Topic(name).Partitions {
			if slices.Contains(partition.Replicas, id) {
				t.Errorf("partition %d is on the cordoned broker %d", n, id)
			}
		}
		alter(id, kadm.DeleteConfig, nil)
	}
}
