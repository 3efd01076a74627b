package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func withSchema() localcluster.Spec {
	return localcluster.Spec{Schemas: []localcluster.Schema{{Subject: "orders-value", Content: catalog.Content{
		Text: `{"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]}`}}}}
}

func headers(pairs ...string) (all []kgo.RecordHeader) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, kgo.RecordHeader{Key: pairs[i], Value: []byte(pairs[i+1])})
	}
	return all
}

func TestSearchFiltersByKeyValueHeaderAndPosition(t *testing.T) {
	withConsole(t, "orders:2", func(f *fixture) {
		for i, r := range []*kgo.Record{
			{Key: []byte("ada"), Value: []byte("tea"), Headers: headers("source", "web")},
			{Key: []byte("bob"), Value: []byte("teapot"), Headers: headers("trace", "source"), Partition: 1},
			{Key: []byte("ada"), Value: []byte("cup"), Headers: headers("source", "app", "trace", "web")},
			{Value: []byte("mug"), Partition: 1},
		} {
			r.Topic, r.Timestamp = "orders", time.Now().Add(time.Duration(i)*time.Minute)
			testkit.Produce(f.t, f.client, r)
		}
		for query, want := range map[string]string{
			"": "mug cup teapot tea", "from=start": "tea teapot cup mug", "from=1": "cup mug", "from=-1": "cup mug",
			"from=end": "", "from=2000-01-01T00:00:30Z": "teapot cup mug", "partition=1": "mug teapot",
			"q=TEA": "teapot tea", "q=0x6d75": "mug", "key=ada": "cup tea", "key=ada&q=tea": "tea",
			"header=source": "cup teapot tea", "header=web": "cup tea", "header=Source=web": "tea",
			"header=trace=": "cup teapot",
		} {
			f.expectColumn("POST records/search?topic=orders&"+query+" {}", "value.text", want)
		}
		f.rejects(http.StatusBadRequest, "POST records/search?topic=orders {", "POST records/search?topic=orders&from=x {}",
			"POST records/search?topic=orders&partition=-1 {}", "POST records/search?topic=orders&partition=x {}")
		f.rejects(http.StatusNotFound, "POST records/search?topic=orders&partition=2 {}", "POST records/search?topic=x {}")
	})
}

func TestSearchContinuesWhereItStoppedAndFindsNewRecords(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		values := make([]string, 53)
		for i := range values {
			values[i] = strconv.Itoa(i)
		}
		f.produce("orders", 0, values...)
		const newest, oldest = "POST records/search?topic=orders ", "POST records/search?topic=orders&from=start "
		f.expect(newest+"{}", `{"left": 3, "rest": {"0": [0, 3]}, "ranges": {"0": [0, 53]}, "problems": null}`)
		f.expect(oldest+"{}", `{"left": 3, "rest": {"0": [50, 53]}}`)
		f.expectColumn(newest+`{"rest": {"0": [0, 3]}}`, "value.text", "2 1 0")
		f.expect(oldest+`{"rest": {"0": [52, 99]}}`, `{"rows": [{"offset": 52}], "left": 0, "rest": {"0": null}}`)
		f.produce("orders", 0, "new")
		f.expectColumn(newest+`{"after": {"0": [0, 53]}}`, "value.text", "new")
	})
}

func TestRecordsShowTheStateOfTheirTransaction(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		writer := f.newClient(kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("orders"))
		testkit.Transact(f.t, writer, kgo.TryAbort, kgo.StringRecord("a"))
		testkit.Transact(f.t, writer, kgo.TryCommit, kgo.StringRecord("b"))
		f.produce("orders", 0, "c")
		testkit.Transact(f.t, writer, kgo.TryAbort, kgo.StringRecord("d"), kgo.StringRecord("e"))
		testkit.Check(f.t, writer.BeginTransaction())
		testkit.Produce(f.t, writer, kgo.StringRecord("f"))
		const search = "POST records/search?topic=orders&from=start {}"
		f.expectColumn(search, "offset", "0 2 4 5 6 8")
		f.expectColumn(search, "transaction", "aborted committed null aborted aborted pending")
		f.expect("GET record?topic=orders&partition=0&offset=6", `{"value": {"text": "e"}, "transaction": "aborted"}`)
		f.rejects(http.StatusNotFound, "GET record?topic=orders&partition=0&offset=1") // a marker
		lines := strings.Split(f.call("GET records/download?topic=orders").Body.String(), "\n")
		if !strings.Contains(lines[0], `"transaction":"aborted"`) || strings.Contains(lines[2], "transaction") {
			f.t.Errorf("the download has %q", lines)
		}
	})
}

func TestOneRecordIsShownWithItsDetails(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "deleted", "b")
		testkit.Produce(f.t, f.client, &kgo.Record{Topic: "orders", Value: []byte("c")},
			&kgo.Record{Topic: "orders", Key: []byte{0, 1}, Value: []byte(`{"a": 1}`), Headers: headers("source", "web")})
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 1, -1)
		testkit.Must(f.admin.DeleteRecords(f.t.Context(), offsets))
		const at = "GET record?topic=orders&partition=0&offset="
		f.expect(at+"1", `{"offset": 1, "key": {"form": "null"}, "value": {"form": "text", "text": "b"}, "headers": []}`)
		got := f.expect(at+"3", `{"key": {"form": "hex", "hex": "0001"}, "value": {"form": "json", "bytes": 8},
			"headerCount": 1, "headers": [{"name": {"text": "source"}, "value": {"text": "web"}}], "appendTime": false,
			"compression": "none", "millis": `+fmt.Sprint(f.readRecords("orders", 3)[2].Timestamp.UnixMilli())+`}`)
		if producer := fmt.Sprint(got["producer"]); !strings.HasSuffix(producer, " 3") {
			f.t.Errorf("the producer is %q, want sequence 3", producer)
		}
		f.rejects(http.StatusNotFound, at+"0", at+"4", "GET record?topic=orders&partition=1&offset=1",
			"GET record/bytes?topic=orders&partition=0&offset=4", "GET records/download?topic=orders&partition=0&offset=4")
		f.rejects(http.StatusBadRequest, at+"-1", at, "GET record?topic=orders&offset=1")
	})
}

func (f *fixture) readRecords(topic string, n int) (records []*kgo.Record) {
	reader := f.newClient(kgo.ConsumeTopics(topic))
	for ctx := testkit.Within(f.t, time.Minute); len(records) < n; {
		fetches := reader.PollFetches(ctx)
		testkit.Check(f.t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

func TestDownloadsHaveEveryMatchingRecordOrAreAborted(t *testing.T) {
	withConsole(t, "orders:2", func(f *fixture) {
		large := strings.Repeat("x", 150_000)
		testkit.Produce(f.t, f.client,
			&kgo.Record{Topic: "orders", Key: []byte{0, 1}, Value: []byte(`{"a": 1}`), Headers: headers("h", "1", "i", "2")},
			&kgo.Record{Topic: "orders", Value: []byte("=1,+2;-3, @4 a-b")},
			&kgo.Record{Topic: "orders", Partition: 1, Value: []byte(large)})
		want := []string{
			`{"partition": 0, "offset": 0, "key": {"base64": "AAE="}, "value": {"a": 1}, "valueSchemaId": null,
				"headers": [{"key": "h", "value": "1"}, {"key": "i", "value": "2"}]}`,
			`{"offset": 1, "key": null, "value": "=1,+2;-3, @4 a-b", "headers": []}`,
			`{"partition": 1, "value": "` + large + `"}`,
		}
		for query, want := range map[string][]string{"": want, "q=xx": want[2:], "partition=0&offset=1": want[1:2]} {
			w := f.call("GET records/download?topic=orders&" + query)
			var got, wanted any
			lines := strings.ReplaceAll(strings.TrimSpace(w.Body.String()), "\n", ",")
			testkit.Check(f.t, json.Unmarshal([]byte("["+lines+"]"), &got))
			testkit.Check(f.t, json.Unmarshal([]byte("["+strings.Join(want, ",")+"]"), &wanted))
			if !hasFields(got, wanted) || !strings.HasPrefix(w.Header().Get("Content-Disposition"), "attachment") {
				f.t.Errorf("the download of %s: got %v %.600s, want an attachment with %.600s", query, w.Header(), w.Body,
					fmt.Sprint(want))
			}
		}
		const escaped = `"\u003d1,\u002b2;\u002d3, \u00404 a-b"`
		if got := f.call("GET records/download?topic=orders&q=a-b").Body.String(); !strings.Contains(got, escaped) {
			f.t.Errorf("a spreadsheet finds formulas in %s", got)
		}
		for query, want := range map[string]string{"partition=0&part=key": "\x00\x01", "partition=1": large} {
			if got := f.call("GET record/bytes?topic=orders&offset=0&" + query).Body.String(); got != want {
				f.t.Errorf("%s: %d bytes, %.20q", query, len(got), got)
			}
		}
		f.fail(faults.Rule{API: "Fetch", Partition: new(int32(1)), Topic: "orders", Error: "KAFKA_STORAGE_ERROR",
			Times: 1000})
		defer func() {
			if recover() != http.ErrAbortHandler { //nolint:errorlint // a panic's value
				f.t.Error("an incomplete download isn't aborted")
			}
		}()
		f.call("GET records/download?topic=orders")
	})
}

func TestSendProducesTheBytesOfEachForm(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		const send = "POST records?topic=orders "
		f.rejects(http.StatusBadRequest, send+`{"key": {"form": "hex", "text": "abc"}}`, send+"{",
			send+`{"value": {"form": "json", "text": "{"}}`, send+`{"value": {"form": "base64", "text": "*"}}`,
			send+`{"value": {"form": "xml"}}`, send+`{"headers": [{"value": {"form": "hex", "text": "x"}}]}`,
			send+`{"headers": [{"before": 0}]}`, send+`{"headers": [{"before": -1}]}`)
		f.rejects(http.StatusNotFound, send+`{"partition": 1}`, send+`{"partition": -1}`,
			send+`{"again": {"topic": "orders"}}`)
		f.expect(send+`{"key": {"form": "hex", "text": "0x00 ff"}, "value": {"form": "json", "text": "[1]"}, "headers": [
			{"name": "a", "value": {"form": "base64", "text": "aGk="}}, {"name": "b", "value": {"form": "text", "text": "t"}}]}`,
			`{"partition": 0, "offset": 0}`)
		f.expect(send+`{"key": {"form": "before"}, "headers": [{"before": 1}, {"before": 0}], "again": {"topic": "orders"}}`,
			`{"offset": 1}`)
		want := []kgo.Record{{Key: []byte{0, 0xff}, Value: []byte("[1]"), Headers: headers("a", "hi", "b", "t")},
			{Key: []byte{0, 0xff}, Headers: headers("b", "t", "a", "hi")}}
		for i, r := range f.readRecords("orders", 2) {
			if got := (kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers}); !reflect.DeepEqual(got, want[i]) {
				f.t.Errorf("record %d is %+v, want %+v", i, got, want[i])
			}
		}
	})
}

func TestSendChoosesPartitionsAsClientsDo(t *testing.T) {
	withConsole(t, "orders:3", func(f *fixture) {
		keyed := &kgo.Record{Topic: "orders", Key: []byte("ada")}
		testkit.Produce(f.t, f.newClient(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil))), keyed)
		keyless := map[any]bool{}
		for range 3 {
			f.expect(`POST records?topic=orders {"key": {"form": "text", "text": "ada"}}`,
				fmt.Sprintf(`{"partition": %d}`, keyed.Partition))
			f.expect(`POST records?topic=orders {"partition": 2}`, `{"partition": 2}`)
			keyless[f.expect("POST records?topic=orders {}", `{}`)["partition"]] = true
		}
		if len(keyless) != 3 {
			f.t.Errorf("records without a key went to %v, want all partitions", keyless)
		}
	})
}

func TestRecordsAreEncodedAndDecodedWithTheirSchema(t *testing.T) {
	withCluster(t, withSchema(), "orders:1", func(f *fixture) {
		send := func(subject, text string) string {
			return fmt.Sprintf(`POST records?topic=orders {"value": {"form": "schema", "subject": %q, "text": %q}}`, subject, text)
		}
		f.expect("GET subjects", `{"rows": [{"subject": "orders-value", "version": 1, "id": 1, "topic": "orders"}]}`)
		f.expect("GET subjects?q=payments", `{"rows": []}`)
		f.rejects(http.StatusBadRequest, send("absent", `{}`), send("orders-value", `{"item": 1}`))
		f.expect(send("orders-value", `{"item": "tea"}`), `{}`)
		f.produce("orders", 0, "plain", "\x00\x00\x00\x00\x01\x7e", "\x00\x00\x00\x00\x09x", "\x00\x00\x00\x00\x00\x01")
		rows := f.expect("POST records/search?topic=orders&from=start {}", `{"rows": [
			{"value": {"form": "schema", "text": "{\"item\":\"tea\"}", "schema": {"id": 1}, "problem": null}},
			{"value": {"form": "text", "schema": null, "problem": null, "note": null}},
			{"value": {"form": "schema", "schema": {"id": 1}, "note": null}},
			{"value": {"form": "hex", "schema": null, "problem": null}},
			{"value": {"form": "hex", "schema": null, "problem": null, "note": null}}]}`)["rows"].([]any)
		if !strings.Contains(encode(rows[2]), `"problem"`) || !strings.Contains(encode(rows[3]), `"note"`) {
			f.t.Errorf("undecodable records aren't explained: %s", encode(rows))
		}
		f.expectColumn("POST records/search?topic=orders&q=item {}", "offset", "2 0") // also what is partly decoded
		f.expect("GET records/download?topic=orders&q=tea", `{"value": {"item": "tea"}, "valueSchemaId": 1}`)

		f.allowOnly()
		f.expect("GET subjects", `{"rows": [{"subject": "orders-value", "topic": null}]}`)
		f.cfg.Registry = nil
		f.serve(httpauth.Config{})
		f.rejects(http.StatusNotFound, "GET subjects")
		f.rejects(http.StatusBadRequest, send("orders-value", `{"item": "tea"}`))
		f.expect("GET record?topic=orders&partition=0&offset=0", `{"value": {"form": "hex", "schema": null}}`)
	})
}

func TestSearchContinuesIfRecordsAreDeletedMeanwhile(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a", "b", "c")
		// The search learns of the offsets before the deletion, and fetches after it.
		f.fail(faults.Rule{API: "ListOffsets", Delay: time.Second, Times: 2})
		time.AfterFunc(time.Second/2, func() {
			var offsets kadm.Offsets
			offsets.AddOffset("orders", 0, 2, -1)
			testkit.Must(f.admin.DeleteRecords(f.t.Context(), offsets))
		})
		const search = "POST records/search?topic=orders&from=start {}"
		f.expect(search, `{"ranges": {"0": [0, 3]}, "rows": [{"offset": 2}]}`)
		f.fail(faults.Rule{API: "Fetch", Error: "OFFSET_OUT_OF_RANGE"})
		f.rejects(http.StatusConflict, search)
	})
}

func TestRecords_are_complete_despite_a_leader_change(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a", "b", "c")
		for _, api := range []string{"ListOffsets", "Fetch"} {
			f.fail(faults.Rule{API: api, Error: "NOT_LEADER_OR_FOLLOWER", Times: 4})
			f.expectColumn(`POST records/search?topic=orders {"rest": {"0": [0, 2]}}`, "offset", "1 0")
			f.fail(faults.Rule{API: api, Error: "NOT_LEADER_OR_FOLLOWER", Times: 4})
			if w := f.call("GET records/download?topic=orders"); strings.Count(w.Body.String(), `"offset"`) != 3 {
				f.t.Errorf("the download after errors of %s is %s, want 3 records", api, w.Body)
			}
		}
	})
}

func TestRecords_of_a_damaged_partition_fail_at_once(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.fail(faults.Rule{API: "Fetch", Error: "KAFKA_STORAGE_ERROR", Times: faults.Always})
		began := time.Now()
		if body := f.call("POST records/search?topic=orders {}").Body.String(); !strings.Contains(body, "STORAGE_ERROR") {
			f.t.Errorf("the response is %s, want the storage error", body)
		}
		if took := time.Since(began); took > time.Second {
			f.t.Errorf("the search waited %v, although no leader is changing", took)
		}
	})
}

func TestOutcomes_tell_which_pending_records_are_decided(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		first, second := f.begin("first", "a"), f.begin("second", "b")
		f.begin("third", "c")
		const ask = "POST records/outcomes?topic=orders "
		f.expect(ask+`{"0": [2, 1, 0]}`, `{"0:0": null}`)
		testkit.Check(f.t, first.EndTransaction(f.t.Context(), kgo.TryCommit))
		testkit.Check(f.t, second.EndTransaction(f.t.Context(), kgo.TryAbort))
		time.Sleep(time.Second) // for the markers
		f.expect(ask+`{"0": [2, 1, 0]}`, `{"0:0": "committed", "0:1": "aborted", "0:2": null}`)
		f.rejects(http.StatusBadRequest, ask+`{"0": [`+strings.Repeat("0,", 1000)+`0]}`)
	})
}
