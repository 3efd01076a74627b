package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRebalance_names_a_directory_that_is_too_small_and_succeeds_once_it_is_cordoned(t *testing.T) {
	if testing.Short() {
		t.Skip("it copies a lot of data")
	}
	t.Parallel()
	large, small := proc.SmallDisk(t, 400), proc.SmallDisk(t, 16)
	c := start(t)
	cl := client(t, c, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	testkit.CreateTopic(t, cl, "t", 8, 3)
	produceRandom(t, cl, 128, 512<<10) // 8 MiB in each partition
	added := c.Add(t, "--node-id", "4")
	added.Dir = large + "," + small
	added.Restart(t)
	awaitWell(t, c)
	testkit.Check(t, c.AwaitMetadata(t.Context(), patience))

	clusterCommand(t, c.Nodes[0], false, "too little free space in data directory "+small+" of broker 4", "rebalance",
		"--throttle", "1MiB") // slow enough that the directory has not filled up yet

	altered := testkit.Must(kadm.NewClient(cl).AlterBrokerConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: &small}}, 4))
	testkit.Check(t, altered[0].Err)
	clusterCommand(t, c.Nodes[0], true, "The cluster is balanced", "rebalance")
	await(t, c, hosting("1:6/2 2:6/2 3:6/2 4:6/2"))
	awaitWell(t, c)
	if records := readAll(t, c, "t"); len(records) != 128 {
		t.Errorf("%d of 128 records are left", len(records))
	}
}
