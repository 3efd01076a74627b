package wire

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/held"
)

// Conn is one connection. Its reader, the only goroutine it always has, owns the input, calls the handler, and closes
// the connection.
type Conn struct {
	id       uint64
	srv      *Server
	nc       net.Conn
	raw      syscall.RawConn // nil: bytes can only be read and written through nc
	listener string
	internal bool
	// socketless says that no goroutine may be started for it (socketless.go).
	socketless bool
	ip         netip.Addr
	session    atomic.Pointer[auth.Session] // only the reader replaces it

	in       input
	clientID string // of the last request; an equal one needs no new string
	readFn   func(fd uintptr) bool
	writeFn  func(fd uintptr) bool
	turn     share   // the memory of turnOf that a large request holds while it is handled
	turnOf   *budget // the server's work or slowWork
	readErr  error   // why readFn ended reading
	pausing  bool    // the next goroutine of the reader begins with a pause

	// The sweeper reads these. Times are Server.nanos, 0 for none.
	lastRead   atomic.Int64
	frameSince atomic.Int64 // when the unfinished frame in the buffer began to arrive
	frameMoved atomic.Int64 // when that frame began, or last grew by steadyBytes
	writeSince atomic.Int64 // since when a write has waited for the peer
	quiet      atomic.Bool  // the sweeper has woken the reader, since no bytes came
	holding    atomic.Bool  // the reader waits for room in the queue or the output
	holdsShare atomic.Bool  // the unfinished frame holds memory of the budget

	answersHeld atomic.Int64 // bytes of the budget held by answers that wait for the peer
	answerSince atomic.Int64 // when such answers began to be written

	mutedUntil atomic.Int64 // until when requests aren't handled

	// much is set when more than flushBytes of answers are ready.
	much atomic.Bool
	// deaf is set when all further input is to be thrown away.
	deaf atomic.Bool

	mu   sync.Mutex
	room sync.Cond // on mu; signals that the queue or output is shorter, a handler has ended, or the connection is dead
	// The queue of requests, in the order of arrival.
	head, tail  *Request
	current     *Request // the last request that the reader handles, until the next flush
	call        uint32   // counts the calls of handlers, of which each may handle several requests
	queued      int      // requests in the queue
	queuedBytes int64    // bytes of these requests and of their ready answers
	kept        int64    // of queuedBytes, those of frames and decoded bodies
	out         *batch   // answers to be sent next
	writing     bool     // a goroutine is sending answers
	soon        bool     // sendSoon is about to run
	served      bool     // an answer was added to out, not counting ApiVersions
	sent        bool     // such an answer has begun to be sent
	draining    bool     // the connection ends once all requests are answered
	last        bool     // nothing more is answered: the connection ends once out is sent
	dead        bool
	watchers    int // how many wait for handlers and answers of the connection
	cause       error
	waiter      *budgetWaiter // the reader's wait for memory, which killLocked ends
	onClose     map[uint64]func()
	onCloseNext uint64

	// Owned by the goroutine that has set writing.
	writeBatch *batch
	writeWaits bool
	writeErr   error
}

// Reasons for closing a connection.
var (
	errIdle         = errors.New("idle for longer than connections.max.idle.ms")
	errSlowFrame    = errors.New("timed out reading a request")
	errStalledFrame = errors.New("an incomplete request stalled while others were waiting for its memory")
	errSlowPeer     = errors.New("timed out writing a response: the client isn't reading")
	errShutdown     = errors.New("the server is shutting down")
	errDone         = errors.New("the connection is closed")
	errPeerGone     = errors.New("the peer has disconnected")
	errNoReason     = errors.New("closed by the request handler")
	errWithheld     = fmt.Errorf("a response was withheld: %w", ErrInjected)
	errSurplus      = errors.New("max.connections was lowered, and this connection has been idle the longest")
)

// ID is unique among the server's connections.
func (c *Conn) ID() uint64 { return c.id }

// Listener is the name of the listener that accepted the connection.
func (c *Conn) Listener() string { return c.listener }

// Session is who the client is.
func (c *Conn) Session() *auth.Session { return c.session.Load() }

// LocalAddr is the address at which the peer reached us.
func (c *Conn) LocalAddr() net.Addr { return c.nc.LocalAddr() }

// RemoteAddr is the peer's address.
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }

// OnClose calls f once when the connection has ended, or now if it has ended already. The returned function withdraws
// f.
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

// run reads until the connection ends. After a quiet time it goes on in a new goroutine, whose stack is small again.
func (c *Conn) run() {
	err := c.resume()
	switch {
	case err != nil:
	case c.raw != nil:
		c.readErr = nil
		if err = c.raw.Read(c.readFn); err == nil {
			err = c.readErr
		}
	default:
		err = c.readPlain()
	}
	if errors.Is(err, errMuted) {
		c.pausing = true
		c.shrink()
		go c.run()
		return
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		if err = c.nc.SetReadDeadline(time.Time{}); err == nil && !c.isDead() {
			c.shrink()
			go c.run()
			return
		}
	}
	c.kill(err)
	c.teardown()
}

// resume handles what was left unhandled, once its client may go on.
func (c *Conn) resume() error {
	if !c.pausing {
		return nil
	}
	c.pausing = false
	c.pause()
	if !c.received(0, false) {
		return c.readErr
	}
	return nil
}

// readPlain is the reader of connections that have no file descriptor of their own (TLS, in-memory pipes).
func (c *Conn) readPlain() error {
	for {
		space, err := c.space()
		if err != nil {
			return err
		}
		n, err := c.nc.Read(space)
		if n > 0 {
			if !c.received(n, n == len(space)) {
				return c.readErr
			}
		}
		if err != nil {
			return err
		}
	}
}

// received handles the frames that n more bytes completed, and sends the ready answers. full says that the read filled
// its space. It returns false if reading is to end; readErr has the reason.
func (c *Conn) received(n int, full bool) bool {
	in := &c.in
	in.w += n
	if begin := bufferClasses[in.class]; full && begin < busyBufferBytes && len(in.buf.b) >= begin {
		in.class = classFor(min(4*begin, busyBufferBytes))
	}
	now := c.srv.clock()
	c.lastRead.Store(c.srv.nanosOf(now))
	if c.quiet.Load() {
		c.quiet.Store(false)
	}
	handled, flushed := false, now
	pausing := false
	for !c.deaf.Load() {
		if pausing = in.r < in.w && c.muted(); pausing {
			break
		}
		frame, err := c.next()
		if err == nil && frame == nil {
			break
		}
		if handled { // another frame: ready answers don't wait for slow handlers
			if t := c.srv.clock(); t.Sub(flushed) > flushAfter {
				c.flush()
				flushed = t
			}
		}
		handled = true
		c.frameEnds()
		if err == nil {
			err = c.handle(frame, now)
		}
		if err != nil {
			c.refuse(err)
		}
	}
	if c.deaf.Load() {
		in.r, in.w, in.need = 0, 0, 0
	}
	switch partial := in.r < in.w; {
	case !partial:
		c.frameEnds()
	case handled || c.frameSince.Load() == 0:
		c.frameBegins(c.srv.nanos()) // not now, which was before the handlers
	default:
		if in.w-in.r-in.steady >= steadyBytes {
			in.steady = in.w - in.r
			c.frameMoved.Store(c.srv.nanosOf(now))
		}
		c.holdsShare.Store(in.share.n > 0)
	}
	c.flush()
	switch {
	case c.isDead():
		c.readErr = errDone
	case pausing:
		c.readErr = errMuted
	default:
		return true
	}
	return false
}

// frameBegins restarts the timeouts of the frame that is arriving.
func (c *Conn) frameBegins(now int64) {
	c.in.steady = c.in.w - c.in.r
	c.frameMoved.Store(now)
	c.frameSince.Store(now)
	c.holdsShare.Store(c.in.share.n > 0)
}

// frameEnds ends these timeouts: the frame is whole, however long its handler takes.
func (c *Conn) frameEnds() {
	if c.frameSince.Load() != 0 {
		c.frameSince.Store(0)
		c.holdsShare.Store(false)
	}
}

// refuse ends the connection because of a peer's error, after earlier requests are answered. Further input is read and
// thrown away: if bytes were left unread, closing would make the kernel drop answers that are still on their way.
func (c *Conn) refuse(err error) {
	r := &Request{Conn: c}
	c.enqueue(r)
	r.Close(err)
}

func (c *Conn) isDead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// kill ends the connection now, without waiting. The reader notices and tears it down.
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
	c.deaf.Store(true)
	if c.waiter != nil {
		c.waiter.giveUp()
	}
	c.room.Broadcast()
	// Wakes the reader, and a writer that waits for the peer. Only the reader may close: here, Close would wait for the
	// reader.
	_ = c.nc.SetDeadline(past)
}

var past = time.Unix(1, 0)

// drain stops reading, and ends the connection once all requests that were read are answered and the answers sent.
func (c *Conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.draining = true
	c.deaf.Store(true)
	c.room.Broadcast() // for Request.hold
	c.letGo()
	c.endIfDone()
}

// awaitHandled waits until no handler of the connection runs, except one that may block, or until stop returns true.
// Whoever makes stop return true signals c.room.
func (c *Conn) awaitHandled(stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.current != nil && !c.dead && !stop() {
		c.room.Wait()
	}
}

// endIfDone ends a connection that is to end after its answers, if all of them are sent. c.mu is held.
func (c *Conn) endIfDone() {
	held.Check(&c.mu)
	if (c.last || c.draining && c.head == nil) && c.current == nil && !c.writing && c.out == nil {
		c.killLocked(errShutdown)
	}
}

// abort closes a connection with a reset, as if nobody had accepted it. If a connection closes in an orderly way before
// its first answer (not counting ApiVersions), clients take it for a refusal, such as missing credentials or a listener
// that wants TLS, and some give up their requests. A server that shuts down must not look like that.
func abort(nc net.Conn) {
	tcp := nc
	if t, ok := nc.(interface{ NetConn() net.Conn }); ok {
		tcp = t.NetConn()
	}
	if t, ok := tcp.(interface{ SetLinger(seconds int) error }); ok {
		_ = t.SetLinger(0)
		_ = tcp.Close() // first, because TLS would tell the peer of an orderly end
	}
	_ = nc.Close()
}

// teardown closes the connection and releases all that it holds. Only the reader calls it, at its end.
func (c *Conn) teardown() {
	c.mu.Lock()
	head, out, callbacks, cause, sent := c.head, c.out, c.onClose, c.cause, c.sent
	c.head, c.tail, c.out, c.onClose = nil, nil, nil, nil
	var gone []func()
	for r := head; r != nil; r = r.state.next {
		if !r.state.answered && r.state.onGone != nil {
			gone = append(gone, r.state.onGone)
		}
		if tap := r.state.tap; tap != nil && !tap.seen {
			tap.seen = true
			gone = append(gone, func() { (&Answer{Outcome: Gone, Err: cause, r: r}).show(tap) })
		}
		r.state.onGone = nil
	}
	c.mu.Unlock()
	c.reportClose(cause)
	if !sent && errors.Is(cause, errShutdown) || errors.Is(cause, errCutOff) {
		abort(c.nc)
	} else {
		_ = c.nc.Close()
	}
	c.mu.Lock()
	c.holding.Store(true)
	for c.writing { // the deadline has woken the writer
		c.room.Wait()
	}
	c.mu.Unlock()
	for r := head; r != nil; {
		next := r.state.next
		r.drop()
		r = next
	}
	if out != nil {
		out.release(c)
	}
	c.dropBuffer()
	for _, f := range gone {
		c.guarded(f)
	}
	for _, f := range callbacks {
		c.guarded(f)
	}
	c.srv.remove(c)
}
