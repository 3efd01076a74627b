package main

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// net/http/pprof and expvar add routes with the command line, which may have passwords, as soon as any package imports
// them.
func TestProgram_links_no_package_that_serves_the_command_line(t *testing.T) {
	for _, path := range []string{"/debug/pprof/cmdline", "/debug/vars"} {
		_, pattern := http.DefaultServeMux.Handler(httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		expect.Equal(t, "global route of "+path, pattern, "")
	}
}
