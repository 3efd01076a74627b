package rest_test

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// withHTTP returns options for brokers that serve HTTP and log nothing.
func withHTTP(more ...kbrokertest.Option) []kbrokertest.Option {
	return append([]kbrokertest.Option{kbrokertest.Flag("http", "127.0.0.1:0"),
		kbrokertest.Logger(slog.New(slog.DiscardHandler))}, more...)
}

func urlOf(b *kbrokertest.Broker) string { return "http://" + b.HTTPAddr() + "/registry" }

type response struct {
	status int
	header http.Header
	body   string
}

// send sends a request. headers are names and values in turn.
func send(t testing.TB, method, url, body string, headers ...string) response {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	testkit.Check(t, err)
	req.Header.Set("Content-Type", "application/json")
	for ; len(headers) > 0; headers = headers[2:] {
		req.Header.Set(headers[0], headers[1])
	}
	resp, err := http.DefaultTransport.RoundTrip(req) // follows no redirect
	testkit.Check(t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	testkit.Check(t, err)
	return response{resp.StatusCode, resp.Header, string(answer)}
}

// expect checks the status, and that the body matches the JSON in want; see fits.
func (r response) expect(t testing.TB, status int, want string) {
	t.Helper()
	if !r.is(status, want) {
		t.Errorf("got  %d %.600s\nwant %d %s", r.status, r.body, status, want)
	}
}

func (r response) is(status int, want string) bool {
	var got, wanted any
	if want == "" {
		return r.status == status && r.body == ""
	}
	return r.status == status && json.Unmarshal([]byte(want), &wanted) == nil &&
		json.Unmarshal([]byte(r.body), &got) == nil && fits(got, wanted)
}

// fits compares JSON. An object may have more fields than are wanted; null wants a field to be missing. In a string,
// ... stands for any text.
func fits(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for name, value := range want {
			_, there := object[name]
			ok = ok && there == (value != nil) && fits(object[name], value)
		}
		return ok
	case []any:
		list, ok := got.([]any)
		ok = ok && len(list) == len(want)
		for i := range want {
			ok = ok && fits(list[i], want[i])
		}
		return ok
	case string:
		text, ok := got.(string)
		parts := strings.Split(want, "...")
		ok = ok && strings.HasPrefix(text, parts[0]) && strings.HasSuffix(text, parts[len(parts)-1])
		for _, part := range parts {
			_, rest, found := strings.Cut(text, part)
			text, ok = rest, ok && found
		}
		return ok && (len(parts) > 1 || got == want)
	}
	return got == want
}

func quoted(text string) string {
	b, _ := json.Marshal(text)
	return string(b)
}

// draft returns the body that registers an Avro schema.
func draft(text string) string { return `{"schema":` + quoted(text) + `}` }
