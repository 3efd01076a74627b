package httpapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
)

func TestConsole_is_the_default_page_for_browsers_unless_disabled(t *testing.T) {
	page := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "console at ", r.URL.Path) })
	locked := httpauth.New(httpauth.Config{Password: func(string, string) bool { return false }})
	for _, c := range []struct {
		name, path, accept string
		deps               Deps
		status             int
		console            bool
	}{
		{"a browser at /", "/", "text/html", Deps{Console: page}, 200, true},
		{"curl at /", "/", "*/*", Deps{Console: page}, 200, false},
		{"curl at / needs no user", "/", "*/*", Deps{Console: page, Guard: locked}, 200, false},
		{"a browser at / does", "/", "text/html", Deps{Console: page, Guard: locked}, 401, false},
		{"and at /ui", "/ui", "text/html", Deps{Console: page, Guard: locked}, 401, false},
		{"off, / is the list", "/", "text/html", Deps{}, 200, false},
		{"off, /ui is refused", "/ui", "text/html", Deps{}, 403, false},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, c.path, nil)
		r.Header.Set("Accept", c.accept)
		w := httptest.NewRecorder()
		newServer(t, c.deps).Handler().ServeHTTP(w, r)
		if w.Code != c.status || (w.Body.String() == "console at /ui") != c.console {
			t.Errorf("%s: got HTTP %d %s, want %d and console=%t", c.name, w.Code, w.Body, c.status, c.console)
		}
	}
}
