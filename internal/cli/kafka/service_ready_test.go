package kafka

import (
	"bytes"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestCub_waits_for_a_schema_registry(t *testing.T) {
	var asked atomic.Int64
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/config" || asked.Add(1) < 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer registry.Close()
	host, port, _ := net.SplitHostPort(registry.Listener.Addr().String())
	var errs bytes.Buffer
	code := Call(t.Context(), "cub", []string{"sr-ready", host, port, "60"}, IO{Err: &errs})
	if code != 0 || asked.Load() != 3 {
		t.Errorf("exit code %d after %d questions: %s", code, asked.Load(), errs.String())
	}
	code = Call(t.Context(), "cub", []string{"kr-ready", host, port, "0.01"}, IO{Err: &errs})
	if code != 1 || !strings.Contains(errs.String(), "isn't ready") {
		t.Errorf("exit code %d: %s", code, errs.String())
	}
}
