// Package httpapi serves HTTP for operators and test harnesses. GET / lists the paths, such as /live, /ready, /metrics,
// /cluster and /advertised.
//
// Counting a Kafka request takes only a few atomic additions. All other metrics are looked up when /metrics is scraped,
// through the small interfaces in deps.go. Each Server has its own counters, so any number of brokers can run in one
// process.
//
// routes.go has the table of all routes, which says who may call each. Package httpauth enforces that. By default, the
// server listens on loopback only.
package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/internal/base/histogram"
	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/wire"
)

// Limits for HTTP clients.
const (
	headerTimeout   = 5 * time.Second
	requestTimeout  = 10 * time.Second
	responseTimeout = 60 * time.Second
	idleTimeout     = 60 * time.Second
	shutdownTimeout = 2 * time.Second
	maxHeaderBytes  = 16 << 10
	maxBodyBytes    = 4 << 10
)

// Deps holds the Server's data sources. If a source is nil, its metrics are omitted and its paths are disabled.
type Deps struct {
	Version string
	// Ready reports whether the broker serves clients.
	Ready        func() bool
	Topics       Topics
	Coordinators Coordinators
	// EndsElsewhere returns the high watermarks of partitions that this broker doesn't host, omitting those that it cannot
	// look up. The argument contains no duplicates.
	EndsElsewhere func([]PartitionID) map[PartitionID]int64
	Connections   Connections
	Disk          Disk
	Cleaner       Cleaner
	Cluster       Cluster
	Budgets       []Budget
	Advertised    Advertised
	// SuppressedLines has a counter for each kind of log line that has a rate limit.
	SuppressedLines map[string]func() uint64
	// AdvertisedAtRunTime allows PUT /advertised.
	AdvertisedAtRunTime bool
	// Control serves everything below /v1/. It is nil if the control API is disabled.
	Control http.Handler
	// Console serves /ui and everything below it, and receives the full path. It is nil if the console is disabled.
	Console http.Handler
	// Registry is the schema registry, or nil if it is disabled.
	Registry *Registry
	// Links provides the metrics of cluster links.
	Links *Links
	// Follow serves /follow and the paths below it. It is nil if links can't be managed over HTTP.
	Follow http.Handler
	// Redpanda serves parts of Redpanda's Admin API.
	Redpanda RedpandaAdmin
	// Self provides the data for /status and /config.
	Self    Self
	Backups Backups
	// Tier serves POST /tier/{action}. It is nil if backups are disabled.
	Tier http.Handler
	// Scrub serves POST /scrub.
	Scrub Scrub
	// Pprof enables the runtime profiles below /debug/pprof.
	Pprof bool
	// NoUsers is set if Kafka clients are authenticated or authorized, but HTTP clients can't be. The settings and the
	// profiles are then served to nobody.
	NoUsers bool
	// Guard authorizes requests. If it is nil, all requests except cross-site ones are allowed.
	Guard  *httpauth.Guard
	Logger *slog.Logger
}

// Backups is the API that kbroker backup calls.
type Backups struct {
	// Handler serves everything below /backup/. It is nil if backups are disabled.
	Handler http.Handler
	// Reject writes an error in the format that the command expects.
	Reject httpauth.RejectFunc
	// OnController is set on a dedicated controller, which has no records.
	OnController bool
}

// Server serves HTTP requests and counts Kafka requests.
type Server struct {
	deps       Deps
	requests   requestStats
	rebalances rebalanceStats
	scrapes    chan struct{} // semaphore for concurrent /metrics requests
	profiles   chan struct{} // semaphore for concurrent requests for profiles

	wrongProtocols *logger.Limiter

	routes []Route
	// handler serves the HTTP port. It passes requests to registry or to mux, which has all other routes.
	handler, registry http.Handler
	mux               *http.ServeMux
	// registryAPI is registry without the checks of browser requests, or nil if the registry is disabled.
	registryAPI http.Handler
}

// New creates a Server without starting it.
func New(deps Deps) *Server {
	s := &Server{deps: deps, scrapes: make(chan struct{}, maxScrapes), profiles: make(chan struct{}, maxProfiles)}
	s.rebalances.byKind = map[rebalanceKind]*histogram.Durations{}
	if s.deps.Ready == nil {
		s.deps.Ready = func() bool { return true }
	}
	if s.deps.Logger == nil {
		s.deps.Logger = slog.New(slog.DiscardHandler)
	}
	if s.deps.Guard == nil {
		s.deps.Guard = httpauth.New(httpauth.Config{})
	}
	if s.deps.Backups.Reject == nil {
		s.deps.Backups.Reject = writeText
	}
	if s.deps.Pprof {
		enableHeapSampling()
	}
	s.wrongProtocols = logger.NewLimiter(s.deps.Logger, maxWrongProtocolLines, maxWrongProtocolLinesPerHost)
	s.mount()
	return s
}

// Observe counts a Kafka request. It is cheap and safe for concurrent use.
func (s *Server) Observe(o wire.Observation) { s.requests.observe(o) }

// Handler returns the handler of all paths.
func (s *Server) Handler() http.Handler { return s.handler }

// Serve serves requests on l until ctx is canceled, then closes l and returns nil.
func (s *Server) Serve(ctx context.Context, l net.Listener) error { return s.serve(ctx, l, s.handler) }

func (s *Server) serve(ctx context.Context, l net.Listener, h http.Handler) error {
	base := httpauth.WithListener(ctx, l)
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, WriteTimeout: responseTimeout,
		IdleTimeout:    idleTimeout,
		BaseContext:    func(net.Listener) context.Context { return base }, // cancels waiting calls when the server stops
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(s.deps.Logger.Handler(), slog.LevelDebug),
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(watchedListener{l, s.deps.Logger, s.wrongProtocols}) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if server.Shutdown(drain) != nil {
		_ = server.Close() // aborts requests that are still running
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (s *Server) live(w http.ResponseWriter, _ *http.Request) { writeText(w, http.StatusOK, "live") }

func (s *Server) ready(w http.ResponseWriter, _ *http.Request) {
	if !s.deps.Ready() {
		writeText(w, http.StatusServiceUnavailable, "not ready"+s.waiting())
		return
	}
	// A broker whose disk is full still counts as ready: a restart would not free space, and consumers can still read.
	var disk DiskStats
	if s.deps.Disk != nil {
		disk = s.deps.Disk.Disk()
	}
	switch {
	case disk.Full && disk.InMemory:
		writeText(w, http.StatusOK, "ready, but the memory budget is exceeded: produce requests are rejected until memory is "+
			"freed")
	case disk.Full:
		writeText(w, http.StatusOK, "ready, but the disk is full: produce requests are rejected until space is freed")
	default:
		writeText(w, http.StatusOK, "ready")
	}
}

// waiting returns the suffix for a "not ready" response, which describes what the broker is waiting for.
func (s *Server) waiting() string {
	if s.deps.Cluster != nil {
		if what := s.deps.Cluster.Waiting().Cause; what != "" {
			return ": " + what
		}
	}
	return ""
}

// limitConcurrency rejects a request while the semaphore running is full. what names the requests in the response.
func limitConcurrency(running chan struct{}, what string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
			next(w, r)
		default:
			writeText(w, http.StatusServiceUnavailable, "too many concurrent requests for "+what+"; try again later")
		}
	}
}

// writeText writes a line of text. It escapes control characters, because the line may contain untrusted names.
func writeText(w http.ResponseWriter, status int, line string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text.Printable(line) + "\n"))
}

// writeJSON writes a JSON document that is also safe to display in a terminal. If err isn't nil, it writes the error
// instead.
func writeJSON(w http.ResponseWriter, document []byte, err error) {
	if err != nil {
		writeText(w, http.StatusInternalServerError, err.Error())
		return
	}
	httpjson.WriteEncoded(w, http.StatusOK, document)
}
