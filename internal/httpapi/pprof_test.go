package httpapi

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestPprof_serves_profiles_in_pprofs_format(t *testing.T) {
	s := newServer(t, Deps{Pprof: true})
	for path, sampleType := range map[string]string{"profile?seconds=1": "cpu", "heap": "inuse_space",
		"goroutine": "goroutine"} {
		status, body := ask(t, s, http.MethodGet, "/debug/pprof/"+path, "")
		expect.RequireEqual(t, "status of "+path, status, http.StatusOK)
		profile := testkit.Must(io.ReadAll(testkit.Must(gzip.NewReader(strings.NewReader(body)))))
		expect.Equal(t, path+" has samples of "+sampleType, strings.Contains(string(profile), sampleType), true)
	}
}

func TestPprof_rejects_other_profiles_and_durations(t *testing.T) {
	s := newServer(t, Deps{Pprof: true})
	for path, want := range map[string]int{
		"profile?seconds=121": 400, "profile?seconds=0": 400, "profile?seconds=1s": 400, "heap?seconds=5": 400,
		"goroutine?debug=2": 400, "cmdline": 404, "trace": 404,
	} {
		status, _ := ask(t, s, http.MethodGet, "/debug/pprof/"+path, "")
		expect.Equal(t, "status of "+path, status, want)
	}
}

func TestPprof_stops_recording_when_the_client_disconnects(t *testing.T) {
	ctx, disconnect := context.WithCancel(t.Context())
	disconnect()
	w := httptest.NewRecorder()
	request := httptest.NewRequestWithContext(ctx, http.MethodGet, "/debug/pprof/profile?seconds=120", nil)
	newServer(t, Deps{Pprof: true}).Handler().ServeHTTP(w, request)

	expect.Equal(t, "status", w.Code, http.StatusServiceUnavailable)
	expect.RequireNoError(t, "the next CPU profile", pprof.StartCPUProfile(io.Discard))
	pprof.StopCPUProfile()
}

func TestPprof_limits_concurrent_requests(t *testing.T) {
	s := newServer(t, Deps{Pprof: true})
	testkit.Check(t, pprof.StartCPUProfile(io.Discard))
	defer pprof.StopCPUProfile()
	status, _ := ask(t, s, http.MethodGet, "/debug/pprof/profile", "")
	expect.Equal(t, "status of a second CPU profile", status, http.StatusConflict)

	for range maxProfiles {
		s.profiles <- struct{}{}
	}
	status, _ = ask(t, s, http.MethodGet, "/debug/pprof/heap", "")
	expect.Equal(t, "status at the limit", status, http.StatusServiceUnavailable)
}
