package follow

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// transact writes one record in a transaction, and ends that as told.
func transact(t *testing.T, cl *kgo.Client, topic, value string, end kgo.TransactionEndTry) {
	t.Helper()
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(),
		&kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(), cl.EndTransaction(t.Context(), end)); err != nil {
		t.Fatalf("the transaction that writes %s: %v", value, err)
	}
}

func (s side) setting(topic, key string) string {
	for _, c := range testkit.Must(s.DescribeTopicConfigs(s.t.Context(), topic))[0].Configs {
		if c.Key == key {
			return c.MaybeValue()
		}
	}
	return ""
}

func (s side) deleteRecords(topic string, before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, before, -1)
	if err := testkit.Must(s.DeleteRecords(s.t.Context(), offsets)).Error(); err != nil {
		s.t.Fatal(err)
	}
}

func shadowHasTheBytes(t *testing.T, s source) {
	from, ctx := at(t, s.addr), t.Context()
	from.create("bytes.codecs", 2, "retention.ms=86400000")
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression()} {
		from.write("bytes.codecs", int32(i%2), 10, kgo.ProducerBatchCompression(codec))
	}
	from.deleteRecords("bytes.codecs", 15) // in the middle of a batch
	from.create("bytes.stamped", 1, "message.timestamp.type=LogAppendTime", "compression.type=lz4")
	from.write("bytes.stamped", 0, 5)
	from.create("bytes.txn", 1)
	from.create("other.bytes", 1)
	producer := from.client(kgo.TransactionalID("bytes"))
	transact(t, producer, "bytes.txn", "aborted", kgo.TryAbort)
	transact(t, producer, "bytes.txn", "committed", kgo.TryCommit)

	b := steered{t, proc.Start(t, "--follow", s.addr, "--follow-topic", `bytes\..*`)}
	here := at(t, b.Addr)
	topics := testkit.Must(here.ListTopics(ctx))
	if names := topics.Names(); !slices.Equal(names, []string{"bytes.codecs", "bytes.stamped", "bytes.txn"}) {
		t.Fatalf("a shadow that is ready has the topics %v", names)
	}
	if id := testkit.Must(from.ListTopics(ctx, "bytes.txn"))["bytes.txn"].ID; id != topics["bytes.txn"].ID &&
		id != (kadm.TopicID{}) {
		t.Errorf("the copy has the id %v, the source %v", topics["bytes.txn"].ID, id)
	}
	awaitSame(from, here, topics.Names()...)
	if got := here.read("bytes.txn"); len(got) != 1 || string(got[0].Value) != "committed" {
		t.Errorf("%d records are committed", len(got))
	}
	if got := here.setting("bytes.codecs", "retention.ms"); got != "86400000" {
		t.Errorf("retention.ms is %s", got)
	}

	err := here.raw.ProduceSync(ctx, &kgo.Record{Topic: "bytes.txn"}).FirstErr()
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write to a copy: %v", err)
	}
	deleted, _ := here.DeleteTopic(ctx, "bytes.txn")
	if !errors.Is(deleted.Err, kerr.PolicyViolation) || !strings.Contains(deleted.ErrMessage, "follow promote shadow") {
		t.Errorf("deleting a copy: %v, %s", deleted.Err, deleted.ErrMessage)
	}

	b.Kill()
	from.write("bytes.codecs", 0, 10)
	from.deleteRecords("bytes.codecs", 22)
	from.create("bytes.new", 1)
	from.write("bytes.new", 0, 1)
	testkit.Must(from.CreatePartitions(ctx, 1, "bytes.stamped"))
	// Kafka's controller responds before its broker has the new partition.
	testkit.Eventually(t, patience, func() error { return same(len(from.ends("bytes.stamped")), 2) })
	from.write("bytes.stamped", 1, 3)
	testkit.Must(from.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("172800000")}},
		"bytes.codecs"))
	testkit.Eventually(t, patience, func() error {
		return same(from.setting("bytes.codecs", "retention.ms"), "172800000")
	})
	b.Restart(t)
	awaitSame(from, here, "bytes.codecs", "bytes.new", "bytes.stamped")
	if err := same(here.setting("bytes.codecs", "retention.ms"), "172800000"); err != nil {
		t.Error(err)
	}
	b.awaitStatus("shadow", "bytes.codecs following 2 0 0")
	page, err := http.Get("http://" + b.HTTP + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer page.Body.Close()
	if metrics := string(testkit.Must(io.ReadAll(page.Body))); !strings.Contains(metrics,
		`kbroker_follow_records_behind{link="shadow",topic="bytes.new"} 0`) {
		t.Errorf("the metrics don't say how far the copy is:\n%s", metrics)
	}
}

func same[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("%v, want %v", got, want)
	}
	return nil
}

func shadowSince(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("since", 2)
	from.create("since.compacted", 1, "cleanup.policy=compact")
	cl := from.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	for _, r := range []struct {
		topic     string
		partition int32
		hours     time.Duration
	}{{"since", 0, 3}, {"since", 0, 2}, {"since", 0, 0}, {"since", 1, 2}, {"since.compacted", 0, 3}} {
		cl.Produce(t.Context(), &kgo.Record{Topic: r.topic, Partition: r.partition, Key: []byte("k"),
			Timestamp: time.Now().Add(-r.hours * time.Hour)}, nil)
	}
	cl.Flush(t.Context())
	here := at(t, proc.Start(t, "--follow", s.addr, "--follow-topic", "since.*", "--follow-since", "1h").Addr)
	testkit.Eventually(t, patience, func() error {
		return same(fmt.Sprint(here.starts("since"), here.ends("since")), "[2 1] [3 1]")
	})
	if got := here.read("since"); len(got) != 1 || got[0].Offset != 2 {
		t.Errorf("%d records are copied", len(got))
	}
	awaitSame(from, here, "since.compacted")
}

func shadowForks(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("fork.written", 1)
	from.create("fork.read", 1)
	from.write("fork.written", 0, 5)
	b := steered{t, proc.Start(t, "--follow", s.addr, "--follow-topic", "fork.*", "--follow-writable")}
	here := at(t, b.Addr)
	awaitSame(from, here, "fork.written")
	r, err := here.client(kgo.RecordRetries(0)).ProduceSync(t.Context(), &kgo.Record{Topic: "fork.written"}).First()
	if err != nil || r.Offset != 5 {
		t.Fatalf("the first write here: offset %d, %v", r.Offset, err)
	}
	from.write("fork.written", 0, 5)
	from.write("fork.read", 0, 5)
	awaitSame(from, here, "fork.read")
	b.awaitStatus("shadow", "fork.written promoted 1 - - a client produced to")
	if err := same(here.ends("fork.written")[0], 6); err != nil {
		t.Error(err)
	}
}

func topicMadeAnew(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("anew", 1)
	from.write("anew", 0, 5)
	b, here := linked(t, s.addr, "anew")
	awaitSame(from, here, "anew")
	testkit.Must(from.DeleteTopic(t.Context(), "anew"))
	b.awaitStatus("prod", "is not healthy")
	from.create("anew", 1)
	from.write("anew", 0, 5)
	from.write("anew", 0, 5)
	b.awaitStatus("prod", "anew stopped", "re-created")
	if err := same(here.ends("anew")[0], 5); err != nil {
		t.Fatal(err)
	}
	testkit.Must(here.DeleteTopic(t.Context(), "anew"))
	awaitSame(from, at(t, b.Addr), "anew")
}

func retentionOvertakes(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("overtaken", 1)
	from.write("overtaken", 0, 5)
	b, here := linked(t, s.addr, "overtaken")
	awaitSame(from, here, "overtaken")
	b.follow("pause", "prod")
	b.awaitStatus("prod", "overtaken paused")
	from.write("overtaken", 0, 10)
	from.deleteRecords("overtaken", 8)
	b.awaitStatus("prod", "overtaken paused 1 10")
	b.follow("resume", "prod")
	awaitSame(from, here, "overtaken")
	b.awaitStatus("prod", "deleted offsets 5 to 7 before they were mirrored")
}

// A key that is deleted while the link rests, and whose tombstone goes too, must not live on in the copy.
func compactionOvertakes(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("keys", 1, "cleanup.policy=compact", "delete.retention.ms=1", "segment.ms=50",
		"min.cleanable.dirty.ratio=0")
	put := func(key string, value []byte) {
		testkit.Must(from.raw.ProduceSync(t.Context(), &kgo.Record{Topic: "keys", Key: []byte(key), Value: value}).First())
	}
	lacks := func(s side) error {
		if slices.ContainsFunc(s.read("keys"), func(r *kgo.Record) bool { return string(r.Key) == "deleted" }) {
			return fmt.Errorf("%s still has the key", s.addr)
		}
		return nil
	}
	put("deleted", []byte("v"))
	b, here := linked(t, s.addr, "keys")
	awaitSame(from, here, "keys")
	b.follow("pause", "prod")
	b.awaitStatus("prod", "keys paused")
	put("deleted", nil)
	testkit.Eventually(t, patience, func() error { put("other", []byte("v")); return lacks(from) })
	b.follow("resume", "prod")
	b.awaitStatus("prod", "keys following 1 0", "copied again")
	if err := lacks(here); err != nil {
		t.Error(err)
	}
}

func TestQuiet_topics_cost_the_source_only_long_polls_between_two_looks(t *testing.T) {
	t.Parallel()
	source := proc.Start(t, "--data-dir", "memory:")
	topics := make([]string, 1000)
	for i := range topics {
		topics[i] = fmt.Sprint("quiet", i)
	}
	testkit.Check(t, testkit.Must(at(t, source.Addr).CreateTopics(t.Context(), 1, 1, nil, topics...)).Error())
	b, _ := linked(t, source.Addr, "quiet.*", "--interval", "10m")
	b.awaitStatus("prod", "users", "quiet999 following")
	counter := regexp.MustCompile(`(?m)^kbroker_requests_total{api="(\w+)".* (\d+)$`)
	requests := func() (fetches int, others []string) {
		_, metrics := testkit.HTTP(t, "GET", "http://"+source.HTTP+"/metrics", "")
		for _, m := range counter.FindAllStringSubmatch(metrics, -1) {
			if m[1] == "Fetch" {
				fetches += testkit.Must(strconv.Atoi(m[2]))
			} else {
				others = append(others, m[0])
			}
		}
		return fetches, others
	}
	testkit.Eventually(t, patience, func() error { // at first the copies ask where they begin
		fetches, before := requests()
		var after []string
		testkit.Await(t, patience, "six more polls", func() bool {
			var now int
			now, after = requests()
			return now >= fetches+6
		})
		return same(strings.Join(after, "\n"), strings.Join(before, "\n"))
	})
}
