package native_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestEvery_export_can_be_imported_everywhere(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("orders", 2))
	call := func(method, path, body string) string {
		status, response := testkit.HTTP(t, method, "http://"+b.HTTPAddr()+path, body)
		if status != http.StatusOK {
			t.Fatalf("%s %s: got HTTP %d %s, want 200", method, path, status, response)
		}
		return response
	}
	for _, data := range [][]byte{nil, {}, {0xff, 0}, []byte("=1\u202e"), []byte(`{"a":1}`), []byte("{ \"a\": 1.0 }\n"),
		[]byte(`["=1"]`), []byte(`{"base64":"AA=="}`), []byte("null")} {
		b.Produce(t, "orders", kbrokertest.NewRecord{Key: data, Value: data, Partition: new(int32(1)),
			Headers: []kbrokertest.Header{{Key: "h", Value: data}, {Key: "h"}}, Timestamp: time.Now().Add(-time.Hour)})
	}
	call("POST", "/registry/subjects/text/versions", `{"schema": "\"string\""}`)
	call("POST", "/v1/topics/orders/records", `{"value": "tea", "valueSchema": "text", "partition": 1}`)
	stored := func(topic string) string {
		out := testkit.Must(s.run("", "consume", topic, "--json", "--bytes"))
		return strings.NewReplacer(topic, "", `"partition":1`, `"partition":0`).Replace(out)
	}
	want := stored("orders")
	registry := "--registry-url=http://" + b.HTTPAddr() + "/registry"
	for name, export := range map[string]func(from string) string{
		"consume": func(from string) string {
			return testkit.Must(s.run("", "consume", "orders", "--json", "--from", from, registry))
		},
		"control": func(from string) string { return call("GET", "/v1/topics/orders/records?partition=1&from="+from, "") },
		"console": func(from string) string {
			return call("GET", "/ui/api/records/download?topic=orders&partition=1&from="+from, "")
		},
	} {
		s.want(export("0"), "produce "+name+"-produced --json")
		call("POST", "/v1/topics/"+name+"-posted/records", export("0"))
		for _, topic := range []string{name + "-produced", name + "-posted"} {
			if got := stored(topic); got != want {
				t.Errorf("%s has\n%swant\n%s", topic, got, want)
			}
		}
		// With a schema, the decoded JSON is encoded again.
		s.want(export("9"), "produce "+name+" --json --schema text "+registry)
		call("POST", "/v1/topics/"+name+"/records?valueSchema=text", export("9"))
		s.prints("consume "+name+" "+registry, "\"tea\"\n\"tea\"\n")
	}
}

func TestProduce_reads_JSON_as_lines_or_arrays(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	s.want("\ufeff [\r\n{\"value\":\r\n1}, {\"value\":2}] []\r{\"value\":3}\r", "produce orders --json")
	s.prints("consume orders", "1\n2\n3\n")
	for input, want := range map[string]string{`[{}`: "record 2: invalid JSON", `{} {"val`: "record 2: invalid JSON",
		`{}]`: "record 2: invalid JSON", `[null]`: "null is not a record", `{"sum":5}`: `unknown field "sum"`,
		"{\"value\":\"\xe4\"}": "isn't UTF-8", `{"valueSchema":"a"}`: "--schema"} {
		if _, err := s.run(input, "produce", "other", "--json"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", input, err, want)
		}
	}
}
