// Package httpapi serves HTTP for operators and test harnesses. GET / lists the paths: /live, /ready, /metrics,
// /cluster and /advertised, which can also be changed with PUT.
//
// Counting a request takes a few atomic additions. Everything else is looked up only when /metrics is read, through the
// small interfaces in deps.go. Each Server counts for itself, so any number of brokers can run in one process.
//
// Package door says who may ask what. By default, the address is on loopback.
package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi/door"
	"github.com/kbroker/kbroker/wire"
)

// Limits for HTTP clients.
const (
	headerTimeout   = 5 * time.Second
	requestTimeout  = 10 * time.Second
	answerTimeout   = 60 * time.Second
	idleTimeout     = 60 * time.Second
	shutdownTimeout = 2 * time.Second
	maxHeaderBytes  = 16 << 10
	maxBodyBytes    = 4 << 10
)

// Deps are the sources of what the Server shows. It leaves out sources that are nil.
type Deps struct {
	Version string
	// Ready says whether a produce would succeed.
	Ready  func() bool
	Topics Topics
	Groups Groups
	// EndsElsewhere returns the high watermarks of partitions that this broker doesn't host, as far as it can find
	// them. No partition is passed twice in one call.
	EndsElsewhere func([]PartitionID) map[PartitionID]int64
	Connections   Connections
	Disk          Disk
	Cleaner       Cleaner
	Transactions  Transactions
	Cluster       Cluster
	Budgets       []Budget
	Advertised    Advertised
	// AdvertisedAtRunTime allows PUT /advertised.
	AdvertisedAtRunTime bool
	// Control answers everything below /v1/; nil if it is off.
	Control http.Handler
	// Console answers /ui and everything below it, with the whole path; nil if it is off.
	Console http.Handler
	// Registry is the schema registry; nil if it is off.
	Registry *Registry
	// Links is nil if the broker can follow no other cluster.
	Links *Links
	// Redpanda serves parts of Redpanda's Admin API.
	Redpanda RedpandaAdmin
	// Self answers /status and /config.
	Self Self
	// Backup answers everything below /backup/. It asks for the login itself.
	Backup http.Handler
	// Door says who may come in; nil: everybody but web pages of other sites.
	Door   *door.Door
	Logger *slog.Logger
}

// Server answers HTTP requests and counts Kafka requests.
type Server struct {
	deps     Deps
	requests requestStats
	scrapes  chan struct{} // has an element for each request for /metrics that is being answered
	handler  http.Handler
}

// New makes a Server. It doesn't serve yet.
func New(deps Deps) *Server {
	s := &Server{deps: deps, scrapes: make(chan struct{}, maxScrapes)}
	if s.deps.Ready == nil {
		s.deps.Ready = func() bool { return true }
	}
	if s.deps.Logger == nil {
		s.deps.Logger = slog.New(slog.DiscardHandler)
	}
	if s.deps.Door == nil {
		s.deps.Door = door.New(door.Config{})
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.index)
	mux.HandleFunc("GET /live", s.live)
	mux.HandleFunc("GET /ready", s.ready)
	mux.HandleFunc("GET /metrics", s.metrics)
	mux.HandleFunc("GET /cluster", s.cluster)
	s.handleSelf(mux)
	s.handleRedpanda(mux)
	mux.HandleFunc("GET /advertised", s.getAdvertised)
	mux.Handle("PUT /advertised", s.advertise())
	mux.Handle("/v1/", s.control())
	mux.Handle("/ui", s.console())
	mux.Handle("/ui/", s.console())
	if deps.Backup != nil {
		mux.Handle("/backup/", deps.Backup)
	}
	if deps.Links != nil {
		mux.Handle("/follow", deps.Links.Handler)
		mux.Handle("/follow/", deps.Links.Handler)
	}
	s.handler = s.withRegistry(s.deps.Door.Guard(mux, answer))
	return s
}

// Observe counts a Kafka request. It is cheap and safe for concurrent use.
func (s *Server) Observe(o wire.Observation) {
	s.requests.observe(o.Key, o.Result, o.Duration, o.BytesIn, o.BytesOut)
}

// Handler returns the handler of all paths.
func (s *Server) Handler() http.Handler { return s.handler }

// Serve answers requests on l until ctx ends, and closes l. It returns nil if ctx has ended.
func (s *Server) Serve(ctx context.Context, l net.Listener) error { return s.serve(ctx, l, s.handler) }

func (s *Server) serve(ctx context.Context, l net.Listener, h http.Handler) error {
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, WriteTimeout: answerTimeout,
		IdleTimeout:    idleTimeout,
		BaseContext:    func(net.Listener) context.Context { return ctx }, // ends calls that wait when the server stops
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(s.deps.Logger.Handler(), slog.LevelDebug),
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if server.Shutdown(drain) != nil {
		_ = server.Close() // cuts off requests that are still running
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (s *Server) live(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, "live") }

func (s *Server) ready(w http.ResponseWriter, _ *http.Request) {
	if !s.deps.Ready() {
		answer(w, http.StatusServiceUnavailable, "not ready"+s.waiting())
		return
	}
	// Still ready: a restart would make no room, and consumers are served.
	var disk DiskStats
	if s.deps.Disk != nil {
		disk = s.deps.Disk.Disk()
	}
	switch {
	case disk.Full && disk.InMemory:
		answer(w, http.StatusOK, "ready, but the memory budget is exceeded: produce requests are rejected until memory is "+
			"freed")
	case disk.Full:
		answer(w, http.StatusOK, "ready, but the disk is full: produce requests are rejected until space is freed")
	default:
		answer(w, http.StatusOK, "ready")
	}
}

// waiting returns the end of the answer of a broker that isn't ready: what it waits for.
func (s *Server) waiting() string {
	if s.deps.Cluster != nil {
		if what := s.deps.Cluster.Waiting(); what != "" {
			return ": " + what
		}
	}
	return ""
}

// answer writes a line of text. It escapes control characters, because the line may contain names that others chose.
func answer(w http.ResponseWriter, status int, line string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text.Printable(line) + "\n"))
}

// answerJSON writes a JSON document, for programs and for people who look at it in a terminal. If err isn't nil, it
// writes the error instead.
func answerJSON(w http.ResponseWriter, document []byte, err error) {
	if err != nil {
		answer(w, http.StatusInternalServerError, err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(append(text.PrintableJSON(document), '\n'))
}
