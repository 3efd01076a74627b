package kbrokertest_test

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestReset_removes_what_clients_created_and_recreates_the_initial_topics(t *testing.T) {
	t.Run("in memory", func(t *testing.T) { testReset(t) })
	t.Run("on disk", func(t *testing.T) {
		dir := t.TempDir()
		testReset(t, kbrokertest.Dir(dir))
		entries, err := os.ReadDir(dir)
		testkit.Check(t, err)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), "made") || strings.HasPrefix(e.Name(), "kbroker-replaced") {
				t.Errorf("the data directory still has %s after the reset", e.Name())
			}
		}
	})
}

func testReset(t *testing.T, opts ...kbrokertest.Option) {
	t.Helper()
	b := kbrokertest.Start(t, append(opts, kbrokertest.Topic("orders", 3), kbrokertest.Set("num.partitions", "2"))...)
	ctx := testContext(t)
	cl := testkit.ClientOf(t, b.Addr(), kgo.DefaultProduceTopic("orders"))
	admin := kadm.NewClient(cl)
	four := "4"
	for range 3 {
		testkit.CreateTopic(t, cl, "made", -1, -1)
		if _, err := admin.DeleteTopic(ctx, "made"); err != nil {
			t.Fatal(err)
		}
		testkit.CreateTopic(t, cl, "made", 5, 1)
		change := []kadm.AlterConfig{{Name: "log.cleaner.threads", Value: &four}}
		if _, err := admin.AlterBrokerConfigs(ctx, change); err != nil {
			t.Fatal(err)
		}
		testkit.Produce(t, cl, kgo.StringRecord("a"), kgo.StringRecord("b"))
		offsets := kadm.Offsets{}
		offsets.AddOffset("orders", 0, 1, -1)
		testkit.Check(t, admin.CommitAllOffsets(ctx, "billing", offsets))
		b.Reset(t)
		topics, err := admin.ListTopicsWithInternal(ctx)
		testkit.Check(t, err)
		if names := topics.Names(); !slices.Equal(names, []string{"orders"}) || len(topics["orders"].Partitions) != 3 {
			t.Fatalf("topics after the reset: got %v, want only orders with 3 partitions", topics)
		}
		ends, err := admin.ListEndOffsets(ctx, "orders")
		testkit.Check(t, err)
		ends.Each(func(o kadm.ListedOffset) {
			if o.Offset != 0 || o.Err != nil {
				t.Errorf("the end offset of partition %d after the reset: got %d, %v, want 0", o.Partition, o.Offset, o.Err)
			}
		})
		configs, err := admin.DescribeBrokerConfigs(ctx)
		testkit.Check(t, err)
		if slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "log.cleaner.threads" }) {
			t.Errorf("the cluster's configs after the reset: got %v, want no log.cleaner.threads", configs[0].Configs)
		}
		groups, err := admin.ListGroups(ctx)
		if err != nil || len(groups) != 0 {
			t.Errorf("groups after the reset: got %v, %v, want none", groups, err)
		}
	}
	if err := b.Stop(); err != nil {
		t.Error(err)
	}
}

// controlled is a broker or a cluster.
type controlled interface {
	Reset(t testing.TB, keep ...string)
	Snapshot(t testing.TB) []byte
	Restore(t testing.TB, snapshot []byte)
}

// onOneAndThree runs a test against a single broker and against a cluster.
func onOneAndThree(t *testing.T, test func(t *testing.T, b controlled, addrs ...string), opts ...kbrokertest.Option) {
	t.Run("one broker", func(t *testing.T) {
		b := kbrokertest.Start(t, opts...)
		test(t, b, b.Addr())
	})
	t.Run("three brokers", func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 3, opts...)
		test(t, c, c.Addrs()...)
	})
}

// TestReset_clients_continue: producers and group members survive resets without a restart and see no earlier data.
func TestReset_clients_continue(t *testing.T) {
	onOneAndThree(t, testClientsGoOn, kbrokertest.Topic("orders", 3),
		kbrokertest.Set("group.initial.rebalance.delay.ms", "0"))
}

func testClientsGoOn(t *testing.T, b controlled, addrs ...string) {
	ctx := testContext(t)
	connect := func(opts ...kgo.Opt) *kgo.Client {
		return testkit.Client(t, append([]kgo.Opt{kgo.SeedBrokers(addrs...), kgo.DefaultProduceTopic("orders"),
			kgo.FetchIsolationLevel(kgo.ReadCommitted())}, opts...)...)
	}
	producer, transactional := connect(), connect(kgo.TransactionalID("t"),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	consumers := map[string]*kgo.Client{
		"classic": connect(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("classic")),
		"direct":  connect(kgo.ConsumeTopics("orders")),
	}
	for round := range 5 {
		want := []string{fmt.Sprint("plain ", round)}
		testkit.Produce(t, producer, kgo.StringRecord(want[0]))
		var records []*kgo.Record
		for i := range 6 { // into all partitions at the same time
			want = append(want, fmt.Sprint("transactional ", round, i))
			records = append(records, kgo.StringRecord(want[1+i]))
		}
		testkit.Transact(t, transactional, kgo.TryCommit, records...)
		for name, consumer := range consumers {
			seen := map[string]bool{}
			for len(seen) < len(want) {
				fetches := consumer.PollFetches(ctx)
				if ctx.Err() != nil {
					t.Fatalf("round %d: consumer %s got %v and the errors %v, want %q", round, name, seen, fetches.Errors(), want)
				}
				fetches.EachRecord(func(r *kgo.Record) {
					if !slices.Contains(want, string(r.Value)) {
						t.Errorf("round %d: consumer %s got %q, want no record from before the reset", round, name, r.Value)
					}
					seen[string(r.Value)] = true
				})
			}
		}
		b.Reset(t)
	}
}

// A thousand resets need no more memory, goroutines or files than one.
func TestReset_leaks_no_memory_or_goroutines(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3))
	cl := testkit.ClientOf(t, b.Addr(), kgo.DefaultProduceTopic("orders"))
	measure := func() (heap uint64, goroutines int) {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc, testkit.Goroutines()
	}
	reset := func(n int) {
		for range n {
			testkit.Produce(t, cl, kgo.StringRecord(strings.Repeat("x", 10_000)))
			b.Reset(t)
		}
	}
	reset(100)
	heap, goroutines := measure()
	reset(1000)
	heapAfter, goroutinesAfter := measure()
	if heapAfter > heap+1<<20 || goroutinesAfter > goroutines+10 {
		t.Errorf("before: %d bytes, %d goroutines; after: %d bytes, %d goroutines; want at most 1 MiB and 10 more",
			heap, goroutines, heapAfter, goroutinesAfter)
	}
}

// TestReset_makes_members_rejoin: a member from before the reset is told to rejoin, not to rediscover its coordinator.
func TestReset_makes_members_rejoin(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3))
	cl := testkit.ClientOf(t, b.Addr(), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"))
	b.Wait(t, kbrokertest.Group("billing").Stable().Members(1))
	member, generation := cl.GroupMetadata()
	b.Reset(t)
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	heartbeat.Group, heartbeat.MemberID, heartbeat.Generation = "billing", member, generation
	answer := ask[*kmsg.HeartbeatResponse](t, cl, heartbeat)
	expect.ErrorIs(t, "a heartbeat after the reset", kerr.ErrorForCode(answer.ErrorCode), kerr.UnknownMemberID)
}
