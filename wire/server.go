// Package wire speaks Kafka's framing. It accepts connections, reads frames, decodes requests with kmsg, gives them to
// its one handler, and sends the answers in the order of the requests. Apart from the header it knows nothing of what
// requests mean, with one exception: it lets ApiVersions requests of unknown versions through.
//
// # Reading
//
// Each connection has one goroutine, its reader. It takes a buffer from a pool and calls the handler for each whole
// frame in it, in order. Frames are views into that buffer. Where the reader has the file descriptor (TCP on Linux), it
// holds no buffer while it waits for bytes. When no whole frame is left, the ready answers leave in one write. The
// buffer of a large frame grows as its bytes arrive, never by the size that was declared, and counts towards a budget
// that all connections share; small frames don't. After a second of silence the reader goes on in a new goroutine,
// because a new one has a small stack.
//
// # Answering
//
// Any goroutine may answer, at any time, without waiting for the peer: what can't be written at once is left to a
// goroutine started for this. A connection's queue of requests is bounded in number and bytes. While it is full, the
// connection isn't read.
//
// # Pausing
//
// A client that exceeds a quota is answered at once, and its next requests are handled later (mute.go).
//
// # Intercepting
//
// SetInterceptor puts a function between the server and its handler, at any time. It sees each decoded request
// and each answer, and can change, delay, drop or give them itself (intercept.go). Tests can also suspend a
// server, or cut it off (outage.go).
//
// # Ending
//
// Only its reader closes a connection. Others mark the connection dead and wake the reader with a deadline in the past.
// After a peer's error, Request.Close or Shutdown, the answers to earlier requests are still sent. One goroutine
// (sweep) checks all timeouts, so that requests need no timers.
//
// Nothing that a peer sends ends the process: wire/guard checks bodies before they are decoded, and a handler's panic
// ends only its connection.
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

	"github.com/kbroker/kbroker/internal/base/held"
)

// Config is what a Server needs.
type Config struct {
	APIs []API
	// Handle is called on the connection's reader, in the order of the requests. It must not wait for other requests of
	// the same connection, nor for its answers to be sent.
	Handle  func(*Request)
	Limits  Limits
	Logger  *slog.Logger // nil: none
	Observe func(Observation)
	// Now is the time; nil: the machine's.
	Now func() time.Time
	// Admit, unless nil, is asked about each new connection of a client. If its address has made too many, Admit returns
	// for how long the connection waits before it is closed, else 0.
	Admit func(address netip.Addr) time.Duration
	// VersionHint, unless nil, returns advice for the log when a request is rejected for its API key or version, or "".
	VersionHint func(key, version int16) string
}

// Server serves the Kafka protocol on any number of listeners.
type Server struct {
	apis     []*servedAPI // by key, nil where not served
	handler  func(*Request)
	observe  func(Observation)
	admit    func(netip.Addr) time.Duration
	log      *slog.Logger
	limits   atomic.Pointer[Limits]
	budget   *budget
	work     budget // memory for decoding and handling large requests
	slowWork budget // the same, for handlers that may wait for others (API.MayBlock)
	buffers  buffers
	closures closureHistory
	hint     func(key, version int16) string
	batches  sync.Pool
	clock    func() time.Time
	start    time.Time
	flexible func(key, version int16) bool
	// interceptors stand before the handler; nil: there are none. Replaced with mu held.
	interceptors atomic.Pointer[[places]placedInterceptor]
	ctx          context.Context // for the logger

	mu        sync.Mutex
	changed   sync.Cond // on mu; signals a closed connection, new limits, or the end
	conns     map[*Conn]struct{}
	perIP     map[netip.Addr]int
	perName   map[string]int // open connections by listener
	internal  int            // open connections of other brokers
	rate      creationRate   // of all listeners together
	listeners []net.Listener
	nextID    uint64
	stopping  bool
	served    bool
	cut       bool // no connection is kept

	suspended         atomic.Bool
	accepted, refused atomic.Uint64
	turnedAway        atomic.Int32  // connections that wait for their end (turnAway)
	stop              chan struct{} // closed when stopping is set
	inUse             chan struct{} // gets a message with the first connection after a time without; capacity 1
	goroutines        sync.WaitGroup
}

// ErrServed is returned by Serve if it was called before, or the server was stopped already.
var ErrServed = errors.New("the server was started before")

// New makes a server and starts nothing. It panics if kmsg has no types for an API or version in the table, which is a
// mistake in the program.
func New(cfg Config) *Server {
	s := &Server{
		handler: cfg.Handle, observe: cfg.Observe, admit: cfg.Admit, hint: cfg.VersionHint, log: cfg.Logger,
		batches: newBatchPool(), clock: cfg.Now,
		conns: map[*Conn]struct{}{}, perIP: map[netip.Addr]int{}, perName: map[string]int{}, stop: make(chan struct{}),
		inUse: make(chan struct{}, 1),
		ctx:   context.Background(),
	}
	if s.clock == nil {
		s.clock = time.Now
	}
	s.start = s.clock()
	s.changed.L = &s.mu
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
	limits := cfg.Limits.normal()
	s.limits.Store(limits)
	s.budget = newBudget(limits.FrameMemory)
	s.work.max, s.slowWork.max = limits.workMemory(), limits.workMemory()
	return s
}

// SetLimits changes the limits. Connections that are open stay open, except for those beyond MaxConnections.
func (s *Server) SetLimits(l Limits) {
	limits := l.normal()
	s.limits.Store(limits)
	s.budget.setMax(limits.FrameMemory)
	s.work.setMax(limits.workMemory())
	s.slowWork.setMax(limits.workMemory())
	s.mu.Lock()
	s.changed.Broadcast()
	s.mu.Unlock()
}

// Stats are a server's counters.
type Stats struct {
	Connections        int
	ConnectionsTotal   uint64
	ConnectionsRefused uint64
	// FrameMemoryInUse is how many bytes of the frame budget are in use, FrameMemory the size of the budget.
	FrameMemoryInUse, FrameMemory int64
	// FramesWaiting is how many frames wait for memory.
	FramesWaiting int
	// Parked counts the requests that wait for their answer, or for the answer to an earlier request.
	Parked int
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	st := Stats{ConnectionsTotal: s.accepted.Load(), ConnectionsRefused: s.refused.Load()}
	st.FrameMemoryInUse, st.FrameMemory, st.FramesWaiting = s.budget.state()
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

// ConnectionsOf counts the open connections of a listener.
func (s *Server) ConnectionsOf(listener string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.perName[listener]
}

// Serve accepts and serves connections until ctx ends, which closes all of them at once, or Shutdown is called. It
// closes the listeners. It returns nil or a listener's error, once all of its goroutines have ended.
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

// Drain stops accepting and reading for good. It returns once no handler runs any more, so that all they append is in
// the log, or when ctx ends. It doesn't wait for handlers that may block (API.MayBlock), nor for answers; Shutdown
// waits for both.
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
			c.room.Broadcast()
			c.mu.Unlock()
		}
	})
	defer end()
	for _, c := range conns {
		c.awaitHandled(func() bool { return ctx.Err() != nil })
	}
}

// Shutdown stops accepting and reading. It closes each connection once all requests that were read are answered and the
// answers sent. If ctx ends first, it closes the other connections at once and returns ctx's error.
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

// nanos returns the nanoseconds since Serve began, plus one: in the times of a Conn, 0 means none.
func (s *Server) nanos() int64 { return s.nanosOf(s.clock()) }

func (s *Server) nanosOf(t time.Time) int64 { return int64(t.Sub(s.start)) + 1 }

// remove forgets a closed connection.
func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.count(c, -1)
	s.changed.Broadcast()
	s.mu.Unlock()
	s.goroutines.Done()
}

// count adds n, which is 1 or -1, to the numbers of connections that include c. s.mu is held.
func (s *Server) count(c *Conn, n int) {
	held.Check(&s.mu)
	s.perName[c.listener] += n
	if c.internal {
		s.internal += n
		return
	}
	if s.perIP[c.ip] += n; s.perIP[c.ip] <= 0 {
		delete(s.perIP, c.ip)
	}
}
