package console

import (
	"bytes"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

func TestRecords(t *testing.T) {
	b := proc.Start(t, "--data-dir", "memory:", "--topic", "mixed:3", "--topic", "txn:1", "--topic", "copies:5")
	noon := time.Now().Add(-time.Hour).Truncate(time.Second)
	cl := client(t, b.Addr, inPartitions(), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	var records []*kgo.Record
	for i := range 400 {
		records = append(records, &kgo.Record{Topic: "mixed", Partition: int32(i % 3), Key: fmt.Appendf(nil, "k%03d", i),
			Value: fmt.Append(nil, i), Timestamp: noon.Add(time.Duration(i) * time.Second),
			Headers: []kgo.RecordHeader{{Key: "Trace", Value: fmt.Appendf(nil, "t%03d", i)}}})
	}
	produce(t, cl, records...)

	t.Run("searches", func(t *testing.T) {
		c := callerOf(t, b)
		for query, want := range map[string]string{
			"q=39":                      "399 398 397 396 395 394 393 392 391 390 339 239 139 39",
			"q=39&from=start&key=K1":    "139",
			"q=39&partition=0&from=131": "393 396 399",
			"header=trace%3DT007":       "7",
			"header=t007":               "7",
			"header=other%3Dt007":       "",
			"key=0x6b303038":            "8",
			"from=" + url.QueryEscape(noon.Add(397*time.Second).Format(time.RFC3339)): "397 398 399",
			"from=2999-01-01T00:00:00Z": "",
		} {
			if got := c.values("topic=mixed&" + query); got != want {
				t.Errorf("%s finds %q, want %q", query, got, want)
			}
		}
		if n := len(c.search("topic=mixed")); n != 400 {
			t.Errorf("all pages have %d records", n)
		}
		c.refused("POST records/search?topic=mixed&from=yesterday", object{}, 400, "is not a position")
		c.refused("POST records/search?topic=mixed&partition=3", object{}, 404, "partitions are 0 to 2")
		c.refused("GET record?topic=mixed&partition=0&offset=134", nil, 404, "no offset 134 yet")
	})

	t.Run("transactions", func(t *testing.T) {
		c, cl := callerOf(t, b), client(t, b.Addr, kgo.TransactionalID("till"))
		for _, value := range []string{"a", "b", "c", "d"} {
			check(t, cl.BeginTransaction())
			produce(t, cl, &kgo.Record{Topic: "txn", Value: []byte(value)})
			if value != "d" {
				check(t, cl.EndTransaction(t.Context(), value != "b"))
			}
		}
		if got := c.values("topic=txn"); got != "d:pending c:committed b:aborted a:committed" {
			t.Errorf("found %s", got)
		}
		c.refused("GET record?topic=txn&partition=0&offset=1", nil, 404, "a transaction marker")
		check(t, cl.EndTransaction(t.Context(), kgo.TryAbort))
		c.must("POST /v1/groups/done/offsets", object{"topic": "txn", "offset": "5"})
		c.await("GET groups?q=done", nil, `"lag":0`) // only markers and an aborted record remain
	})

	t.Run("sent again, a record has the same bytes", func(t *testing.T) {
		c := callerOf(t, b)
		odd := &kgo.Record{Topic: "mixed", Partition: 1, Key: []byte{0xff, 0, 1}, Value: []byte("a\r\nb,=1+1"),
			Headers: []kgo.RecordHeader{{Key: "null"}, {Key: "empty", Value: []byte{}}, {Key: "\xfe", Value: []byte{0x80}}}}
		produce(t, cl, odd)
		before := object{"form": "before"}
		at := decode[recordRow](t, c.must("POST records?topic=copies", object{"key": before, "value": before,
			"headers": []object{{"before": 0}, {"before": 1}, {"before": 2}},
			"again":   object{"topic": "mixed", "partition": 1, "offset": odd.Offset}}))
		byKey := &kgo.Record{Topic: "copies", Key: odd.Key}
		reader := client(t, b.Addr, kgo.ConsumeTopics("copies"))
		got := reader.PollRecords(t.Context(), 1).Records()[0]
		produce(t, reader, byKey)
		form := func(r *kgo.Record) string { return fmt.Sprintf("%#v %#v %#v", r.Key, r.Value, r.Headers) }
		if form(got) != form(odd) || at.Partition != byKey.Partition {
			t.Errorf("partition %d has %s, want %d with %s", at.Partition, form(got), byKey.Partition, form(odd))
		}
		line := c.must(fmt.Sprintf("GET records/download?topic=mixed&partition=1&from=%d", odd.Offset), nil)
		if !bytes.Contains(line, []byte(`"key":{"base64":"/wAB"},"value":"a\r\nb,\u003d1+1"`)) {
			t.Errorf("downloaded %s", line)
		}
	})

	t.Run("bad input writes nothing", func(t *testing.T) {
		c := callerOf(t, b)
		had := len(c.search("topic=copies"))
		for text, body := range map[string]object{
			"is not valid JSON": {"value": object{"form": "json", "text": "{"}},
			"is not valid hex":  {"key": object{"form": "hex", "text": "abc"}},
			"has no schema":     {"value": object{"form": "schema", "text": "{}", "subject": "none"}},
			"no header number":  {"headers": []object{{"before": 0}}},
		} {
			c.refused("POST records?topic=copies", body, 400, text)
		}
		c.refused("POST records?topic=copies", object{"value": object{"form": "text", "text": strings.Repeat("x", 2<<20)}},
			409, "MESSAGE_TOO_LARGE")
		c.refused("POST records?topic=__consumer_offsets", object{}, 403, "internal topic")
		if has := len(c.search("topic=copies")); has != had {
			t.Errorf("%d records, were %d", has, had)
		}
	})

	t.Run("the console is no client", func(t *testing.T) {
		c := callerOf(t, b)
		c.must("POST /v1/faults", object{"api": "Fetch", "error": "NOT_LEADER_OR_FOLLOWER", "times": 0})
		if got := c.values("topic=mixed&key=k007"); got != "7" {
			t.Errorf("with a fault, it finds %q", got)
		}
		if seen := c.must("GET /v1/requests", nil); bytes.Contains(seen, []byte("kbroker-console")) {
			t.Error("tests see its requests")
		}
	})
}
