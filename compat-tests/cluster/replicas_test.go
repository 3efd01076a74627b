package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// assign starts to move the only partition of topic t to these brokers.
func assign(t *testing.T, cl *kgo.Client, replicas ...int32) {
	t.Helper()
	var to kadm.AlterPartitionAssignmentsReq
	to.Assign("t", 0, replicas)
	results, err := kadm.NewClient(cl).AlterPartitionAssignments(t.Context(), to)
	testkit.Check(t, err)
	testkit.Check(t, results.Error())
}

// awaitISR waits until the only partition of topic t has a leader and this ISR.
func awaitISR(t *testing.T, cl *kgo.Client, isr ...int32) {
	t.Helper()
	testkit.Eventually(t, patience, func() error {
		topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "t")
		if p := topics["t"].Partitions[0]; p.Leader < 0 || !slices.Equal(slices.Sorted(slices.Values(p.ISR)), isr) {
			return fmt.Errorf("the partition is %+v: %w", p, err)
		}
		return nil
	})
}

func strayDirs(b *proc.Broker) []string {
	return testkit.Must(filepath.Glob(filepath.Join(b.Dir, "*stray")))
}

func TestTheOnlyInSyncReplicaLeadsAgainAfterACrash(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"intact": "abcd", "rolled back": "ad"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t)
			survivor, away, rolledBack := c.Nodes[0], c.Nodes[1], name == "rolled back"
			dir, older := filepath.Join(survivor.Dir, "t-0"), t.TempDir()
			cl := client(t, c, kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite())
			testkit.CreateTopic(t, cl, "t", 1, 2, "min.insync.replicas=1")
			assign(t, cl, 1, 2)
			awaitISR(t, cl, 1, 2)
			testkit.Produce(t, cl, kgo.StringRecord("a"))
			testkit.Check(t, os.CopyFS(older, os.DirFS(dir)))
			testkit.Produce(t, cl, kgo.StringRecord("b"), kgo.StringRecord("c"))
			away.Kill()
			awaitISR(t, cl, 1)
			survivor.Kill()
			if rolledBack {
				testkit.Check(t, os.RemoveAll(dir))
				testkit.Check(t, os.CopyFS(dir, os.DirFS(older)))
			}
			survivor.Restart(t)
			awaitISR(t, cl, 1)
			testkit.Produce(t, cl, kgo.StringRecord("d"))
			away.Restart(t)
			awaitISR(t, cl, 1, 2)
			got := ""
			for _, r := range readAll(t, c, "t") {
				got += string(r.Value)
			}
			if kept := strayDirs(away); got != want || (len(kept) > 0) != rolledBack {
				t.Errorf("the records are %q, want %q; set aside: %v", got, want, kept)
			}
		})
	}
}

func TestTheCopyOfACompactedLogResumesAfterRestarts(t *testing.T) {
	t.Parallel()
	c := start(t, "--log-level", "info", "--set", "log.cleaner.backoff.ms=100",
		"--set", "replica.fetch.max.bytes=1000")
	cl := client(t, c, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(cl)
	testkit.CreateTopic(t, cl, "t", 1, 2, "cleanup.policy=compact", "segment.ms=200", "delete.retention.ms=0",
		"min.cleanable.dirty.ratio=0", "min.insync.replicas=1", "follower.replication.throttled.replicas=0:3")
	assign(t, cl, 1, 2)
	awaitISR(t, cl, 1, 2)
	for i := range 50 {
		testkit.Produce(t, cl, kgo.KeySliceRecord([]byte(strconv.Itoa(i)), make([]byte, 50_000)))
	}
	deleteKey(t, c, cl, "0")
	throttle := func(bytesPerSecond string) {
		// After its restart, the other brokers may not list broker 3 yet.
		testkit.Eventually(t, patience, func() error {
			_, err := admin.AlterBrokerConfigs(t.Context(),
				[]kadm.AlterConfig{{Name: "follower.replication.throttled.rate", Value: &bytesPerSecond}}, 3)
			return err
		})
	}
	throttle("10000")
	assign(t, cl, 1, 2, 3)
	added := c.Nodes[2]
	testkit.Await(t, patience, "the copy has started", func() bool {
		file, err := os.Stat(filepath.Join(added.Dir, "t-0", fmt.Sprintf("%020d.log", 0)))
		return err == nil && file.Size() > 0
	})
	for _, b := range c.Nodes {
		b.Stop()
		b.Restart(t)
		awaitISR(t, cl, 1, 2)
	}
	throttle("1000000000")
	awaitISR(t, cl, 1, 2, 3)
	if strings.Contains(added.Output(), "copying it again") {
		t.Error("the copy has started again")
	}
}

func hasKey(t *testing.T, c *proc.Cluster, key string) bool {
	return slices.ContainsFunc(readAll(t, c, "t"), func(r *kgo.Record) bool { return string(r.Key) == key })
}

// deleteKey writes a tombstone to topic t, and waits until compaction has removed it.
func deleteKey(t *testing.T, c *proc.Cluster, cl *kgo.Client, key string) {
	t.Helper()
	testkit.Produce(t, cl, kgo.KeySliceRecord([]byte(key), nil))
	testkit.Await(t, patience, "the tombstone is removed", func() bool {
		testkit.Produce(t, cl, kgo.KeyStringRecord("roll", "x"))
		return !hasKey(t, c, key)
	})
}

func TestTombstonesAreRemovedWhileABrokerIsAway(t *testing.T) {
	t.Parallel()
	c := start(t, "--set", "log.cleaner.backoff.ms=100", "--set", "replica.lag.time.max.ms=1000", "--set",
		"replica.fetch.wait.max.ms=100")
	cl := client(t, c, kgo.DefaultProduceTopic("t"))
	testkit.CreateTopic(t, cl, "t", 1, 3, "cleanup.policy=compact", "segment.ms=200", "delete.retention.ms=0",
		"min.cleanable.dirty.ratio=0")
	testkit.Produce(t, cl, kgo.KeyStringRecord("deleted", "x"), kgo.KeyStringRecord("kept", "x"))
	c.Nodes[2].Stop()
	deleteKey(t, c, cl, "deleted")
	c.Nodes[2].Restart(t)
	awaitISR(t, cl, 1, 2, 3)
	assign(t, cl, 3)
	awaitISR(t, cl, 3)
	if deleted, kept := hasKey(t, c, "deleted"), hasKey(t, c, "kept"); deleted || !kept {
		t.Errorf("the broker that was away has the deleted key: %v; the other key: %v", deleted, kept)
	}
}

// runAdvisedElection checks that both status commands name a cause, and runs the election that they advise.
func runAdvisedElection(t *testing.T, b *proc.Broker, cause string) {
	t.Helper()
	var command string
	for _, args := range [][]string{{"status"}, {"cluster", "status"}} {
		testkit.Eventually(t, patience, func() error {
			out, _ := b.Command(t, append(args, "--http", b.HTTP)...)
			command = regexp.MustCompile(`kafka-leader-election .*`).FindString(out)
			if command == "" || !strings.Contains(out, cause) {
				return fmt.Errorf("%v printed:\n%s", args, out)
			}
			return nil
		})
	}
	if out, err := b.Command(t, strings.Fields(command)...); err != nil {
		t.Fatalf("the advised command %s: %v\n%s", command, err, out)
	}
}

func TestAnOfflinePartitionHasACauseAndACommand(t *testing.T) {
	t.Parallel()
	t.Run("its in-sync replica is down", func(t *testing.T) {
		const cause = "the latest records may be only on broker 1"
		c := start(t)
		cl := client(t, c)
		testkit.CreateTopic(t, cl, "t", 1, 2, "min.insync.replicas=1")
		assign(t, cl, 1, 2)
		awaitISR(t, cl, 1, 2)
		c.Nodes[1].Stop()
		awaitISR(t, cl, 1)
		c.Nodes[0].Kill()
		c.Nodes[1].Restart(t)
		runAdvisedElection(t, c.Nodes[2], cause)
		awaitISR(t, cl, 2)
	})
	t.Run("a standalone broker has lost a disk", func(t *testing.T) {
		b, second := proc.New(t), t.TempDir()
		b.With("--data-dir", b.Dir+","+second)
		b.Restart(t)
		testkit.CreateTopic(t, testkit.ClientOf(t, b.Addr), "t", 6, 1)
		b.Stop()
		testkit.Check(t, os.RemoveAll(second))
		b.Restart(t)
		runAdvisedElection(t, b, "a disk was lost or replaced")
		wantStatus(t, b, 0, "offline 0")
	})
}
