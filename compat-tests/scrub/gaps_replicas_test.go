package scrub

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAnEmptiedReplica_does_not_displace_the_good_copy(t *testing.T) {
	t.Parallel()
	for name, empty := range map[string]func(*testing.T, *proc.Broker){
		"without its log files": func(t *testing.T, b *proc.Broker) { removeFiles(t, logFiles(b)...) },
		"without its directory": func(t *testing.T, b *proc.Broker) {
			testkit.Check(t, os.RemoveAll(filepath.Join(b.Dir, "t-0")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
			a, b := c.Nodes[0], c.Nodes[1]
			cl := client(t, c.Addrs())
			testkit.CreateTopic(t, cl, "t", 1, 2, "min.insync.replicas=1")
			assign(t, c, 1, 2)
			testkit.Produce(t, cl, recordsOf(0, 2)...)
			b.Stop()
			testkit.Eventually(t, timeout, func() error { return hasState(t, a.Addr, 1, 1) })
			a.Stop()
			empty(t, a)

			// The second start must still know what the first one has found.
			for range 2 {
				a.Stop()
				a.Restart(t)
				testkit.Eventually(t, timeout, func() error {
					return run(t, a, false, "cluster status", "may have the missing records")
				})
			}
			b.Restart(t)
			testkit.Produce(t, client(t, c.Addrs()), record("t", 99))
			wantKeys(t, c.Addrs(), "", "0", "1", "2", "99")
			testkit.Check(t, c.AwaitWell(t.Context(), timeout))
		})
	}
}

func TestAFollowerWithADeferredRepair_is_chosen_only_for_the_offsets_that_it_has(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, NodeArgs: func(i int) []string {
		return []string{"--set", fmt.Sprint("broker.rack=rack", i+1),
			"--set", "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"}
	}})
	keys := fillOn(t, c, 36, 1, 2, 3) // nearly 16 MiB
	leader, follower := c.Nodes[0], c.Nodes[2]
	follower.Stop()
	removeFiles(t, logFiles(follower)[:3]...)
	follower.With("--disk-budget", "16MiB", "--disk-budget-soft", "100")
	follower.Restart(t)
	testkit.Eventually(t, timeout, func() error { return run(t, leader, false, "cluster status", "add disk space") })

	wantReadReplica := func(b *proc.Broker, offset int64, want int32) {
		t.Helper()
		request := testkit.FetchRequest("t", offset)
		request.Rack = "rack3"
		conn := testkit.Dial(t, b.Addr)
		testkit.Eventually(t, timeout, func() error {
			p := testkit.Must(testkit.Exchange(conn, request)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			if p.ErrorCode != 0 || p.PreferredReadReplica != want {
				return fmt.Errorf("a fetch at offset %d has returned error %d and the read replica %d, want replica %d",
					offset, p.ErrorCode, p.PreferredReadReplica, want)
			}
			return nil
		})
	}
	const none = -1
	wantReadReplica(leader, 6, 3)
	wantReadReplica(follower, 6, none)
	wantReadReplica(leader, 5, none)
	wantReadReplica(follower, 5, 1)
	wantKeys(t, c.Addrs(), "rack3", keys...)

	// This consumer is already at the follower when it seeks into the gap.
	cl := client(t, c.Addrs(), kgo.Rack("rack3"), kgo.ConsumeTopics("t"),
		kgo.ConsumeResetOffset(kgo.NewOffset().At(34)))
	testkit.Poll(t, cl, 2)
	cl.SetOffsets(map[string]map[int32]kgo.EpochOffset{"t": {0: {Epoch: -1, Offset: 0}}})
	if first := testkit.Poll(t, cl, 1)[0]; first != string(record("t", 0).Value) {
		t.Errorf("after seeking to offset 0, the consumer has received the value %.10s..., want record 0", first)
	}
}

func TestAReplicaThatHasCopiedAGap_gets_the_records_that_are_put_back(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fillOn(t, c, records, 1)
	first := c.Nodes[0]
	first.Stop()
	lost, aside := segment(t, first, "t-0", 2), filepath.Join(t.TempDir(), "segment")
	testkit.Check(t, os.Rename(lost, aside))
	first.Restart(t)
	testkit.Eventually(t, timeout, func() error { return run(t, first, false, "cluster status", "lost records in t-0") })
	assign(t, c, 1, 2)

	first.Stop()
	testkit.Check(t, os.Rename(aside, lost))
	first.Restart(t)
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))
	testkit.Check(t, run(t, first, true, "cluster scrub --rate 1GiB", "Every local log is intact"))
	assign(t, c, 2, 1)
	wantKeys(t, c.Addrs(), "", keys...)
}
