package follow

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// rounds is how many brokers a test kills. KBROKER_FOLLOW_ROUNDS asks for more.
func rounds() int {
	if n, err := strconv.Atoi(os.Getenv("KBROKER_FOLLOW_ROUNDS")); err == nil {
		return n
	}
	return 4
}

// Brokers of both sides are killed and paused while records are copied, and those here while they are promoted.
func TestCluster_follows_and_is_promoted_while_brokers_die(t *testing.T) {
	t.Parallel()
	source, own := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3}), proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	from, here := at(t, source.Addrs()), at(t, own.Addrs())
	from.create("orders", 6)
	b := steered{t, own.Nodes[2]}
	b.follow("start", "prod", "--from", source.Addrs(), "--interval", "500ms", "--forward")
	var l ledger
	stopThere, stopHere := l.produce(t, from.client(), "orders", "there"), l.produce(t, here.client(), "orders", "here")
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for round := range rounds() {
		c := []*proc.Cluster{own, source}[round%2]
		node := c.Nodes[rng.IntN(3)]
		if rng.IntN(3) == 0 {
			node.Pause()
			time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
			node.Resume()
		} else {
			node.Kill()
			l.awaitMore(t, 200)
			node.Restart(t)
		}
		if err := c.AwaitWell(t.Context(), patience); err != nil {
			t.Fatal(err)
		}
	}
	stopThere()
	promoted := b.promoting()
	time.Sleep(time.Duration(rng.IntN(1300)) * time.Millisecond) // any step of the promotion
	own.Nodes[0].Kill()                                          // the steward
	promoted()
	own.Nodes[0].Restart(t)
	l.awaitMore(t, 200)
	stopHere()
	l.check(here, "orders")
	for n, end := range from.ends("orders") {
		want, got := testkit.Must(from.bytes("orders", int32(n), 0)), testkit.Must(here.bytes("orders", int32(n), 0))
		if !strings.HasPrefix(string(got), string(want)) {
			t.Errorf("partition %d doesn't begin with the source's %d records", n, end)
		}
	}
	if err := own.AwaitWell(t.Context(), patience); err != nil {
		t.Fatal(err)
	}
}

// The source's only replica with the newest records dies, and one without them takes over and writes others.
func TestCluster_is_cut_back_after_an_unclean_election(t *testing.T) {
	t.Parallel()
	source, own := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3}), proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	from, here := at(t, source.Addrs()), at(t, own.Addrs())
	others := map[string]int{"shorter": 2, "equal": 5, "longer": 8}
	for topic := range others {
		from.create(topic, 1, "unclean.leader.election.enable=true", "min.insync.replicas=1")
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign(topic, 0, []int32{1, 2})
		testkit.Must(from.AlterPartitionAssignments(t.Context(), move))
		testkit.Eventually(t, patience, func() error {
			return same(fmt.Sprint(testkit.Must(from.ListTopics(t.Context(), topic))[topic].Partitions[0].Replicas), "[1 2]")
		})
		from.write(topic, 0, 5)
	}
	b := steered{t, own.Nodes[0]}
	b.follow("start", "prod", "--from", source.Addrs())
	source.Nodes[1].Kill()
	for topic := range others {
		from.write(topic, 0, 5)
		awaitSame(from, here, topic)
	}
	b.follow("pause", "prod")
	b.awaitStatus("prod", "longer paused")
	source.Nodes[0].Kill()
	source.Nodes[1].Restart(t)
	for topic, n := range others {
		from.write(topic, 0, n)
		if err := same(from.ends(topic)[0], int64(5+n)); err != nil {
			t.Fatalf("the source has lost nothing: %v", err)
		}
	}
	b.follow("resume", "prod")
	awaitSame(from, here, "shorter", "equal", "longer")
	b.awaitStatus("prod", "truncated from offset 10 to 5")
	source.Nodes[1].Kill()
	if out := b.follow("promote", "prod", "--force"); !strings.Contains(out, "whether the source has records after") {
		t.Error(out)
	}
	want := map[string][]byte{}
	for topic := range others {
		want[topic] = testkit.Must(here.bytes(topic, 0, 0))
	}
	for _, node := range own.Nodes { // each replica here has the new history
		if err := own.AwaitWell(t.Context(), patience); err != nil {
			t.Fatal(err)
		}
		node.Stop()
		for topic := range others {
			testkit.Eventually(t, patience, func() error {
				got, err := here.bytes(topic, 0, 0)
				if err != nil {
					return err
				}
				return same(string(got), string(want[topic]))
			})
		}
		node.Restart(t)
	}
}
