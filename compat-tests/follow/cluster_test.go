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
	"github.com/twmb/franz-go/pkg/kgo"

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

// atKilled is at for a cluster whose brokers are killed. A kill can end a new connection before its first response,
// which the client otherwise reports as a wrong TLS or SASL configuration.
func atKilled(t *testing.T, c *proc.Cluster) side { return at(t, c.Addrs(), kgo.AlwaysRetryEOF()) }

// Brokers of both sides are killed and paused while records are copied, and those here while they are promoted.
func TestCluster_follows_and_is_promoted_while_brokers_die(t *testing.T) {
	t.Parallel()
	source, own := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3}), proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	from, here := atKilled(t, source), atKilled(t, own)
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
		want, got := from.allBytes("orders", int32(n)), here.allBytes("orders", int32(n))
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
	from, here := atKilled(t, source), atKilled(t, own)
	others := map[string]int{"shorter": 2, "equal": 5, "longer": 8}
	for topic := range others {
		from.create(topic, 1, "unclean.leader.election.enable=true", "min.insync.replicas=1")
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign(topic, 0, []int32{1, 2})
		testkit.Must(from.AlterPartitionAssignments(t.Context(), move))
		testkit.Check(t, source.AwaitMetadata(t.Context(), patience))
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
		t.Errorf("promote --force: got %q, want a warning that the source may have later records", out)
	}
	want := map[string][]byte{}
	for topic := range others {
		want[topic] = here.allBytes(topic, 0)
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
