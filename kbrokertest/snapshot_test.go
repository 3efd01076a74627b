package kbrokertest_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A restore brings back records, topics, configs and offsets, including for clients that keep running.
func TestSnapshot_restores_records_topics_and_offsets_in_memory_and_on_disk(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	snapshot := testSnapshot(t, b, b.Addr())

	file := testkit.TempFile(t, "state", snapshot)
	dir := t.TempDir()
	onDisk := kbrokertest.Start(t, kbrokertest.Flag("restore", file), kbrokertest.Dir(dir))
	checkSnapshot(t, onDisk.Addr())
	testkit.Check(t, onDisk.Stop())
	again := kbrokertest.Start(t, kbrokertest.Flag("restore", file), kbrokertest.Dir(dir))
	checkSnapshot(t, again.Addr())
	if _, err := kadm.NewClient(testkit.ClientOf(t, again.Addr())).DeleteTopic(t.Context(), "made"); err != nil {
		t.Fatal(err)
	}
	inMemory := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	inMemory.Restore(t, again.Snapshot(t))
	if topics, err := kadm.NewClient(testkit.ClientOf(t, inMemory.Addr())).ListTopics(t.Context()); err != nil ||
		len(topics) != 1 {
		t.Errorf("topics of a snapshot from disk, restored in memory: got %v, %v, want 1", topics, err)
	}
	again.Reset(t) // returns to the startup snapshot
	checkSnapshot(t, again.Addr())
}

// A cluster's snapshot can only be restored to a cluster with the same number of brokers.
func TestSnapshot_of_a_cluster_restores_only_to_the_same_number_of_brokers(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 1))
	snapshot := testSnapshot(t, c, c.Addrs()...)
	other := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 4))
	for range 2 {
		other.Kill(2) // a snapshot brings all brokers up
		other.Restore(t, snapshot)
		checkSnapshot(t, other.Addrs()...)
	}
	for id := 1; id <= 3; id++ { // each broker has its part
		other.Stop(id)
		checkSnapshot(t, other.Addrs()...)
		other.Start(id)
	}
	file := testkit.TempFile(t, "state", snapshot)
	for n, want := range map[int]string{1: "from a cluster of 3 brokers, but this is a standalone broker",
		2: "from a cluster of 3 brokers, but this is a cluster of 2 brokers"} {
		spec := localcluster.Spec{Brokers: n, InProcess: true}
		small, err := localcluster.Start(t.Context(), spec)
		testkit.Check(t, err)
		err = small.Reset(t.Context(), control.Replacement{Snapshot: snapshot})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("restoring to %d brokers: got error %v, want %q", n, err, want)
		}
		if err := small.Close(); err != nil {
			t.Error(err)
		}
		spec.Flags = map[string][]string{"restore": {file}}
		if _, err := localcluster.Start(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "alone") {
			t.Errorf("%d brokers with --restore: got error %v, want one with \"alone\"", n, err)
		}
	}
}

// testSnapshot returns a snapshot that has been restored several times. The topic orders exists.
func testSnapshot(t *testing.T, b controlled, addrs ...string) []byte {
	t.Helper()
	ctx := testContext(t)
	connect := func(opts ...kgo.Opt) *kgo.Client {
		return testkit.ClientOf(t, addrs[0], append(opts, kgo.SeedBrokers(addrs...), kgo.DefaultProduceTopic("orders"))...)
	}
	producer, transactional := connect(), connect(kgo.TransactionalID("t"))
	admin := kadm.NewClient(producer)
	produce := func(n int, value string) {
		t.Helper()
		for range n {
			testkit.Produce(t, producer, kgo.StringRecord(value))
			testkit.Transact(t, transactional, kgo.TryCommit, kgo.StringRecord(value))
		}
	}
	testkit.CreateTopic(t, producer, "made", 4, -1)
	produce(3, "before")
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 2, -1)
	testkit.Check(t, admin.CommitAllOffsets(ctx, "billing", offsets))
	snapshot := b.Snapshot(t)
	for range 3 {
		produce(2, "after")
		if _, err := admin.DeleteTopic(ctx, "made"); err != nil {
			t.Fatal(err)
		}
		b.Restore(t, snapshot)
		checkSnapshot(t, addrs...)
	}
	b.Reset(t)
	b.Restore(t, snapshot)
	checkSnapshot(t, addrs...)
	return snapshot
}

func checkSnapshot(t *testing.T, addrs ...string) {
	t.Helper()
	ctx := testContext(t)
	cl := testkit.ClientOf(t, addrs[0], kgo.SeedBrokers(addrs...), kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MaxVersions(byName()))
	var got []string
	for len(got) < 6 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("got %d records and the errors %v, want 6 records", len(got), fetches.Errors())
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if strings.Join(got, " ") != strings.TrimSpace(strings.Repeat("before ", 6)) {
		t.Errorf("restored records: got %q, want \"before\" 6 times", got)
	}
	admin := kadm.NewClient(cl)
	topics, err := admin.ListTopics(ctx)
	if err != nil || len(topics) != 2 || len(topics["made"].Partitions) != 4 {
		t.Errorf("restored topics: got %v, %v, want orders, and made with 4 partitions", topics, err)
	}
	// admin.FetchOffsets would fail if its coordinator lookup happened to go to a stopped broker.
	if committed := committedSum(t, cl, "billing", "orders", 1); committed != 2 {
		t.Errorf("the committed offset is %d, want 2", committed)
	}
}
