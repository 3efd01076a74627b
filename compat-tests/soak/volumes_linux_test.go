package soak

import (
	"context"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// onVolume returns a broker without a budget, whose data directory is a file system of that many MiB.
func onVolume(t *testing.T, sizeMiB int, flags ...string) *proc.Broker {
	dir := proc.SmallDisk(t, sizeMiB)
	b := proc.New(t, flags...)
	b.Dir = dir
	return b
}

func threeOnVolumes(t *testing.T, sizeMiB int, flags ...string) *proc.Cluster {
	dirs := []string{proc.SmallDisk(t, sizeMiB), proc.SmallDisk(t, sizeMiB), proc.SmallDisk(t, sizeMiB)}
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: len(dirs), Args: flags})
	for i, dir := range dirs {
		c.Nodes[i].Dir = dir
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), stepTimeout))
	return c
}

func TestSoak_a_mixed_load_writes_twenty_times_a_volume_without_a_budget(t *testing.T) {
	soakOneBroker(t, onVolume(t, 128, soakFlags...), 128*mib)
}

func TestSoak_three_brokers_on_small_volumes_of_which_one_is_away_for_a_while(t *testing.T) {
	const sizeMiB = 128
	c := threeOnVolumes(t, sizeMiB, soakFlags...)
	steps, calls := mixedLoad(t, c.Nodes[0], 3), map[string]*int{}
	runSteps(t, steps, calls, 2*sizeMiB*mib)
	c.Nodes[2].Stop()
	runSteps(t, steps, calls, 3*sizeMiB*mib)
	c.Nodes[2].Restart(t)
	runSteps(t, steps, calls, 3*sizeMiB*mib)
	testkit.Check(t, c.AwaitWell(t.Context(), 3*stepTimeout))
}

func TestVolume_holds_any_number_of_commits_of_the_same_offsets(t *testing.T) {
	const partitions, commits = 300, 9000
	b := onVolume(t, 32)
	b.Restart(t)
	cl := client(t, b)
	testkit.CreateTopic(t, cl, "orders", partitions, 1)
	repeat(t, commits, func(ctx context.Context, n int) (int, error) {
		var offsets kadm.Offsets
		for p := range int32(partitions) {
			offsets.Add(kadm.Offset{Topic: "orders", Partition: p, At: int64(n), LeaderEpoch: -1})
		}
		return 0, testkit.Retry(ctx, stepTimeout, func() error {
			return kadm.NewClient(cl).CommitAllOffsets(ctx, "billing", offsets)
		})
	})
}

func TestVolume_a_follower_catches_up_with_a_compacted_topic_of_half_its_space(t *testing.T) {
	const sizeMiB, valueBytes, perCall = 64, 8 << 10, 32
	const keys = sizeMiB * mib / 2 / valueBytes
	c := threeOnVolumes(t, sizeMiB)
	cl := client(t, c.Nodes[0])
	testkit.CreateTopic(t, cl, "table", 1, 3, "cleanup.policy=compact", "segment.bytes=1048576",
		"min.cleanable.dirty.ratio=0.1")
	update := func(version byte) {
		repeat(t, keys/perCall, func(ctx context.Context, n int) (int, error) {
			rs := records("table", perCall, valueBytes, 1)
			for i, r := range rs {
				r.Key, r.Value[0] = []byte(strconv.Itoa(n*perCall+i)), version
			}
			return 0, cl.ProduceSync(ctx, rs...).FirstErr()
		})
	}
	update(1)
	testkit.Check(t, c.AwaitWell(t.Context(), stepTimeout))
	away := c.Nodes[2]
	away.Stop()
	update(2)
	away.Restart(t)
	testkit.Check(t, c.AwaitWell(t.Context(), 3*stepTimeout))

	latest := map[string]byte{}
	for _, r := range readAll(t, away, "table") {
		latest[string(r.Key)] = r.Value[0]
	}
	for key := range keys {
		expect.RequireEqual(t, "version of key "+strconv.Itoa(key), latest[strconv.Itoa(key)], 2)
	}
}
