package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

const (
	mib = 1 << 20
	// stepTimeout is how long a step may be retried before it counts as having failed permanently.
	stepTimeout = time.Minute
	// smallMachine is the memory of a container whose default budget is 128 MiB, and heapLimit its Go runtime's limit.
	smallMachine = 256 * mib
	heapLimit    = "GOMEMLIMIT=230MiB"
	// maxResident allows for the pages of the program's file, which a container drops before it kills the process.
	maxResident = smallMachine + 24*mib
)

// metric returns the value of a series, or 0 if the broker doesn't have it.
func metric(t *testing.T, b *proc.Broker, series string) int64 {
	_, metrics := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTP+"/metrics", "")
	for line := range strings.Lines(metrics) {
		if value, found := strings.CutPrefix(line, series+" "); found {
			return int64(testkit.Must(strconv.ParseFloat(strings.TrimSpace(value), 64)))
		}
	}
	return 0
}

// heapBesideRecords returns the live heap that the memory budget doesn't account for. Background work only adds to it,
// so it takes the least of several measurements.
func heapBesideRecords(t *testing.T, b *proc.Broker) (least int64) {
	for i := range 5 {
		testkit.HTTP(t, http.MethodGet, "http://"+b.HTTP+"/debug/pprof/heap", "") // this collects garbage
		heap := metric(t, b, "go_memstats_heap_alloc_bytes")
		heap -= metric(t, b, `kbroker_memory_budget_used_bytes{budget="records"}`)
		if i == 0 || heap < least {
			least = heap
		}
	}
	return least
}

func client(t *testing.T, b *proc.Broker, opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(t, b.Addr, append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(20*time.Millisecond))...)
}

// A step makes some requests, and returns about how many bytes it has written. n counts its calls.
type step func(ctx context.Context, n int) (bytes int, err error)

func records(topic string, count, bytes, keys int) (rs []*kgo.Record) {
	value := make([]byte, bytes)
	for range count {
		rs = append(rs, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(rand.IntN(keys))), Value: value})
	}
	return rs
}

func producing(cl *kgo.Client, topic string, keys int) step {
	const count, bytes = 64, 2 << 10
	return func(ctx context.Context, _ int) (int, error) {
		return count * bytes, cl.ProduceSync(ctx, records(topic, count, bytes, keys)...).FirstErr()
	}
}

func committing(cl *kgo.Client) step {
	const partitions, groups = 8, 20
	metadata := strings.Repeat("m", 1000)
	return func(ctx context.Context, n int) (int, error) {
		var offsets kadm.Offsets
		for p := range int32(partitions) {
			offsets.Add(kadm.Offset{Topic: "by-time", Partition: p, At: int64(n), LeaderEpoch: -1, Metadata: metadata})
		}
		return partitions * len(metadata), testkit.Retry(ctx, stepTimeout, func() error {
			return kadm.NewClient(cl).CommitAllOffsets(ctx, fmt.Sprint("idle-", n%groups), offsets)
		})
	}
}

func transacting(cl *kgo.Client) step {
	const count, bytes = 8, 2 << 10
	return func(ctx context.Context, n int) (int, error) {
		if err := cl.BeginTransaction(); err != nil {
			return 0, err
		}
		if err := cl.ProduceSync(ctx, records("ledger", count, bytes, 100)...).FirstErr(); err != nil {
			return 0, err
		}
		return count * bytes, cl.EndTransaction(ctx, n%5 != 0)
	}
}

// joining runs a group that reads a record, commits, leaves and is deleted.
func joining(b *proc.Broker, admin *kadm.Client) step {
	return func(ctx context.Context, n int) (int, error) {
		group := fmt.Sprint("job-", n)
		cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.ConsumerGroup(group), kgo.ConsumeTopics("one-key"),
			kgo.FetchMaxBytes(1))
		if err != nil {
			return 0, err
		}
		err = errors.Join(cl.PollRecords(ctx, 1).Err(), cl.CommitUncommittedOffsets(ctx))
		cl.Close()
		if err != nil {
			return 0, err
		}
		deleted, err := admin.DeleteGroup(ctx, group)
		return 0, errors.Join(err, deleted.Err)
	}
}

// runSteps repeats all steps concurrently until they have written that many bytes. calls counts each step's calls.
func runSteps(t *testing.T, steps map[string]step, calls map[string]*int, bytes int64) {
	var written atomic.Int64
	running, ctx := errgroup.WithContext(t.Context())
	for name, run := range steps {
		if calls[name] == nil {
			calls[name] = new(int)
		}
		n := calls[name]
		running.Go(func() error {
			for ; written.Load() < bytes; *n++ {
				limited, cancel := context.WithTimeout(ctx, stepTimeout)
				wrote, err := run(limited, *n)
				cancel()
				if err != nil {
					return fmt.Errorf("%s, call %d: %w", name, *n, err)
				}
				written.Add(int64(wrote))
			}
			return nil
		})
	}
	testkit.Check(t, running.Wait())
}

func TestSoak_a_mixed_load_writes_twenty_times_the_budget(t *testing.T) {
	for name, c := range map[string]struct {
		budget int64
		flags  []string
	}{
		"in memory": {128 * mib, []string{"--data-dir", "memory:", "--memory-budget", "128MiB"}},
		"on disk":   {256 * mib, []string{"--disk-budget", "256MiB"}},
	} {
		t.Run(name, func(t *testing.T) {
			soakOneBroker(t, proc.New(t, append(c.flags, soakFlags...)...), c.budget)
		})
	}
}

// Tombstones and markers would otherwise stay for a day, which is much longer than the test.
var soakFlags = []string{"--pprof", "on", "--set", "log.cleaner.delete.retention.ms=5000"}

// mixedLoad creates topics, and returns steps that write to them through a broker.
func mixedLoad(t *testing.T, b *proc.Broker, replicas int16) map[string]step {
	cl := client(t, b)
	testkit.CreateTopic(t, cl, "by-time", 8, replicas, "retention.ms=1000")
	testkit.CreateTopic(t, cl, "by-size", 4, replicas, "retention.bytes=2097152")
	testkit.CreateTopic(t, cl, "one-key", 1, replicas, "cleanup.policy=compact")
	testkit.CreateTopic(t, cl, "table", 8, replicas, "cleanup.policy=compact")
	testkit.CreateTopic(t, cl, "ledger", 2, replicas, "cleanup.policy=compact")
	return map[string]step{
		"retention.ms":    producing(client(t, b), "by-time", 1000),
		"retention.bytes": producing(client(t, b), "by-size", 1000),
		"one key":         producing(client(t, b), "one-key", 1),
		"many keys":       producing(client(t, b), "table", 5000),
		"commits":         committing(client(t, b)),
		"transactions":    transacting(client(t, b, kgo.TransactionalID("ledger"))),
		"groups":          joining(b, kadm.NewClient(cl)),
	}
}

// soakOneBroker starts a broker, and writes twenty times its capacity.
func soakOneBroker(t *testing.T, b *proc.Broker, capacity int64) {
	b.Env = []string{heapLimit}
	b.Restart(t)
	steps, calls := mixedLoad(t, b, 1), map[string]*int{}
	runSteps(t, steps, calls, 4*capacity)
	early := heapBesideRecords(t, b)
	runSteps(t, steps, calls, 16*capacity)
	late := heapBesideRecords(t, b)

	for name, n := range calls {
		t.Logf("%s: %d calls", name, *n)
	}
	peak := b.PeakMemory(t)
	t.Logf("heap beside the records: %d KiB, then %d KiB; peak memory: %d MiB", early>>10, late>>10, peak/mib)
	if late > early+8*mib {
		t.Errorf("heap beside the records: grew from %d to %d bytes, want at most 8 MiB more", early, late)
	}
	if peak > maxResident {
		t.Errorf("peak memory: got %d MiB, want at most %d", peak/mib, maxResident/mib)
	}
}

func TestDiskBudget_rejects_no_record_of_many_partitions_on_a_slow_disk(t *testing.T) {
	const partitions, bytesPerSecond, recordBytes, perTick = 200, 3 * mib, 4 << 10, 48
	b := proc.New(t, "--disk-budget", "100MiB")
	b.SlowDisk(t, 10*time.Millisecond)
	b.Restart(t)
	cl := client(t, b)
	testkit.CreateTopic(t, cl, "events", partitions, 1, "retention.ms=10000")

	ticks := time.NewTicker(time.Second * recordBytes * perTick / bytesPerSecond)
	defer ticks.Stop()
	for range 300 * mib / (recordBytes * perTick) {
		<-ticks.C
		testkit.Produce(t, cl, records("events", perTick, recordBytes, 1_000_000)...)
		expect.RequireEqual(t, "rejected writes", metric(t, b, "kbroker_disk_refused_writes_total"), 0)
	}
}

func TestMemoryBudget_holds_many_small_topics_and_rejects_more(t *testing.T) {
	const perRequest, withRecords = 500, 15_000
	b := proc.New(t, "--data-dir", "memory:", "--memory-budget", "128MiB")
	b.Env = []string{heapLimit}
	b.Restart(t)
	cl := client(t, b)

	var err error
	for created := 0; err == nil; created += perRequest {
		var names []string
		var rs []*kgo.Record
		for i := range perRequest {
			names = append(names, fmt.Sprint("topic-", created+i))
			rs = append(rs, &kgo.Record{Topic: names[i], Value: []byte("one record")})
		}
		err = testkit.Must(kadm.NewClient(cl).CreateTopics(t.Context(), 1, 1, nil, names...)).Error()
		if created < withRecords {
			testkit.Check(t, err)
			testkit.Produce(t, cl, rs...)
			cl.PurgeTopicsFromClient(names...)
		}
		if peak := b.PeakMemory(t); peak > maxResident {
			t.Fatalf("peak memory at %d topics: got %d MiB, want at most %d", created+perRequest, peak/mib, maxResident/mib)
		}
	}
	expect.ErrorIs(t, "creating too many topics", err, kerr.PolicyViolation)
}
