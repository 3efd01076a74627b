package localcluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// api calls the control API of a broker that can start clusters.
type api struct {
	t       *testing.T
	handler http.Handler
}

func newAPI(t *testing.T) api {
	var host localcluster.Host
	t.Cleanup(func() {
		if err := host.CloseAll(); err != nil {
			t.Error(err)
		}
	})
	return api{t, control.New(control.Config{Clusters: &host, Brokers: func() []control.Broker { return nil }}).Handler()}
}

// call returns the status code, and the response body as one line.
func (a api) call(method, path, body string) (int, string) {
	a.t.Helper()
	r := httptest.NewRequestWithContext(a.t.Context(), method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	a.handler.ServeHTTP(w, r)
	return w.Code, strings.TrimSpace(w.Body.String())
}

func TestHost_clusters_over_HTTP(t *testing.T) {
	a := newAPI(t)
	const spec = `{"id":"shop","brokers":3,"topics":[{"name":"orders","partitions":2,"records":[{"value":"a book"}]}]}`
	status, text := a.call("POST", "/clusters", spec)
	var made control.ClusterInfo
	if err := json.Unmarshal([]byte(text), &made); err != nil || status != http.StatusOK || made.Brokers != 3 {
		t.Fatalf("creating a cluster: got HTTP %d %s, want 200 and 3 brokers", status, text)
	}
	if _, again := a.call("POST", "/clusters", spec); again != text {
		t.Errorf("made %s, then %s", text, again)
	}
	if status, text := a.call("POST", "/clusters", `{"id":"shop","brokers":1}`); status != http.StatusConflict {
		t.Errorf("another cluster with the same id: %d %s", status, text)
	}
	if status, text := a.call("POST", "/clusters", ""); status != http.StatusOK || !strings.Contains(text, `"id":"1"`) {
		t.Errorf("a cluster without an id: %d %s", status, text)
	}
	for _, c := range []struct{ path, state string }{{"stop", control.BrokerStopped}, {"start", control.BrokerRunning},
		{"kill", control.BrokerStopped}, {"kill", control.BrokerStopped}, {"start", control.BrokerRunning},
		{"pause", control.BrokerPaused}, {"resume", control.BrokerRunning}, {"cutoff", control.BrokerCutOff},
		{"connect", control.BrokerRunning}} {
		if status, text := a.call("POST", "/clusters/shop/brokers/2/"+c.path, ""); status != http.StatusOK ||
			!strings.Contains(text, fmt.Sprintf("%q", c.state)) {
			t.Errorf("POST %s: got HTTP %d %s, want 200 and the state %q", c.path, status, text, c.state)
		}
	}
	for range 2 { // a reset restores the topics of the creation request, with their records
		cl := testkit.ClientOf(t, made.Bootstrap, kgo.ConsumeTopics("orders"))
		if got := consume(t, cl, 1); got != "a book" {
			t.Errorf("read %q", got)
		}
		cl.Close()
		if status, text := a.call("POST", "/clusters/shop/reset", ""); status != http.StatusOK {
			t.Errorf("resetting the cluster: got HTTP %d %s, want 200", status, text)
		}
	}
	for range 2 {
		if status, text := a.call("DELETE", "/clusters/shop", ""); status != http.StatusOK {
			t.Errorf("deleting the cluster: got HTTP %d %s, want 200", status, text)
		}
	}
	if status, text := a.call("GET", "/clusters/shop", ""); status != http.StatusNotFound ||
		!strings.Contains(text, `["1"]`) {
		t.Errorf("after its end: %d %s", status, text)
	}
}

func TestHost_rejects_invalid_requests(t *testing.T) {
	a := newAPI(t)
	for _, c := range []struct{ path, body, says string }{
		{"/clusters", `{"brokers":10}`, "must be between 1 and 9"},
		{"/clusters", `{"brokers":3,"port":65535}`, "must be between 1 and 65533"},
		{"/clusters", `{"id":"a/b"}`, "letters, digits"},
		{"/clusters", `{"config":{"num.partitions":"x"}}`, "num.partitions"},
		{"/clusters", `{"topics":[{"name":"a b"}]}`, "a b"},
		{"/clusters/none/brokers/1/stop", ``, "there is no cluster none"},
		{"/brokers/1/stop", ``, "runs in several processes"},
	} {
		if status, text := a.call("POST", c.path, c.body); status < 400 || status > 499 || !strings.Contains(text, c.says) {
			t.Errorf("POST %s %s: got HTTP %d %s, want 4xx with %q", c.path, c.body, status, text, c.says)
		}
	}
	if _, text := a.call("GET", "/clusters", ""); text != "[]" {
		t.Errorf("left over: %s", text)
	}
	if status, text := a.call("POST", "/clusters", `{"id":"a"}`); status != http.StatusOK {
		t.Fatalf("creating a cluster: got HTTP %d %s, want 200", status, text)
	}
	for path, says := range map[string]string{"/clusters/a/brokers/2/stop": `"allowed":["1"]`,
		"/clusters/a/clusters": "can't start other clusters"} {
		if status, text := a.call("POST", path, ""); status < 400 || !strings.Contains(text, says) {
			t.Errorf("POST %s: got HTTP %d %s, want an error with %q", path, status, text, says)
		}
	}
	if status, text := a.call("POST", "/clusters/a/brokers/1/cutoff",
		`{"from":"nobody"}`); status != http.StatusBadRequest {
		t.Errorf("cutting a broker off from an unknown target: got HTTP %d %s, want 400", status, text)
	}
}
