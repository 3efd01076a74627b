package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// wantAdopt runs kbroker adopt on a broker's directory, and checks its exit code and output.
func wantAdopt(t *testing.T, b *proc.Broker, ok bool, says string, args ...string) {
	t.Helper()
	out, err := b.Command(t, append([]string{"adopt", "--from", b.Dir}, args...)...)
	if ok != (err == nil) || !strings.Contains(out, says) {
		t.Fatalf("adopt %v: %v, want %q in\n%s", args, err, says, out)
	}
	t.Logf("adopt %v:\n%s", args, out)
}

// The steps of recovery.md after the permanent loss of a majority.
func TestAdopt_recovers_a_cluster_from_its_only_survivor(t *testing.T) {
	t.Parallel()
	const records, recordBytes = 6, 600 << 10 // a segment each
	c := start(t, "--tiered-storage", t.TempDir(), "--set", "remote.log.manager.task.interval.ms=100", "--set",
		"log.segment.delete.delay.ms=100", "--set", "log.retention.check.interval.ms=100", "--set",
		"log.initial.task.delay.ms=100", "--set", "offsets.topic.num.partitions=2")
	survivor := c.Nodes[1]
	cl := client(t, c, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	admin := kadm.NewClient(cl)
	tiered := []string{"remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=700000"}
	testkit.CreateTopic(t, cl, "plain", 1, 3, "retention.ms=123456789")
	testkit.CreateTopic(t, cl, "tiered", 1, 3, tiered...)
	// With one replica each, two of these three partitions are on the brokers that are lost.
	testkit.CreateTopic(t, cl, "single", 3, 1, tiered...)
	for topic, count := range map[string]int{"plain": records, "tiered": records, "single": 3 * records} {
		produceRandom(t, client(t, c, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())),
			count, recordBytes)
	}
	var committed kadm.Offsets
	committed.AddOffset("plain", 0, 4, -1)
	testkit.Eventually(t, patience, func() error { return admin.CommitAllOffsets(t.Context(), "billing", committed) })
	testkit.Check(t, testkit.Must(admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "ann",
		Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "anns-secret"}})).Error())
	testkit.Eventually(t, patience, func() error {
		listed, err := admin.ListLatestRemoteOffsets(t.Context(), "tiered", "single")
		listed.Each(func(last kadm.ListedOffset) {
			if last.Offset != records-2 {
				err = fmt.Errorf("copied up to %+v", last)
			}
		})
		if _, statErr := os.Stat(filepath.Join(survivor.Dir, "tiered-0", fmt.Sprintf("%020d.log", 0))); statErr == nil {
			err = fmt.Errorf("%s still has the first tiered segment", survivor.Dir)
		}
		return err
	})
	awaitWell(t, c)
	c.Nodes[0].Kill()
	c.Nodes[2].Kill()
	wantAdopt(t, survivor, false, "stop the broker", "--data-dir", t.TempDir())
	survivor.Stop()

	wantAdopt(t, survivor, false, "only in tiered storage", "--data-dir", t.TempDir(), "--topic", "tiered")
	target := []string{"--data-dir", t.TempDir(), "--node-id", "2"}
	wantAdopt(t, survivor, false, "(in no source directory; only the offsets below 5 are in tiered storage)", target...)
	wantAdopt(t, survivor, true, "may be lost:\n  single-", append(target, "--accept-loss")...)
	wantAdopt(t, survivor, true, "already imported", append(target, "--accept-loss")...)
	testkit.Check(t, os.RemoveAll(filepath.Join(survivor.Dir, "__cluster_metadata-0")))
	wantAdopt(t, survivor, false, "tiered-0 offsets 0 to", "--data-dir", t.TempDir(), "--topic", "tiered")

	survivor.Dir = target[1]
	survivor.Restart(t)
	for _, lost := range []*proc.Broker{c.Nodes[0], c.Nodes[2]} {
		lost.Dir = t.TempDir()
		lost.Restart(t)
	}
	awaitWell(t, c)
	clusterCommand(t, survivor, true, "all of them are in sync", "spread")
	await(t, c, func(s httpapi.ClusterStatus) error { // the controller adds the replicas of the internal topic
		if s.Partitions.Reassigning > 0 || node(s, 1).Replicas+node(s, 3).Replicas < 2*s.Partitions.Total {
			return fmt.Errorf("the brokers are %+v", s.Nodes)
		}
		return nil
	})
	survivor.Kill()
	rest := &proc.Cluster{Nodes: []*proc.Broker{c.Nodes[0], c.Nodes[2]}}
	for topic, want := range map[string]int{"plain": records, "tiered": records, "single": 3*records - 2} {
		if got := len(readAll(t, rest, topic)); got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
	admin = kadm.NewClient(client(t, rest))
	offset, _ := testkit.Must(admin.FetchOffsets(t.Context(), "billing")).Lookup("plain", 0)
	users := testkit.Must(admin.DescribeUserSCRAMs(t.Context()))
	if offset.At != 4 || len(users["ann"].CredInfos) != 1 {
		t.Errorf("the committed offset is %d, and the users are %v", offset.At, users)
	}
}

func TestAdopt_fences_a_transaction_that_has_lost_records(t *testing.T) {
	t.Parallel()
	c := start(t, "--set", "transaction.state.log.num.partitions=1")
	survivor := c.Nodes[0]
	testkit.CreateTopic(t, client(t, c), "orders", 1, 3)
	write := func(cl *kgo.Client, value string) {
		testkit.Check(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
	}
	running := client(t, c, kgo.TransactionalID("billing"))
	testkit.Check(t, running.BeginTransaction())
	write(running, "debit")
	awaitWell(t, c)
	survivor.Kill()
	write(running, "credit")
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	target := t.TempDir()
	wantAdopt(t, survivor, true, "it is aborted", "--data-dir", target, "--node-id", "1")
	survivor.Dir = target
	survivor.Restart(t)

	// The client may know only the lost brokers by now. With their addresses as seeds too, it can search for minutes.
	testkit.Check(t, running.UpdateSeedBrokers(survivor.Addr))
	err := running.EndTransaction(testkit.Within(t, patience), kgo.TryCommit)
	expect.ErrorIs(t, "committing half of a transaction", err, kerr.ProducerFenced)

	next := client(t, &proc.Cluster{Nodes: c.Nodes[:1]}, kgo.TransactionalID("billing"))
	testkit.Check(t, next.BeginTransaction())
	write(next, "again")
	testkit.Check(t, next.EndTransaction(t.Context(), kgo.TryCommit))
}
