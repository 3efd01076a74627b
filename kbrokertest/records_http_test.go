package kbrokertest_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// post sends JSON to a path of a broker's HTTP port.
func post(t *testing.T, b *kbrokertest.Broker, path, body string) (status int, answer string) {
	t.Helper()
	return testkit.HTTP(t, http.MethodPost, "http://"+b.HTTPAddr()+path, body)
}

func offsetsFound(t *testing.T, b *kbrokertest.Broker, query string) (offsets []int64) {
	t.Helper()
	var found []kbrokertest.Record
	callJSON(t, b, "GET", "/topics/orders/records?"+query, &found)
	for _, r := range found {
		offsets = append(offsets, r.Offset)
	}
	return offsets
}

func TestRecords_over_HTTP_keep_their_bytes_and_are_searchable(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	const document = "{ \"id\": 1,\n\t\"half\": \"\\ud800\" }"
	if status, answer := post(t, b, "/v1/topics/orders/records", `[{"key": {"id": 1}, "value": `+document+`}, {"key": "q"},
		{"key": "\"q\""}, {"key": "r"}, {"key": {"base64": "6Q=="}}, {"key": null}, {"key": "a;b"}]`); status != 200 {
		t.Fatalf("producing: got HTTP %d %s, want 200", status, answer)
	}
	for _, body := range []string{"{\"value\": \"caf\xe9\"}", `{"value": "\ud800"}`, `{"headers": [{"key": "\udc00"}]}`} {
		if status, answer := post(t, b, "/v1/topics/orders/records", body); status != http.StatusBadRequest {
			t.Errorf("producing %q: got HTTP %d %s, want 400", body, status, answer)
		}
	}
	if all := b.Records(t, "orders", 7); len(all) != 7 || string(all[0].Value) != document {
		t.Errorf("got %d records, the first with %q, want 7 and %q", len(all), all[0].Value, document)
	}
	for key, want := range map[string]int64{`{"id": 1}`: 0, `{"id":1}`: 0, `q`: 1, `"q"`: 2, `"r"`: 3, "\xe9": 4,
		`{"base64": "6Q=="}`: 4, `null`: 5, `a;b`: 6} {
		if got := offsetsFound(t, b, "key="+url.QueryEscape(key)); !slices.Equal(got, []int64{want}) {
			t.Errorf("searching for the key %s: got offsets %v, want only %d", key, got, want)
		}
	}
}

func TestRecords_are_encoded_and_decoded_with_registered_schemas(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	for subject, text := range map[string]string{"orders-key": `\"string\"`, "orders-value": `{\"type\": \"record\", ` +
		`\"name\": \"Order\", \"fields\": [{\"name\": \"sum\", \"type\": \"long\"}]}`} {
		if status, answer := post(t, b, "/registry/subjects/"+subject+"/versions", `{"schema": "`+text+`"}`); status != 200 {
			t.Fatalf("registering %s: got HTTP %d %s, want 200", subject, status, answer)
		}
	}
	const path = "/v1/topics/orders/records?keySchema=orders-key&valueSchema=orders-value"
	for body, want := range map[string]string{
		`[{"value": {"sum": 1}}, {"value": {"sum": "x"}}]`: "the value of record 2 cannot be encoded for subject orders-value",
		`{"value": {"sum": 1}, "valueSchema": "bills"}`:    "there is no subject bills",
	} {
		if status, answer := post(t, b, path, body); status/100 != 4 || !strings.Contains(answer, want) {
			t.Errorf("producing %s: got HTTP %d %s, want 4xx with %q", body, status, answer, want)
		}
	}
	if status, answer := post(t, b, path, `[{"key": "ann", "value": {"sum": 5}}, {"key": "7"}]`); status != 200 {
		t.Fatalf("producing: got HTTP %d %s, want 200", status, answer)
	}
	type order struct {
		Sum int64 `json:"sum"`
	}
	b.ProduceEncoded(t, "orders", "orders-value", order{1 << 60})
	first := b.Records(t, "orders", 3)[0]
	b.Produce(t, "orders", kbrokertest.NewRecord{Key: []byte("plain"), Value: first.Value[:5]})

	all := b.Records(t, "orders", 4)
	var large order
	if d := first.DecodedValue; string(first.Value[5:]) != "\x0a" || string(d.JSON) != `{"sum":5}` || d.Type != "AVRO" ||
		string(first.DecodedKey.JSON) != `"ann"` {
		t.Errorf("the first record: got %q, decoded as %+v with the key %+v, want the sum 5 in Avro and the key ann",
			first.Value, d, first.DecodedKey)
	}
	if r := all[1]; r.Value != nil || r.DecodedValue != nil || string(r.DecodedKey.JSON) != `"7"` {
		t.Errorf("the tombstone: got %+v, want the key 7 and no value", r)
	}
	if err := all[2].DecodedValue.Unmarshal(&large); err != nil || large.Sum != 1<<60 {
		t.Errorf("the decoded value: got %+v, %v, want the sum 1<<60", large, err)
	}
	if r := all[3]; r.DecodedKey != nil || r.DecodedValue.Error == "" || r.DecodedValue.JSON != nil ||
		r.DecodedValue.Unmarshal(&large) == nil || len(r.Value) != 5 {
		t.Errorf("the truncated record: got %+v, decoded as %+v, want a plain key, 5 bytes and a decoding error",
			r, r.DecodedValue)
	}
	for _, query := range []string{"key=ann", "contains=" + url.QueryEscape(`"sum":5`)} {
		if got := offsetsFound(t, b, query); !slices.Equal(got, []int64{0}) {
			t.Errorf("searching with %s: got offsets %v, want only 0", query, got)
		}
	}
}

func TestReset_keeps_schemas_and_IDs_on_request(t *testing.T) {
	for _, n := range []int{1, 3} {
		c := kbrokertest.StartCluster(t, n, kbrokertest.Flag("http", "127.0.0.1:0"), kbrokertest.Schema("first", `"int"`))
		status, answer := post(t, c.Broker(1), "/registry/subjects/later/versions", `{"schema": "\"long\""}`)
		if status != http.StatusOK {
			t.Fatalf("registering a schema: got HTTP %d %s, want 200", status, answer)
		}
		for _, killed := range []int{0, n/2 + 1} {
			for id := range killed {
				c.Kill(id + 1)
			}
			c.Reset(t, kbrokertest.KeepSchemas)
			c.ProduceEncoded(t, "orders", "later", 5)
			if d := c.Records(t, "orders", 1)[0].DecodedValue; d.SchemaID != 2 || string(d.JSON) != "5" {
				t.Errorf("%d brokers, %d killed: got the value %+v, want 5 with schema ID 2", n, killed, d)
			}
		}
		c.Reset(t)
		status, answer = post(t, c.Broker(1), "/v1/topics/orders/records?valueSchema=later", `{"value": 5}`)
		if status != http.StatusNotFound {
			t.Errorf("producing with the schema after a plain reset: got HTTP %d %s, want 404", status, answer)
		}
	}
}

func TestDigest_changes_when_two_topics_get_a_record_each(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("items", 1),
		kbrokertest.Flag("http", "127.0.0.1:0"))
	var before, after struct{ Records, Data string }
	for n := range 20 {
		callJSON(t, b, "GET", "/digest", &before)
		for _, topic := range []string{"orders", "items"} {
			if status, answer := post(t, b, "/v1/topics/"+topic+"/records", `{"value": "v"}`); status != http.StatusOK {
				t.Fatalf("producing: got HTTP %d %s, want 200", status, answer)
			}
		}
		if callJSON(t, b, "GET", "/digest", &after); after.Records == before.Records || after.Data == before.Data {
			t.Errorf("offset %d: got the digest %+v, then %+v, want both values to change", n, before, after)
		}
	}
}
