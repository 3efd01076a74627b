package broker_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const smallBudget = 16 << 20

// onSmallBudgets runs a test in virtual time, on a broker in memory and on one with a disk budget. Its topic "orders"
// has the given configs.
func onSmallBudgets(t *testing.T, configs []string, test func(*testing.T, *localcluster.Cluster, *kgo.Client)) {
	testkit.SlowInRace(t)
	for _, flag := range []string{"memory-budget", "disk-budget"} {
		t.Run(flag, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				flags := map[string][]string{flag: {fmt.Sprint(smallBudget)}}
				if flag == "disk-budget" {
					flags["data-dir"] = []string{t.TempDir()}
				}
				c, _ := startCluster(t, localcluster.Spec{Brokers: 1, Flags: flags})
				cl := smallBudgetClient(t, c)
				if len(configs) > 0 {
					configureOrders(t, cl, configs...)
				}
				test(t, c, cl)
			})
		})
	}
}

// smallBudgetClient returns a client that produces to "orders", and neither compresses nor retries.
func smallBudgetClient(t *testing.T, c *localcluster.Cluster) *kgo.Client {
	return testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
}

// produceAtRate writes records of 32 KiB to "orders" at 1 MiB a second, and returns the first error.
func produceAtRate(t *testing.T, cl *kgo.Client, bytes int, key func(n int) string) (written int, err error) {
	value := make([]byte, 32<<10)
	for n := 0; written < bytes; n++ {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Key: []byte(key(n)), Value: value}).FirstErr(); err != nil {
			return written, err
		}
		written += len(value)
		time.Sleep(time.Second / 32)
	}
	return written, nil
}

func keysOf(count int) func(int) string { return func(n int) string { return fmt.Sprint(n % count) } }

func TestSmallBudget_rejects_nothing_that_retention_or_compaction_can_make_space_for(t *testing.T) {
	for name, c := range map[string]struct {
		config string
		keys   int
		// kept is how many records must be readable in the end.
		kept int
	}{
		"retention.ms":    {"retention.ms=4000", 1, 4*32 - 1},
		"retention.bytes": {"retention.bytes=4194304", 1, 4 * 32},
		"one key":         {"cleanup.policy=compact", 1, 1},
		// The dirty ratio never reaches min.cleanable.dirty.ratio within the budget.
		"keys that take 60 percent": {"cleanup.policy=compact", 307, 307},
	} {
		t.Run(name, func(t *testing.T) {
			onSmallBudgets(t, []string{c.config}, func(t *testing.T, cluster *localcluster.Cluster, cl *kgo.Client) {
				written, err := produceAtRate(t, cl, 2*smallBudget, keysOf(c.keys))
				expect.RequireNoError(t, fmt.Sprintf("produce after %d bytes", written), err)

				ends := testkit.ByPartition(testkit.Must(kadm.NewClient(cl).ListEndOffsets(t.Context(), "orders")))
				records, _ := testkit.ReadUpTo(t, time.Minute, consumeOrders(t, cluster), ends)
				if len(records) < c.kept {
					t.Fatalf("readable records: got %d, want at least %d", len(records), c.kept)
				}
				expect.Equal(t, "offset of the oldest record that must be kept", records[len(records)-c.kept].Offset,
					ends[0]-int64(c.kept))
			})
		})
	}
}

func TestDiskBudget_rejects_nothing_if_the_unexpired_records_take_most_of_it(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, localcluster.Spec{Brokers: 1,
			Flags:    map[string][]string{"disk-budget": {fmt.Sprint(smallBudget)}, "data-dir": {t.TempDir()}},
			Settings: map[string]string{"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "250"}})
		cl := smallBudgetClient(t, c)
		configureOrders(t, cl, "retention.ms=12500") // 78 percent of the budget

		written, err := produceAtRate(t, cl, 2*smallBudget, keysOf(1))
		expect.RequireNoError(t, fmt.Sprintf("produce after %d bytes", written), err)
	})
}

func TestSmallBudget_offset_commits_do_not_fill_it(t *testing.T) {
	onSmallBudgets(t, nil, func(t *testing.T, _ *localcluster.Cluster, cl *kgo.Client) {
		const partitions, groups = 8, 3
		testkit.CreateTopic(t, cl, "wide", partitions, 1)
		metadata := strings.Repeat("m", 4000)
		for n := range int64(2 * smallBudget / (partitions * len(metadata))) {
			var offsets kadm.Offsets
			for p := range int32(partitions) {
				offsets.Add(kadm.Offset{Topic: "wide", Partition: p, At: n, LeaderEpoch: -1, Metadata: metadata})
			}
			err := kadm.NewClient(cl).CommitAllOffsets(t.Context(), fmt.Sprint("group-", n%groups), offsets)
			expect.RequireNoError(t, fmt.Sprint("commit ", n), err)
			time.Sleep(30 * time.Millisecond)
		}
	})
}

func TestSmallBudget_keeps_records_that_never_expire_and_still_accepts_commits(t *testing.T) {
	onSmallBudgets(t, []string{"retention.ms=-1"}, func(t *testing.T, _ *localcluster.Cluster, cl *kgo.Client) {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 1, -1)
		testkit.Check(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), "billing", offsets))

		written, err := produceAtRate(t, cl, 2*smallBudget, keysOf(1))
		expect.ErrorIs(t, "produce beyond the budget", err, kerr.KafkaStorageError)
		if written < smallBudget/10*9 || written > smallBudget {
			t.Errorf("bytes that fit: got %d, want 90 to 100 percent of %d", written, smallBudget)
		}
		time.Sleep(time.Minute)
		expect.Equal(t, "log start offset", ordersStartOffset(t, cl), 0)
		expect.ErrorIs(t, "commit", kadm.NewClient(cl).CommitAllOffsets(t.Context(), "billing", offsets), nil)
	})
}

func TestMemoryBudget_does_not_count_the_copy_of_a_compaction_against_producers(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		// The throttle makes a compaction last for many produce requests.
		c, _ := startCluster(t, localcluster.Spec{Brokers: 1,
			Flags:    map[string][]string{"memory-budget": {fmt.Sprint(smallBudget)}},
			Settings: map[string]string{"log.cleaner.io.max.bytes.per.second": "16777216"}})
		cl := smallBudgetClient(t, c)
		configureOrders(t, cl, "cleanup.policy=compact")

		// The keys take 84 percent of the budget, and some of the first segment's are replaced.
		const keys, records = 430, 490
		written, err := produceAtRate(t, cl, records*32<<10, func(n int) string { return fmt.Sprint(n % keys) })
		expect.RequireNoError(t, fmt.Sprintf("produce after %d bytes", written), err)
	})
}

func TestMemoryBudget_deletes_no_unexpired_records_for_the_flags_of_a_disk_budget(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		budget := []string{fmt.Sprint(smallBudget)}
		flags := map[string][]string{"memory-budget": budget, "disk-budget": budget, "disk-budget-soft": {"50"}}
		c, _ := startCluster(t, localcluster.Spec{Brokers: 1, Flags: flags})
		cl := smallBudgetClient(t, c)

		_, err := produceAtRate(t, cl, 2*smallBudget, keysOf(1))
		expect.ErrorIs(t, "produce beyond the budget", err, kerr.KafkaStorageError)
		expect.Equal(t, "log start offset", ordersStartOffset(t, cl), 0)
	})
}

func TestMemoryBudget_rejects_partitions_only_if_they_alone_would_exceed_it(t *testing.T) {
	testkit.SlowInRace(t)
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				flags := map[string][]string{"memory-budget": {fmt.Sprint(smallBudget)}}
				_, cl := startCluster(t, localcluster.Spec{Brokers: brokers, Flags: flags}, "retention.ms=-1")
				admin := kadm.NewClient(cl)
				produceBytes(t, cl, 12, 900_000)

				// Each broker has space for 3,276.
				testkit.CreateTopic(t, cl, "most", int32(3000*brokers), 1)
				created, err := admin.CreateTopic(t.Context(), int32(300*brokers), 1, nil, "more")
				expect.ErrorIs(t, "creating too many partitions", err, kerr.PolicyViolation)
				if !strings.Contains(created.ErrMessage, "--memory-budget") {
					t.Errorf("message: got %q, want it to name --memory-budget", created.ErrMessage)
				}
				grown := testkit.Must(admin.CreatePartitions(t.Context(), 300*brokers, "most"))
				expect.ErrorIs(t, "adding too many partitions", grown["most"].Err, kerr.PolicyViolation)

				testkit.Must(admin.DeleteTopic(t.Context(), "most"))
				testkit.CreateTopic(t, cl, "more", int32(300*brokers), 1)
				produceBytes(t, cl, 1, 900_000)
			})
		})
	}
}
