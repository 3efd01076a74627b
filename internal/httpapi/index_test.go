package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestIndex_lists_the_paths(t *testing.T) {
	s := newServer(t, Deps{Version: "1.2.3"})
	for accept, want := range map[string]string{
		"*/*":                                   "/metrics     metrics for Prometheus\n",
		"text/html,application/xhtml+xml;q=0.9": `<a href="/metrics">/metrics</a>`,
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.Header.Set("Accept", accept)
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if body := w.Body.String(); w.Code != http.StatusOK || !strings.Contains(body, want) ||
			!strings.Contains(body, "kbroker 1.2.3") || strings.Contains(body, "<") != strings.Contains(accept, "html") {
			t.Errorf("the index for Accept %q: want 200, the version, %q, and HTML only if accepted; got %d:\n%s", accept,
				want, w.Code, body)
		}
	}
	// The Testcontainers module for Redpanda sends a request without the header and waits for a 404.
	if code, body := ask(t, s, http.MethodGet, "/", ""); code != http.StatusNotFound ||
		!strings.Contains(body, "/metrics") {
		t.Errorf("without Accept: %d\n%s", code, body)
	}
	for _, p := range pages {
		if code, _ := ask(t, s, http.MethodGet, p.path, ""); code == http.StatusNotFound && p.path != "/cluster" &&
			p.path != "/advertised" && p.path != "/follow" && p.path != "/backup" {
			// These paths need a broker.
			t.Errorf("%s isn't there", p.path)
		}
	}
}

func TestIndex_describes_readiness_and_lists_the_optional_services(t *testing.T) {
	_, body := ask(t, newServer(t, Deps{}), http.MethodGet, "/", "")
	for _, want := range []string{"\n/registry ", "\n/follow ", "\n/backup ", "/ready       whether this broker serves"} {
		if !strings.Contains(body, want) {
			t.Errorf("%q is missing from\n%s", want, body)
		}
	}
}
