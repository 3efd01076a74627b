package kbrokertest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// values writes records as PARTITION:OFFSET=VALUE.
func values(records []kbrokertest.Record) string {
	var all []string
	for _, r := range records {
		all = append(all, fmt.Sprintf("%d:%d=%s", r.Partition, r.Offset, r.Value))
	}
	return strings.Join(all, " ")
}

// Records go to the same partitions that clients would choose, and a client reads them unchanged.
func TestProduce_writes_what_clients_read(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t)
	day := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 7, Records: []kbrokertest.NewRecord{
		{Key: []byte("7"), Value: []byte{0, 255}, Timestamp: day,
			Headers: []kbrokertest.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}}},
		{Key: []byte("8")},
	}})
	var given []string
	for i := range 50 { // a client writes the same keys
		given = append(given, strings.Repeat("k", i))
		b.Produce(t, "orders", kbrokertest.NewRecord{Key: []byte(given[i]), Value: []byte("ours")})
	}
	cl := client(t, b, kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	places := map[string]int32{}
	for _, key := range given {
		r, err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte("theirs")}).First()
		testkit.Check(t, err)
		places[key] = r.Partition
	}
	for n := 0; n < 2+2*len(given); {
		f := cl.PollFetches(t.Context())
		if f.Err() != nil {
			t.Fatal(f.Err())
		}
		for _, r := range f.Records() {
			n++
			switch key := string(r.Key); {
			case key == "7" && (string(r.Value) != "\x00\xff" || !r.Timestamp.Equal(day) || len(r.Headers) != 2 ||
				string(r.Headers[0].Value) != "1" || r.Headers[1].Value != nil):
				t.Errorf("the record with key 7: got %+v, want its binary value, its timestamp, and the headers 1 and null", r)
			case key == "8" && r.Value != nil:
				t.Errorf("%q isn't a tombstone", r.Value)
			case string(r.Value) == "ours" && r.Partition != places[key]:
				t.Errorf("key %q is in partition %d, a client writes to %d", key, r.Partition, places[key])
			}
		}
	}
}

func TestFindRecords_returns_the_records_that_match_the_filter(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	at := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	one := int32(1)
	for i, value := range []string{"a", "b", "c", "d", "e"} { // in turn to partitions 0 and 1
		p := int32(i % 2)
		b.Produce(t, "orders", kbrokertest.NewRecord{Key: []byte{byte('0' + i%3)}, Value: []byte(value), Partition: &p,
			Timestamp: at.Add(time.Duration(i) * time.Minute)})
	}
	key := kbrokertest.Data("1")
	for _, c := range []struct {
		filter kbrokertest.RecordFilter
		want   string
	}{
		{kbrokertest.RecordFilter{}, "0:0=a 1:0=b 0:1=c 1:1=d 0:2=e"},
		{kbrokertest.RecordFilter{Limit: 2}, "0:0=a 1:0=b"},
		{kbrokertest.RecordFilter{Partition: &one}, "1:0=b 1:1=d"},
		{kbrokertest.RecordFilter{From: "1"}, "0:1=c 1:1=d 0:2=e"},
		{kbrokertest.RecordFilter{From: "-1"}, "1:1=d 0:2=e"},
		{kbrokertest.RecordFilter{From: "end"}, ""},
		{kbrokertest.RecordFilter{From: "2026-01-31T12:02:30Z"}, "1:1=d 0:2=e"},
		{kbrokertest.RecordFilter{Key: &key}, "1:0=b 0:2=e"},
		{kbrokertest.RecordFilter{Contains: "d"}, "1:1=d"},
	} {
		c.filter.Topic = "orders"
		if got := values(b.FindRecords(t, c.filter)); got != c.want {
			t.Errorf("FindRecords(%+v): got %s, want %s", c.filter, got, c.want)
		}
	}
}

func TestRecords_waits_for_records_from_a_client(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t)
	go func() {
		cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(),
			kgo.DefaultProduceTopic("orders.dlq"))
		if err != nil {
			return
		}
		defer cl.Close()
		for _, value := range []string{"a", "b", "c"} {
			_ = cl.ProduceSync(context.WithoutCancel(t.Context()), kgo.StringRecord(value))
		}
	}()
	expect.Equal(t, "records", values(b.Records(t, "orders.dlq", 3)), "0:0=a 0:1=b 0:2=c")
	said := failure(t, func(t testing.TB) {
		b.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders.dlq", Count: 4, Timeout: time.Millisecond})
	})
	expect.Equal(t, "the failure of waiting for a fourth record", said,
		"kbrokertest: after 1ms: topic orders.dlq has 3 of 4 records")
}

func TestTopics_are_compacted_trimmed_emptied_and_deleted_on_request(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t)
	b.CreateTopics(t,
		kbrokertest.NewTopic{Name: "compacted", Partitions: 1, Config: map[string]string{"cleanup.policy": "compact"}},
		kbrokertest.NewTopic{Name: "short", Partitions: 1, Config: map[string]string{"retention.bytes": "1"}})
	for _, value := range []string{"a", "b", "c"} {
		b.Produce(t, "compacted", kbrokertest.NewRecord{Key: []byte("k"), Value: []byte(value)})
		b.ProduceText(t, "short", value)
		b.RollTopic(t, "short")
	}
	expect.Equal(t, "records that compaction removed", b.CompactTopic(t, "compacted"), 2)
	expect.Equal(t, "records after compaction", values(b.Records(t, "compacted", 1)), "0:2=c")
	if removed := b.RetainTopic(t, "short"); removed != 2 { // the rest is as large as a segment
		t.Errorf("retention removed %d records, want 2", removed)
	}
	b.EmptyTopic(t, "compacted")
	expect.Equal(t, "records of an emptied topic", values(b.Records(t, "compacted", 0)), "")
	b.DeleteTopic(t, "short")
	b.DeleteTopic(t, "short")
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "compacted", Partitions: 9,
		Records: []kbrokertest.NewRecord{{Key: []byte("k")}}})
	all := b.Topics(t)
	if len(all) != 1 || len(all[0].Partitions) != 1 || all[0].Config["cleanup.policy"] != "compact" ||
		all[0].Partitions[0].EndOffset != 3 {
		t.Errorf("topics: got %+v, want one compacted topic with one partition that ends at offset 3", all)
	}
}

// A call that cannot complete in full changes nothing and reports the reason.
func TestTopics_bad_input_changes_nothing_and_reports_the_reason(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	nine := int32(9)
	for _, c := range []struct {
		call func(testing.TB)
		want string
	}{
		{func(t testing.TB) {
			b.CreateTopics(t, kbrokertest.NewTopic{Name: "new"},
				kbrokertest.NewTopic{Name: "b", Config: map[string]string{"x": "1"}})
		}, "topic b can't be created: Unknown topic config name: x"},
		{func(t testing.TB) { b.CreateTopics(t, kbrokertest.NewTopic{Name: "a b"}) },
			"topic a b can't be created: Topic name is " +
				"invalid: 'a b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"},
		{func(t testing.TB) {
			b.Produce(t, "orders", kbrokertest.NewRecord{}, kbrokertest.NewRecord{Partition: &nine})
		}, "topic orders has no partition 9; its partitions are 0 to 0"},
		{func(t testing.TB) {
			b.CreateTopics(t, kbrokertest.NewTopic{Name: "new"}, kbrokertest.NewTopic{Name: "filled",
				Records: []kbrokertest.NewRecord{{}, {Partition: &nine}}})
		}, "topic filled has no partition 9; its partitions are 0 to 0"},
		{func(t testing.TB) {
			b.CreateTopics(t, kbrokertest.NewTopic{Name: "compacted", Config: map[string]string{"cleanup.policy": "compact"},
				Records: []kbrokertest.NewRecord{{Value: []byte("no key")}}})
		}, "partition 0 of topic compacted: the records were rejected: " +
			"Compacted topic cannot accept message without key in topic partition compacted-0"},
		{func(t testing.TB) { b.EmptyTopic(t, "order") }, "there is no topic order (valid values: orders)"},
		{func(t testing.TB) { b.CompactTopic(t, "orders") }, "topic orders isn't compacted: its cleanup.policy is delete"},
		{func(t testing.TB) { b.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders", Limit: 10_001}) },
			"limit and count must be 0 to 10000, and count must not exceed limit"},
		{func(t testing.TB) { b.ProduceText(t, "orders", strings.Repeat("x", 2<<20)) },
			"partition 0 of topic orders: a record is larger than the topic's max.message.bytes allows"},
		{func(t testing.TB) { b.MoveLeader(t, "orders", 0, 0) },
			"partition 0 of topic orders has no other in-sync replica (valid values: 1)"},
	} {
		if said, want := failure(t, c.call), "kbrokertest: "+c.want; said != want {
			t.Errorf("the call's failure: got %q, want %q", said, want)
		}
	}
	if all := b.Topics(t); len(all) != 1 || all[0].Partitions[0].EndOffset != 0 {
		t.Errorf("topics after the rejected calls: got %+v, want one empty topic", all)
	}
}
