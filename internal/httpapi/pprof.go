package httpapi

import (
	"bytes"
	"fmt"
	"net/http"
	"runtime"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// Runtime profiles are served at the paths that Go programs usually have. This file doesn't use net/http/pprof, which
// also serves the command line with its passwords, and adds its routes to http.DefaultServeMux in every program that
// embeds the broker.

const (
	defaultCPUProfileSeconds = 30
	maxCPUProfileSeconds     = 120
	// maxProfiles is how many profiles are recorded or sent concurrently. Further requests are rejected.
	maxProfiles = 4
	// heapSampleBytes is Go's default for runtime.MemProfileRate.
	heapSampleBytes = 512 << 10
)

const pprofPaths = "the profiles are /debug/pprof/profile?seconds=N for the CPU, /debug/pprof/heap and " +
	"/debug/pprof/goroutine"

func enableHeapSampling() {
	if runtime.MemProfileRate == 0 { // the program has turned the sampling off
		runtime.MemProfileRate = heapSampleBytes
	}
}

func listProfiles(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { writeText(w, status, pprofPaths) }
}

// serveCPUProfile records a CPU profile for the requested time, or until the client disconnects or the server stops.
func serveCPUProfile(w http.ResponseWriter, r *http.Request) {
	duration, err := cpuProfileDuration(r.URL.Query().Get("seconds"))
	if err != nil {
		writeText(w, http.StatusBadRequest, err.Error())
		return
	}
	// This fails only for a writer that has no deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(duration + responseTimeout))

	var profile bytes.Buffer
	if pprof.StartCPUProfile(&profile) != nil { // the runtime records one at a time
		writeText(w, http.StatusConflict, "another CPU profile is being recorded; try again when it is complete")
		return
	}
	complete := wake.Sleep(r.Context(), duration)
	pprof.StopCPUProfile()

	if !complete {
		writeText(w, http.StatusServiceUnavailable, "the CPU profile was interrupted")
		return
	}
	setProfileHeaders(w)
	_, _ = profile.WriteTo(w) // fails if the client has disconnected
}

func cpuProfileDuration(parameter string) (time.Duration, error) {
	if parameter == "" {
		return defaultCPUProfileSeconds * time.Second, nil
	}
	seconds, err := strconv.Atoi(parameter)
	if err != nil || seconds < 1 || seconds > maxCPUProfileSeconds {
		return 0, fmt.Errorf("seconds must be from 1 to %d, not %.20q", maxCPUProfileSeconds, parameter)
	}
	return time.Duration(seconds) * time.Second, nil
}

// serveSnapshot serves one of the runtime's profiles that have no duration.
func serveSnapshot(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// Other Go programs return a difference for seconds and text for debug. Ignoring those would mislead the caller.
		if r.URL.RawQuery != "" {
			writeText(w, http.StatusBadRequest, "the "+name+" profile takes no parameters")
			return
		}
		if name == "heap" {
			runtime.GC() // the profile describes the heap at the latest collection
		}
		setProfileHeaders(w)
		_ = pprof.Lookup(name).WriteTo(w, 0) // fails if the client has disconnected
	}
}

func setProfileHeaders(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
}
