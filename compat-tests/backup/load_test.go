package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	partitions = 3
	// patience is how long anything may take on a loaded machine.
	patience = 2 * time.Minute
)

func client(t testing.TB, addrs string, options ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append(options, kgo.SeedBrokers(strings.Split(addrs, ",")...), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))...)
}

// promises are what the brokers have acknowledged.
type promises struct {
	// plain has the values of the topic plain. committed has those of transactions, each of which writes its value to
	// all partitions of the topic txn.
	plain, committed map[string]bool
	// offset is that of the group in partition 0 of plain. keys is how many keys the topic table has.
	offset int64
	keys   int
}

// load is clients that write all the time.
type load struct {
	mu sync.Mutex
	promises
	stop func()
}

func (l *load) now() promises {
	l.mu.Lock()
	defer l.mu.Unlock()
	return promises{maps.Clone(l.plain), maps.Clone(l.committed), l.offset, l.keys}
}

func (l *load) note(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// advance waits until all kinds of clients have got on.
func (l *load) advance(t testing.TB) {
	was := l.now()
	testkit.Await(t, patience, "the load", func() bool {
		is := l.now()
		return len(is.committed) > len(was.committed)+20 && is.offset > was.offset && is.keys == tableKeys
	})
}

// awaitEachWriter waits until each writer has committed another transaction. The promises then include every
// transaction that the brokers had committed before the call.
func (l *load) awaitEachWriter(t testing.TB) {
	was := l.now()
	testkit.Await(t, patience, "a commit of each writer", func() bool {
		advanced := map[string]bool{}
		for value := range l.now().committed {
			if writer, _, _ := strings.Cut(value, "-"); !was.committed[value] {
				advanced[writer] = true
			}
		}
		return len(advanced) == writers
	})
}

const tableKeys, writers = 20, 4

func startLoad(t *testing.T, addrs string, replicas int16) *load {
	c := client(t, addrs)
	admin := kadm.NewClient(c)
	testkit.CreateTopic(t, c, "plain", partitions, replicas)
	testkit.CreateTopic(t, c, "txn", partitions, replicas)
	testkit.CreateTopic(t, c, "table", 1, replicas, "cleanup.policy=compact", "segment.ms=300",
		"min.cleanable.dirty.ratio=0.01")
	l := &load{promises: promises{plain: map[string]bool{}, committed: map[string]bool{}}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l.stop = func() { cancel(); running.Wait() }
	t.Cleanup(l.stop)
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			r := &kgo.Record{Topic: "plain", Partition: int32(n % partitions), Value: []byte(strconv.Itoa(n))}
			row := &kgo.Record{Topic: "table", Key: []byte(strconv.Itoa(n % tableKeys)), Value: r.Value}
			if c.ProduceSync(ctx, r, row).FirstErr() != nil {
				continue
			}
			l.note(func() { l.plain[string(r.Value)], l.keys = true, min(l.keys+1, tableKeys) })
			var offsets kadm.Offsets
			offsets.AddOffset("plain", r.Partition, r.Offset+1, -1)
			if admin.CommitAllOffsets(ctx, "readers", offsets) == nil && r.Partition == 0 {
				l.note(func() { l.offset = r.Offset + 1 })
			}
		}
	})
	for i := range writers {
		options := []kgo.Opt{kgo.TransactionalID(fmt.Sprint("writer-", i))}
		if i%2 == 1 { // the first protocol, as librdkafka has it
			options = append(options, kgo.MaxVersions(kversion.V3_5_0()))
		}
		running.Go(func() { l.transact(ctx, i, func() *kgo.Client { return client(t, addrs, options...) }) })
	}
	l.advance(t)
	return l
}

// transact writes transactions, and aborts each fifth.
func (l *load) transact(ctx context.Context, writer int, connect func() *kgo.Client) {
	c := connect()
	for n := 0; ctx.Err() == nil; n++ {
		value, commit := fmt.Sprintf("%d-%d", writer, n), n%5 != 0
		if !commit {
			value += "-aborted"
		}
		err := c.BeginTransaction()
		for p := int32(0); p < partitions && err == nil; p++ {
			err = c.ProduceSync(ctx, &kgo.Record{Topic: "txn", Partition: p, Value: []byte(value)}).FirstErr()
		}
		if err == nil {
			err = c.EndTransaction(ctx, kgo.TransactionEndTry(commit))
		}
		if err != nil && ctx.Err() == nil {
			c.Close()
			time.Sleep(20 * time.Millisecond)
			c = connect()
		} else if err == nil && commit {
			l.note(func() { l.committed[value] = true })
		}
	}
}

// readAll returns the committed records of a topic, and its ends. It fails if a transaction is open.
func readAll(t testing.TB, addrs, topic string, options ...kgo.Opt) ([]*kgo.Record, map[int32]int64) {
	t.Helper()
	records, ends := readWithMarkers(t, addrs, topic, options...)
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Attrs.IsControl() }), ends
}

func readWithMarkers(t testing.TB, addrs, topic string, options ...kgo.Opt) ([]*kgo.Record, map[int32]int64) {
	t.Helper()
	c := client(t, addrs, append(options, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))...)
	defer c.Close()
	admin := kadm.NewClient(c)
	var lists [3]kadm.ListedOffsets
	testkit.Await(t, patience, "the ends of "+topic, func() bool {
		for i, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){admin.ListStartOffsets,
			admin.ListEndOffsets, admin.ListCommittedOffsets} {
			var err error
			if lists[i], err = list(t.Context(), topic); err != nil || lists[i].Error() != nil {
				return false
			}
		}
		return true
	})
	ends, left := map[int32]int64{}, map[int32]int64{}
	for p, end := range lists[1][topic] {
		if stable := lists[2][topic][p].Offset; stable != end.Offset {
			t.Fatalf("%s-%d ends at %d, and is stable up to %d", topic, p, end.Offset, stable)
		}
		if ends[p] = end.Offset; end.Offset > lists[0][topic][p].Offset {
			left[p] = end.Offset
		}
	}
	records, _ := testkit.ReadUpTo(t, patience, c, left)
	return records, ends
}

func counts(records []*kgo.Record) map[string]int {
	n := map[string]int{}
	for _, r := range records {
		n[string(r.Value)]++
	}
	return n
}

// check compares restored brokers with what was promised before the backup, and returns the committed transactions.
func check(t testing.TB, addrs string, want promises) map[string]int {
	t.Helper()
	records, ends := readAll(t, addrs, "plain")
	plain := counts(records)
	for value := range want.plain {
		if plain[value] != 1 {
			t.Fatalf("the acknowledged record %s is there %d times", value, plain[value])
		}
	}
	records, txnEnds := readAll(t, addrs, "txn")
	committed := counts(records)
	for value, n := range committed {
		if n != partitions || strings.HasSuffix(value, "aborted") {
			t.Fatalf("the transaction %s is committed in %d of %d partitions", value, n, partitions)
		}
	}
	for value := range want.committed {
		if committed[value] == 0 {
			t.Fatalf("the committed transaction %s is missing", value)
		}
	}
	records, _ = readAll(t, addrs, "table")
	keys := map[string]bool{}
	for _, r := range records {
		keys[string(r.Key)] = true
	}
	if len(keys) < want.keys {
		t.Fatalf("the compacted topic has %d of %d keys", len(keys), want.keys)
	}
	c := client(t, addrs, kgo.TransactionalID("writer-0"))
	defer c.Close()
	var offsets kadm.OffsetResponses
	testkit.Await(t, patience, "the group's offsets", func() bool {
		var err error
		offsets, err = kadm.NewClient(c).FetchOffsets(t.Context(), "readers")
		return err == nil && offsets.Error() == nil
	})
	for p, o := range offsets["plain"] {
		if o.At > ends[p] {
			t.Fatalf("the group is at %d in partition %d, which ends at %d", o.At, p, ends[p])
		}
	}
	if at := offsets["plain"][0].At; at < want.offset {
		t.Fatalf("the group is at %d, and had committed %d", at, want.offset)
	}
	settings := testkit.Must(kadm.NewClient(c).DescribeTopicConfigs(t.Context(), "table"))[0].Configs
	for _, s := range settings {
		if s.Key == "segment.ms" && (s.MaybeValue() != "300" || s.Source != kmsg.ConfigSourceDynamicTopicConfig) {
			t.Fatalf("segment.ms is %s", s.MaybeValue())
		}
	}
	testkit.Transact(t, c, kgo.TryAbort, &kgo.Record{Topic: "txn", Value: []byte("afterwards")})
	// The marker is written after the response, and a later check would take the transaction for a restored open one.
	testkit.Await(t, patience, "the abort marker", func() bool {
		stable, _ := kadm.NewClient(c).ListCommittedOffsets(t.Context(), "txn")
		o, ok := stable.Lookup("txn", 0)
		return ok && o.Err == nil && o.Offset > txnEnds[0]
	})
	return committed
}
