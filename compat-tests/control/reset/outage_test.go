package reset

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// expect makes a call such as "POST /v1/reset", whose answer must have a status and a text.
func expect(t *testing.T, b *proc.Broker, call, body string, status int, text string) {
	t.Helper()
	method, path, _ := strings.Cut(call, " ")
	if got, answer := testkit.HTTP(t, method, "http://"+b.HTTP+path, body); got != status ||
		!strings.Contains(answer, text) {
		t.Fatalf("%s: %d %.500s; want %d with %s\n%s", call, got, answer, status, text, b.Output())
	}
}

func TestBrokers_the_one_that_was_started_can_be_lost(t *testing.T) {
	for name, dir := range map[string]string{"in memory": "memory:", "on disk": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			b := proc.Start(t, "--data-dir", dir, "--topic", "orders:1")
			cl := testkit.ClientOf(t, b.Addr, kgo.DefaultProduceTopic("orders"),
				kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			testkit.Produce(t, cl, kgo.StringRecord("first"))
			for i, c := range []struct{ begin, state, end string }{{"pause", "paused", "resume"}, {"kill", "stopped", "start"},
				{"stop", "stopped", "start"}, {"cutoff", "cutOff", "connect"}} {
				expect(t, b, "POST /v1/brokers/1/"+c.begin, "", http.StatusOK, c.state)
				expect(t, b, "POST /v1/brokers/1/"+c.begin, "", http.StatusOK, c.state)
				expect(t, b, "PUT /v1/snapshots/s", "", http.StatusConflict, "a snapshot while")
				acknowledged := make(chan error, 1)
				cl.Produce(ctx, kgo.StringRecord(c.begin), func(_ *kgo.Record, err error) { acknowledged <- err })
				select {
				case err := <-acknowledged:
					t.Fatalf("after %s a record is answered: %v", c.begin, err)
				case <-time.After(100 * time.Millisecond):
				}
				expect(t, b, "POST /v1/brokers/1/"+c.end, "", http.StatusOK, "running")
				if err := <-acknowledged; err != nil {
					t.Fatalf("after %s: %v", c.end, err)
				}
				expect(t, b, "GET /v1/topics/orders", "", http.StatusOK, `"endOffset":`+string(rune('2'+i)))
			}
			expect(t, b, "POST /v1/brokers/1/kill", "", http.StatusOK, "stopped")
			expect(t, b, "GET /ready", "", http.StatusServiceUnavailable, "")
			expect(t, b, "GET /metrics", "", http.StatusOK, "")
			expect(t, b, "POST /v1/reset", "", http.StatusOK, "")
			expect(t, b, "GET /v1/topics/orders", "", http.StatusOK, `"endOffset":0`)
			expect(t, b, "POST /v1/brokers/1/kill", "", http.StatusOK, "stopped")
			if code := b.Stop(); code != 0 {
				t.Errorf("exit code %d:\n%s", code, b.Output())
			}
		})
	}
}

func TestClusters_one_that_is_held_ends_with_its_holder(t *testing.T) {
	b := proc.Start(t, "--data-dir", "memory:")
	expect(t, b, "POST /v1/clusters", `{"id": "shop"}`, http.StatusOK, "/v1/clusters/shop/registry")
	expect(t, b, "GET /v1/clusters/shop/registry/subjects", "", http.StatusOK, "[]")
	expect(t, b, "GET /v1/clusters/other/hold", "", http.StatusNotFound, "shop")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.HTTP+"/v1/clusters/shop/hold", nil)
	testkit.Check(t, err)
	held, err := http.DefaultClient.Do(r)
	testkit.Check(t, err)
	expect(t, b, "GET /v1/clusters/shop/topics", "", http.StatusOK, "[]")
	_ = held.Body.Close()
	testkit.Await(t, time.Minute, "the cluster has ended", func() bool {
		status, _ := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTP+"/v1/clusters/shop", "")
		return status == http.StatusNotFound
	})
}
