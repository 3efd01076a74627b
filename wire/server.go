// Package wire implements Kafka's framing. It accepts connections, reads frames, decodes requests with kmsg, passes
// them to a single handler, and sends the responses in request order. It interprets only the request header. Requests
// of unsupported versions are rejected, except for ApiVersions requests, which always reach the handler.
//
// # The way of a request
//
//  1. Server.accept starts a reader goroutine for each connection (accept.go).
//  2. Conn.onBytesRead splits the input into frames (reader.go, input.go).
//  3. Conn.handleRequest decodes a frame, adds the request to the connection's queue and calls the handler
//     (dispatch.go).
//  4. The handler completes the request, immediately or later, with Request.Reply or one of its relatives (reply.go).
//  5. Conn.advanceQueue moves the responses at the head of the queue to the output, and Conn.send writes the output
//     (queue.go).
//
// # Reading
//
// Each connection has one goroutine, its reader. The reader takes a buffer from a pool and calls the handler for each
// complete frame in it, in order. Frames point into that buffer. If the reader has the file descriptor (TCP on Linux),
// it holds no buffer while it waits for input. When no complete frame is left, all ready responses are sent in one
// write. The buffer for a large frame grows as the bytes arrive; the declared size isn't allocated up front. Large
// buffers count towards a memory budget that all connections share. After a second without input, the reader moves to a
// new goroutine, so that an idle connection keeps only a small stack.
//
// # Responding
//
// Any goroutine may respond at any time without waiting for the peer: a new goroutine writes whatever can't be written
// immediately. A connection's request queue is bounded in length and bytes. While the queue is full, the server doesn't
// read from the connection. The responses that wait for slow peers share one memory limit (response_memory.go), for
// which reads take turns (read_memory.go). A peer that reads slowly is closed early only if others need what it holds
// (slow_readers.go).
//
// # Throttling
//
// A client that exceeds a quota gets its response immediately, and its next requests are delayed (mute.go).
//
// # Intercepting
//
// SetInterceptor installs a function between the server and its handler, even while the server is running. That
// function sees each decoded request and each response, and can change, delay, drop or replace them (intercept.go).
// Tests can also suspend or isolate a server (outage.go).
//
// # Closing
//
// Only the reader closes a connection. Other goroutines mark the connection as dead, and wake the reader by setting a
// deadline in the past. After a protocol error, Request.Close or Shutdown, the responses to earlier requests are still
// sent. A single goroutine periodically checks the timeouts of all connections (sweep.go), so requests need no timers.
// Whenever the server closes a connection, it logs the reason (closures.go).
//
// No input from a peer can crash the process: wire/guard checks bodies before they are decoded, and a panic in a
// handler closes only its connection.
package wire

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Config configures a Server.
type Config struct {
	APIs []API
	// Handle is called on the connection's reader goroutine, in request order. It must not wait for other requests on the
	// same connection, or for responses to be sent.
	Handle  func(*Request)
	Limits  Limits
	Logger  *slog.Logger // nil disables logging
	Observe func(Observation)
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
	// Admit, if set, is called for each new client connection. If the address has exceeded its connection rate, Admit
	// returns how long to wait before closing the connection, and otherwise 0.
	Admit func(address netip.Addr) time.Duration
	// VersionHint, if set, is called when a request is rejected for its API key or version. It returns a hint to add to
	// the log message, or "".
	VersionHint func(key, version int16) string
	// Short, if set, reports whether the broker is short of something that unread responses can keep in use: memory, file
	// descriptors or disk space (Limits.WriteTimeout).
	Short func() bool
	// ClusterElements, if set, returns how many array elements a request needs in order to name every topic and partition
	// of the cluster. A request with at most that many is not rejected for its working memory.
	ClusterElements func() int
	// Listing, if set, is called for a client's request of an API with MayList. The request waits for the working memory
	// of one that names all those elements, but is never rejected for them.
	Listing func(kmsg.Request) Listing
	// Clients, if set, gets a row for each client (clients.go).
	Clients *clients.Table
}

// Server serves the Kafka protocol on any number of listeners.
type Server struct {
	apis         []*servedAPI // indexed by API key; nil if not supported
	handler      func(*Request)
	observe      func(Observation)
	admit        func(netip.Addr) time.Duration
	short        func() bool
	log          *slog.Logger
	limits       atomic.Pointer[Limits]
	budget       *budget
	responses    responseMemory
	work         budget // memory for decoding and handling large requests
	blockingWork budget // like work, for handlers that may block (API.MayBlock)
	listingWork  budget // like work, for listings that don't block; produce and fetch requests don't wait behind them
	buffers      buffers
	closures     closureHistory
	clients      *clients.Table // nil if there is none
	hint         func(key, version int16) string
	elements     func() int // Config.ClusterElements
	listing      func(kmsg.Request) Listing
	batches      sync.Pool
	giveWay      func() // called before each piece of a bulk response (Body.Bulk)
	clock        func() time.Time
	start        time.Time
	flexible     func(key, version int16) bool
	// interceptors is nil if there are none. It is replaced with mu held.
	interceptors atomic.Pointer[[numPositions]filteredInterceptor]
	observer     atomic.Pointer[Observer] // nil if there is none
	ctx          context.Context          // the context that is passed to the logger
	results      resultFinder

	mu          sync.Mutex
	changed     sync.Cond // signaled when a connection closes, the limits change, or the server stops
	conns       map[*Conn]struct{}
	perIP       map[netip.Addr]int
	perListener map[string]int // open connections by listener
	internal    int            // open connections from other brokers
	rate        creationRate   // broker-wide connection creation rate
	listeners   []net.Listener
	nextID      uint64
	stopping    bool
	served      bool
	isolated    bool // all connections are reset (SetIsolated)

	suspended          atomic.Bool
	accepted, rejected atomic.Uint64
	delayedRejections  atomic.Int32  // connections that are waiting to be closed (rejectAfter)
	largeWrites        atomic.Int32  // connections that are in writeLarge
	waitLoggedAt       int64         // when logWaitingReads has last logged, in nanos; 0 if never
	stop               chan struct{} // closed when stopping is set
	firstConn          chan struct{} // wakes the sweep goroutine when the first connection arrives; capacity 1
	goroutines         sync.WaitGroup
}

// ErrServed is returned by Serve if it was already called, or the server was already stopped.
var ErrServed = errors.New("cannot start the server: it was already started or stopped")

// New creates a server without starting it. It panics if kmsg has no types for an API or version in cfg.APIs, which is
// a programming error.
func New(cfg Config) *Server {
	s := &Server{
		handler: cfg.Handle, observe: cfg.Observe, admit: cfg.Admit, hint: cfg.VersionHint, log: cfg.Logger,
		elements: cfg.ClusterElements, listing: cfg.Listing, clients: cfg.Clients,
		batches: newBatchPool(), clock: cfg.Now, short: cfg.Short,
		conns: map[*Conn]struct{}{}, perIP: map[netip.Addr]int{}, perListener: map[string]int{}, stop: make(chan struct{}),
		firstConn: make(chan struct{}, 1),
		ctx:       context.Background(),
	}
	if s.clock == nil {
		s.clock = time.Now
	}
	if s.short == nil {
		s.short = func() bool { return false }
	}
	s.start = s.clock()
	s.changed.L = &s.mu
	s.giveWay = new(yield.Yielder).Yield
	s.flexible = s.flexibleRequest
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	for _, a := range cfg.APIs {
		served, err := newServedAPI(a)
		if err != nil {
			panic(fmt.Sprintf("wire: %v", err))
		}
		for int(a.Key) >= len(s.apis) {
			s.apis = append(s.apis, nil)
		}
		s.apis[a.Key] = served
	}
	limits := cfg.Limits.normalized()
	s.limits.Store(limits)
	s.budget = newBudget(limits.FrameMemory)
	created := s.start
	s.responses.now = func() time.Duration { return s.clock().Sub(created) }
	s.responses.line.Limit = limits.ResponseMemory
	s.setWorkMemory(limits.workMemory())
	return s
}

func (s *Server) setWorkMemory(bytes int64) {
	s.work.setMax(bytes)
	s.blockingWork.setMax(bytes)
	s.listingWork.setMax(bytes)
}

// SetLimits changes the limits. Open connections stay open, unless there are more of them than the new MaxConnections.
func (s *Server) SetLimits(l Limits) {
	limits := l.normalized()
	s.limits.Store(limits)
	s.budget.setMax(limits.FrameMemory)
	s.responses.setLimit(limits.ResponseMemory)
	s.setWorkMemory(limits.workMemory())
	s.mu.Lock()
	s.changed.Broadcast()
	s.mu.Unlock()
}

// Stats are a server's counters.
type Stats struct {
	Connections         int
	ConnectionsTotal    uint64
	ConnectionsRejected uint64
	// FrameMemoryInUse is the number of bytes of the frame budget that are in use. FrameMemory is the size of the budget.
	FrameMemoryInUse, FrameMemory int64
	// ResponseMemoryInUse is the memory of the responses that are waiting to be sent. ResponseMemory is its limit.
	ResponseMemoryInUse, ResponseMemory int64
	// FramesWaiting is the number of frames waiting for memory.
	FramesWaiting int
	// Parked is the number of queued requests, including completed requests whose responses wait behind an incomplete one.
	Parked int
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	st := Stats{ConnectionsTotal: s.accepted.Load(), ConnectionsRejected: s.rejected.Load()}
	st.FrameMemoryInUse, st.FrameMemory, st.FramesWaiting = s.budget.state()
	st.ResponseMemoryInUse, st.ResponseMemory = s.responses.state()
	s.mu.Lock()
	st.Connections = len(s.conns)
	for c := range s.conns {
		c.mu.Lock()
		st.Parked += c.queued
		c.mu.Unlock()
	}
	s.mu.Unlock()
	return st
}

// ConnectionsOf returns the number of open connections of a listener.
func (s *Server) ConnectionsOf(listener string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.perListener[listener]
}

// Serve accepts and serves connections until Shutdown is called, or until ctx is done, which closes all connections
// immediately. It closes the listeners. It returns once all of the server's goroutines have exited. The error is nil
// unless a listener has failed.
func (s *Server) Serve(ctx context.Context, listeners []Listener) error {
	s.mu.Lock()
	if s.served || s.stopping {
		s.mu.Unlock()
		for _, l := range listeners {
			_ = l.Net.Close()
		}
		return ErrServed
	}
	s.served = true
	s.start = s.clock()
	for _, l := range listeners {
		s.listeners = append(s.listeners, l.Net)
	}
	s.mu.Unlock()

	failed := make(chan error, len(listeners))
	for _, l := range listeners {
		s.goroutines.Go(func() {
			if err := s.accept(l); err != nil {
				failed <- fmt.Errorf("listener %s: %w", l.Name, err)
			}
		})
	}
	done, swept := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(swept)
		s.sweep(done)
	}()
	var err error
	select {
	case <-ctx.Done():
		s.stopAccepting()
		s.killAll()
	case err = <-failed:
		s.stopAccepting()
		s.killAll()
	case <-s.stop:
	}
	s.goroutines.Wait()
	close(done)
	<-swept
	return err
}

func (s *Server) stopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.stopping = true
		close(s.stop)
	}
	for _, l := range s.listeners {
		_ = l.Close()
	}
	s.changed.Broadcast()
}

func (s *Server) killAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.kill(errShutdown)
	}
}

// Drain permanently stops accepting connections and reading requests. It returns when ctx is done or no handler is
// running. In the latter case, the handlers have finished appending their records to the log. It doesn't wait for
// handlers that may block (API.MayBlock) or for responses; Shutdown waits for both.
func (s *Server) Drain(ctx context.Context) {
	s.stopAccepting()
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.drain()
	}
	end := context.AfterFunc(ctx, func() {
		for _, c := range conns {
			c.mu.Lock()
			c.changed.Broadcast()
			c.mu.Unlock()
		}
	})
	defer end()
	for _, c := range conns {
		c.awaitHandled(func() bool { return ctx.Err() != nil })
	}
}

// Shutdown stops accepting connections and reading requests. It closes each connection once all its responses have been
// sent. If ctx is done first, it closes the remaining connections immediately and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stopAccepting()
	s.mu.Lock()
	for c := range s.conns {
		c.drain()
	}
	s.mu.Unlock()
	killed := false
	end := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		killed = len(s.conns) > 0
		s.mu.Unlock()
		s.killAll()
		s.mu.Lock()
		s.changed.Broadcast()
		s.mu.Unlock()
	})
	defer end()
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.conns) > 0 && !killed {
		s.changed.Wait()
	}
	if killed {
		return ctx.Err()
	}
	return nil
}

// nanos returns the nanoseconds since Serve started, plus one, because 0 means "not set" in a Conn's time fields.
func (s *Server) nanos() int64 { return s.nanosOf(s.clock()) }

func (s *Server) nanosOf(t time.Time) int64 { return int64(t.Sub(s.start)) + 1 }

// remove unregisters a closed connection.
func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.addToCounts(c, -1)
	s.changed.Broadcast()
	s.mu.Unlock()
	s.goroutines.Done()
}

// addToCounts adds n, which is 1 or -1, to the connection counts that include c. s.mu must be held.
func (s *Server) addToCounts(c *Conn, n int) {
	held.Check(&s.mu)
	s.perListener[c.listener] += n
	if c.internal {
		s.internal += n
		return
	}
	s.perIP[c.ip] += n
	if s.perIP[c.ip] <= 0 {
		delete(s.perIP, c.ip)
	}
}
