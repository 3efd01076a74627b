package wire

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/wire/admission"
)

// Conn is a client or inter-broker connection. It has one long-lived goroutine, the reader, which owns the input
// buffer, calls the handler, and closes the connection.
type Conn struct {
	id       uint64
	srv      *Server
	nc       net.Conn
	raw      syscall.RawConn // nil if the connection can only be accessed through nc
	listener string
	internal bool
	// socketless is true for a connection in a simulation. The server must not start goroutines for it (socketless.go).
	socketless bool
	ip         netip.Addr
	session    atomic.Pointer[auth.Session] // only the reader goroutine changes the session
	client     clients.Link

	// readFn and writeFn are the method values c.readable and c.writable, which would otherwise be allocated for each use.
	readFn, writeFn func(fd uintptr) bool

	// The fields below are owned by the reader.
	in              input
	clientID        string      // client ID of the last request, reused to avoid an allocation
	identified      bool        // identify has been called
	workReservation reservation // memory reserved from workBudget while a large request is handled
	workBudget      *budget     // Server.work, blockingWork or listingWork
	readErr         error       // why readFn or onBytesRead stopped reading
	throttlePending bool        // the next reader goroutine must wait out the throttle time before it reads

	// The fields below are read by the goroutine that checks all connections for timeouts (sweep.go). Times are values of
	// Server.nanos; 0 means not set.
	lastRead         atomic.Int64
	frameSince       atomic.Int64 // when the incomplete frame in the buffer started to arrive
	frameProgressAt  atomic.Int64 // when that frame started, or last grew by minProgressBytes
	writeSince       atomic.Int64 // when the current write started waiting for the peer
	idle             atomic.Bool  // the timeout check has found the connection idle and has woken its reader
	readerBlocked    atomic.Bool  // the reader is waiting for capacity in the queue or the output
	holdsReservation atomic.Bool  // the incomplete frame's buffer counts towards the memory budget

	memoryHolds atomic.Int32 // how many charges and holds the connection has in responseMemory

	// The goroutine that checks the timeouts owns these two fields (slow_readers.go).
	progress      readProgress
	writeWaitedAt int64 // when it has last seen a write wait for the peer

	// responseMemory.mu guards the connection's place in the line for memory, and the requests that wait for its turn.
	place       admission.Place[*Conn]
	turnWaiters []TurnWaiter

	mutedUntil   atomic.Int64 // end of the throttle time
	lingersSince atomic.Int64 // when the throttled peer was found to have disconnected (linger.go)
	// noLingeringBefore is the end of the throttle time that DiscardLingering last found.
	noLingeringBefore atomic.Int64

	// outputLarge is set while the responses that are ready to send exceed flushBytes.
	outputLarge atomic.Bool
	// discardInput is set when the reader must discard all further input instead of handling it.
	discardInput atomic.Bool

	// mu guards the queue, the output and the closing state.
	mu       sync.Mutex
	changed  sync.Cond // signaled when the queue or output shrinks, a handler returns, or dead is set
	watchers int       // goroutines waiting for the connection's handlers and responses (pause.go)
	// awaitsUnmute is set while the throttle time is what blocks the reader.
	awaitsUnmute bool

	// The queue holds the requests in order of arrival, until their responses move to the output (queue.go).
	head, tail    *Request
	current       *Request // the request that the reader handled last, until the next flush
	queued        int      // requests in the queue
	queuedBytes   int64    // bytes of these requests and of their ready responses
	retainedBytes int64    // the part of queuedBytes that is frames and decoded bodies
	call          uint32   // counts handler calls, each of which may handle several requests

	// The output holds the responses that no earlier request is holding up.
	writing       bool           // a goroutine is sending responses
	sendScheduled bool           // sendSoon is about to run
	served        bool           // a response other than ApiVersions has been queued for sending
	sent          bool           // the server has started to send a response other than ApiVersions
	out           *responseBatch // responses to be sent next; nil if there are none

	// The closing state.
	draining         bool          // close the connection once all queued requests have been responded to
	closeAfterOutput bool          // accept no more responses, and close the connection once the output is sent
	dead             bool          // the connection is closed, or its reader is about to close it
	cause            error         // the reason for closing
	waiter           *budgetWaiter // the reader's pending request for memory; killLocked cancels it
	onClose          map[uint64]func()
	onCloseNext      uint64

	// The fields below are the arguments and the result of writeFn. The goroutine that set writing to true owns them.
	writeBatch *responseBatch
	writeWaits bool
	writeErr   error
}

// These errors are the reasons for closing a connection.
var (
	errIdle         = errors.New("idle for longer than connections.max.idle.ms")
	errSlowFrame    = errors.New("timed out reading a request: the client is sending it too slowly")
	errStalledFrame = errors.New("the client stopped sending in the middle of a request while other connections " +
		"were waiting for memory")
	errShutdown           = errors.New("the server is shutting down")
	errConnectionClosed   = errors.New("the connection is closed")
	errPeerDisconnected   = errors.New("the peer has disconnected")
	errClosedByHandler    = errors.New("the request handler closed the connection without a response and gave no reason")
	errWithheld           = fmt.Errorf("the broker did not send the response: %w", ErrInjected)
	errTooManyConnections = errors.New("closed one of the longest-idle connections because max.connections was lowered")
)

// ID returns an ID that is unique among the server's connections.
func (c *Conn) ID() uint64 { return c.id }

// Listener returns the name of the listener that accepted the connection.
func (c *Conn) Listener() string { return c.listener }

// Session returns the client's identity.
func (c *Conn) Session() *auth.Session { return c.session.Load() }

// LocalAddr returns the address that the peer connected to.
func (c *Conn) LocalAddr() net.Addr { return c.nc.LocalAddr() }

// RemoteAddr returns the peer's address.
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }

// OnClose calls f once when the connection is closed, or immediately if it already is. The returned function
// unregisters f.
func (c *Conn) OnClose(f func()) (cancel func()) {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		f()
		return func() {}
	}
	if c.onClose == nil {
		c.onClose = map[uint64]func(){}
	}
	n := c.onCloseNext
	c.onCloseNext++
	c.onClose[n] = f
	c.mu.Unlock()
	return func() {
		c.mu.Lock()
		delete(c.onClose, n)
		c.mu.Unlock()
	}
}

func (c *Conn) isDead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// kill marks the connection as dead and returns immediately. The reader then closes the connection.
func (c *Conn) kill(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.killLocked(cause)
}

func (c *Conn) killLocked(cause error) {
	if c.dead {
		return
	}
	c.dead = true
	if c.cause == nil {
		c.cause = cause
	}
	c.discardInput.Store(true)
	if c.waiter != nil {
		c.waiter.cancel()
	}
	c.changed.Broadcast()
	// The expired deadline wakes the reader, and any writer that is blocked on the peer. Calling Close here would block
	// until the reader returns, so closing is left to the reader.
	_ = c.nc.SetDeadline(expiredDeadline)
}

var expiredDeadline = time.Unix(1, 0)

// drain stops reading, and closes the connection once all requests that were read have been responded to.
func (c *Conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.draining = true
	c.discardInput.Store(true)
	c.changed.Broadcast() // wake a request that is blocked in Request.hold
	c.releaseHeld()
	c.closeIfDone()
}

// awaitHandled waits until no handler is running on the connection, or until stop returns true. It doesn't wait for
// handlers that may block (API.MayBlock). The caller must signal c.changed when the function stop starts to return
// true.
func (c *Conn) awaitHandled(stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.current != nil && !c.dead && !stop() {
		c.changed.Wait()
	}
}

// closeIfDone closes a connection that is waiting to close, if it has nothing more to send. c.mu must be held.
func (c *Conn) closeIfDone() {
	held.Check(&c.mu)
	drained := c.draining && c.head == nil
	if !drained && !c.closeAfterOutput {
		return
	}

	allSent := !c.writing && c.out == nil
	if allSent && c.current == nil { // otherwise the writer, or the reader's next flush, checks again
		c.killLocked(errShutdown) // after Request.Close, c.cause is already set and remains the reason
	}
}

// abort closes a connection with a TCP reset, as if it had never been accepted. An orderly close would mislead a client
// that has received no response yet, or only ApiVersions. The client would take it for an authentication or TLS
// failure, and some clients then fail their requests instead of retrying.
func abort(nc net.Conn) {
	tcp := nc
	if t, ok := nc.(interface{ NetConn() net.Conn }); ok {
		tcp = t.NetConn()
	}
	if t, ok := tcp.(interface{ SetLinger(seconds int) error }); ok {
		_ = t.SetLinger(0)
		_ = tcp.Close() // close the TCP connection first, so that TLS can't send close_notify
	}
	_ = nc.Close()
}

// teardown closes the connection and releases its resources. Only the reader calls it, before it exits.
func (c *Conn) teardown() {
	c.mu.Lock()
	queue, out, closeCallbacks := c.head, c.out, c.onClose
	c.head, c.tail, c.out, c.onClose = nil, nil, nil, nil
	cause, sentAny := c.cause, c.sent
	disconnectHooks := takeDisconnectHooks(queue, cause)
	c.mu.Unlock()

	c.reportClose(cause)
	neverServed := !sentAny && errors.Is(cause, errShutdown)
	if neverServed || errors.Is(cause, errIsolated) {
		abort(c.nc)
	} else {
		_ = c.nc.Close()
	}

	// Wait for the writer to stop. The expired deadline has already woken it.
	c.mu.Lock()
	c.readerBlocked.Store(true) // makes the writer signal c.changed
	for c.writing {
		c.changed.Wait()
	}
	c.mu.Unlock()

	for r := queue; r != nil; {
		next := r.state.next
		r.drop()
		r = next
	}
	if out != nil {
		out.release(c)
	}
	c.dropBuffer()

	for _, f := range disconnectHooks {
		c.callRecovering(f)
	}
	for _, f := range closeCallbacks {
		c.callRecovering(f)
	}
	c.srv.responses.leaveLine(c)
	if c.srv.clients != nil {
		c.srv.clients.Detach(&c.client)
	}
	c.srv.remove(c)
}

// takeDisconnectHooks unregisters and returns the functions that notify the handlers (Request.OnDisconnect) and the
// interceptors (Request.OnCompletion) of a queue's requests that their connection has closed. Conn.mu must be held.
func takeDisconnectHooks(queue *Request, cause error) (hooks []func()) {
	for r := queue; r != nil; r = r.state.next {
		if !r.state.completed && r.state.onDisconnect != nil {
			hooks = append(hooks, r.state.onDisconnect)
		}
		r.state.onDisconnect = nil

		if ic := r.state.interception; ic != nil && !ic.hooksCalled {
			ic.hooksCalled = true
			hooks = append(hooks, func() { (&Completion{Outcome: Disconnected, Err: cause, r: r}).runHooks(ic) })
		}
	}
	return hooks
}
