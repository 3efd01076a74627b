package rest_test

import (
	"net/url"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestRecords_are_partly_decoded_and_searchable_despite_escapes(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Schema("t-value", `{"type":"object","required":["id"]}`))...)
	b.Produce(t, "t", kbrokertest.NewRecord{Key: []byte(`"\uc8fc"`), Value: []byte(`{"what": "\uc8fc\ubb38 1"}`)},
		kbrokertest.NewRecord{Value: withID(1, []byte(`{"a": 1}`)...), Partition: new(int32(0))})
	base := "http://" + b.HTTPAddr()
	get := func(query string) response { return send(t, "GET", base+"/v1/topics/t/records?"+query, "") }
	get("contains="+url.QueryEscape("주문")).expect(t, 200, `[{"offset":0}]`)
	get("key="+url.QueryEscape(`"주"`)).expect(t, 200, `[{"offset":0}]`)
	get("from=1").expect(t, 200, `[{"decodedValue":{"partial":{"a":1},"error":"...required property \"id\""}}]`)
}

func TestCORS_only_for_the_configured_origins_and_methods(t *testing.T) {
	t.Parallel()
	const app = "https://app.example.com"
	url := urlOf(kbrokertest.Start(t, withHTTP(kbrokertest.Flag("registry-allow-origin", app+"/"))...))
	for _, c := range []struct {
		method, origin, preflightOf string
		status                      int
		allowed                     string
	}{
		{"GET", app, "", 200, app},
		{"OPTIONS", app, "POST", 204, app},
		{"OPTIONS", app, "DELETE", 403, ""},
		{"DELETE", app, "", 403, ""},
		{"GET", "https://other.example.com", "", 403, ""},
	} {
		r := send(t, c.method, url+"/config", "", "Origin", c.origin, "Access-Control-Request-Method", c.preflightOf)
		if got := r.header.Get("Access-Control-Allow-Origin"); r.status != c.status || got != c.allowed {
			t.Errorf("%+v: status %d, allowed origin %q", c, r.status, got)
		}
	}
	send(t, "GET", urlOf(kbrokertest.Start(t, withHTTP()...))+"/config", "", "Origin", app).expect(t, 403, `{}`)
}

func TestRecords_a_string_stays_a_string(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Schema("t-value", `["null","int","string"]`))...)
	url := "http://" + b.HTTPAddr() + "/v1/topics/t/records"
	const typed = `[{"value":"12"},{"value":12},{"value":"null"},{"value":"\"a\""}]`
	send(t, "POST", url+"?valueSchema=t-value", typed).expect(t, 200, `[{},{},{},{}]`)
	send(t, "GET", url, "").expect(t, 200, `[{"decodedValue":{"json":"12"}},{"decodedValue":{"json":12}},
		{"decodedValue":{"json":"null"}},{"decodedValue":{"json":"\"a\""}}]`)
	send(t, "POST", url, `{"valeu":"x"}`).expect(t, 400, `{"error":"...valeu..."}`)
}
