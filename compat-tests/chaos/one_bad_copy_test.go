package chaos

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestOneBadCopyLosesNothing damages the storage of node 2 while all nodes are down, and starts node 3 last.
func TestOneBadCopyLosesNothing(t *testing.T) {
	t.Parallel()
	// Node 1 stops first and misses records, so only node 3 has a complete copy afterwards.
	stopInTurn := func(l *ledger) {
		l.c.Nodes[0].Stop()
		l.write()
		l.c.Nodes[1].Stop()
		l.c.Nodes[2].Stop()
	}
	killAll := func(l *ledger) {
		l.write()
		for _, n := range l.c.Nodes {
			testkit.Check(l.t, n.Pause()) // so that no node sees another one exit
		}
		for _, n := range l.c.Nodes {
			n.Kill()
		}
	}
	for name, c := range map[string]struct {
		durability string
		end        func(*ledger)
		damage     damage
	}{
		"a lost tail":                   {"os", killAll, loseTails},
		"missing partition directories": {"fsync", stopInTurn, removePartitions},
		"swapped partition directories": {"os", stopInTurn, swapPartitions},
		"an older copy":                 {"fsync", stopInTurn, restoreOlderCopy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLedger(t, c.durability)
			bad, older := l.c.Nodes[1], t.TempDir()
			l.write()
			bad.Stop()
			testkit.Check(t, copyDir(bad.Dir, older))
			bad.Restart(t)
			testkit.Check(t, l.c.AwaitWell(t.Context(), healLimit))
			l.write()
			c.end(l)
			testkit.Check(t, c.damage(bad.Dir, older))

			const ready, abstains = "msg=ready ", "this node doesn't vote"
			starts := strings.Count(bad.Output(), ready)
			testkit.Check(t, bad.Begin())
			testkit.Check(t, l.c.Nodes[0].Begin())
			testkit.Await(t, healLimit, "the damaged node is ready, or waits for the third", func() bool {
				return strings.Count(bad.Output(), ready) > starts || strings.Contains(bad.Output(), abstains)
			})
			testkit.Check(t, l.c.Nodes[2].Begin())
			for _, n := range l.c.Nodes {
				testkit.Check(t, n.AwaitUp())
			}
			testkit.Check(t, l.c.AwaitWell(t.Context(), healLimit))
			l.check()
		})
	}
}

// ledger writes records and offsets to a cluster, and remembers what was acknowledged.
type ledger struct {
	t       *testing.T
	c       *proc.Cluster
	written int
}

func newLedger(t *testing.T, durability string) *ledger {
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--durability", durability,
		"--log-level", "info", "--set", "offsets.topic.num.partitions=3"}})
	testkit.CreateTopic(t, testkit.ClientOf(t, c.Addrs()), topicLog, partitions, 3, "min.insync.replicas=2")
	return &ledger{t: t, c: c}
}

// write writes some batches to each partition, and commits the number of records so far as a group's offset.
func (l *ledger) write() {
	l.t.Helper()
	cl := testkit.ClientOf(l.t, l.c.Addrs(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer cl.Close()
	for range 8 * partitions {
		testkit.Produce(l.t, cl, &kgo.Record{Topic: topicLog, Partition: int32(l.written % partitions),
			Value: []byte(strconv.Itoa(l.written))})
		l.written++
	}
	var offsets kadm.Offsets
	offsets.AddOffset(topicLog, 0, int64(l.written), -1)
	testkit.Eventually(l.t, healLimit, func() error {
		return kadm.NewClient(cl).CommitAllOffsets(l.t.Context(), copyGroup, offsets)
	})
}

func (l *ledger) check() {
	t := l.t
	cl := testkit.ClientOf(t, l.c.Addrs(), kgo.ConsumeTopics(topicLog))
	ends := map[int32]int64{}
	for p := range int32(partitions) {
		ends[p] = int64(l.written / partitions)
	}
	records, _ := testkit.ReadUpTo(t, healLimit, cl, ends)
	for _, r := range records {
		if want := strconv.Itoa(int(r.Offset)*partitions + int(r.Partition)); string(r.Value) != want {
			t.Errorf("partition %d has %q at offset %d, want %q", r.Partition, r.Value, r.Offset, want)
		}
	}
	if len(records) != l.written {
		t.Errorf("%d of %d acknowledged records are left", len(records), l.written)
	}
	testkit.Eventually(t, healLimit, func() error {
		offsets, err := kadm.NewClient(cl).FetchOffsets(t.Context(), copyGroup)
		if offset, _ := offsets.Lookup(topicLog, 0); err == nil && offset.At != int64(l.written) {
			return fmt.Errorf("the committed offset is %d, want %d", offset.At, l.written)
		}
		return err
	})
}
