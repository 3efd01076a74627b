package wire

import (
	"context"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Interceptor is called in place of the handler, on the connection's reader goroutine, with each decoded request. It
// can
//
//   - change the request, then call handle;
//   - inspect and change the response (by calling Request.OnCompletion before handle);
//   - respond itself, or close the connection, without calling handle;
//   - delay the request (Request.hold).
//
// Raw SASL tokens (after SaslHandshake v0) aren't intercepted.
//
// An interceptor must not retain any part of Request.Body. Depending on the API, the struct (ReusesBody), its byte
// slices (ReusesFrame) and its strings (UnsafeStrings) are reused for later requests. Anything that is needed later,
// including in OnCompletion, must be copied before handle is called, because handlers modify Body and set it to nil.
// Request.ClientID and the numeric fields of Request may be retained. Body is nil if UnsupportedVersion is set.
type Interceptor func(r *Request, handle func(*Request))

// InterceptorPosition selects one of the server's two interceptors. A request passes through the ClientSide
// interceptor, then the HandlerSide interceptor, and then reaches the handler.
type InterceptorPosition int

const (
	// ClientSide sees requests as the client sent them, and responses as the client receives them.
	ClientSide InterceptorPosition = iota
	// HandlerSide sees requests after the ClientSide interceptor, and responses before it.
	HandlerSide
	numPositions
)

// filteredInterceptor is an interceptor with its API filter.
type filteredInterceptor struct {
	call    Interceptor          // nil if no interceptor is set
	matches func(key int16) bool // nil matches all APIs
}

// SetInterceptor replaces the interceptor at a position; nil removes it. The change applies to requests that arrive
// afterwards. Without interceptors, the cost is one atomic load per request.
func (s *Server) SetInterceptor(at InterceptorPosition, i Interceptor) { s.Intercept(at, i, nil) }

// Intercept is like SetInterceptor, but takes a filter function, matches, that selects the API keys to intercept. The
// overhead for other requests is negligible. The filter is called for every request, so its result may change over
// time.
func (s *Server) Intercept(at InterceptorPosition, i Interceptor, matches func(key int16) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var installed [numPositions]filteredInterceptor
	if old := s.interceptors.Load(); old != nil {
		installed = *old
	}
	installed[at] = filteredInterceptor{i, matches}
	if installed[ClientSide].call == nil && installed[HandlerSide].call == nil {
		s.interceptors.Store(nil)
		return
	}
	s.interceptors.Store(&installed)
}

// interceptor returns the function to call in place of the handler for an API, or nil.
func (c *Conn) interceptor(key int16) Interceptor {
	installed := c.srv.interceptors.Load()
	if installed == nil {
		return nil
	}
	outer, inner := installed[ClientSide].forKey(key), installed[HandlerSide].forKey(key)
	switch {
	case outer == nil:
		return inner
	case inner == nil:
		return outer
	}
	return func(r *Request, handle func(*Request)) {
		outer(r, func(r *Request) { inner(r, handle) })
	}
}

// forKey returns the interceptor if there is one and it applies to the API, and otherwise nil.
func (p *filteredInterceptor) forKey(key int16) Interceptor {
	if p.call == nil {
		return nil
	}
	if p.matches != nil && !p.matches(key) {
		return nil
	}
	return p.call
}

// interception is the interceptors' state for a response. Conn.mu guards everything except hooks and note.
type interception struct {
	hooks []func(*Completion)
	note  any // see Request.SetNote
	// delivery is nil unless the observer tracks it.
	delivery *Delivery
	timer    *time.Timer
	// unregister, if set, removes the callback from the context that was passed to ReleaseWhenDone.
	unregister  func() bool
	hooksCalled bool // the hooks have been called, or are about to be
	held        bool // the response is ready but held back
	released    bool // the response must not be held back, even if interceptors request it
}

// OnCompletion calls f once, on the responding goroutine, before the response is encoded. f is also called if the
// connection closes first (Disconnected). If several functions are registered, they are called in reverse order. f must
// not block. Only the observer and interceptors may call OnCompletion, the latter before they call handle.
func (r *Request) OnCompletion(f func(*Completion)) {
	if r.state.interception == nil {
		r.Conn.mu.Lock() // lock, because other goroutines can already see the request in the queue
		r.state.interception = new(interception)
		r.Conn.mu.Unlock()
	}
	r.state.interception.hooks = append(r.state.interception.hooks, f)
}

// hold blocks the request, and the connection's reader, until ctx is done. If the connection closes first, hold
// completes the request and returns false. hold must be called before the request is handled.
func (r *Request) hold(ctx context.Context) bool {
	c := r.Conn
	c.flush()
	stop := context.AfterFunc(ctx, func() {
		c.mu.Lock()
		c.changed.Broadcast()
		c.mu.Unlock()
	})
	defer stop()
	c.mu.Lock()
	c.readerBlocked.Store(true)
	for !c.dead && !c.draining && ctx.Err() == nil {
		c.changed.Wait()
	}
	c.readerBlocked.Store(false)
	c.lastRead.Store(c.srv.nanos())
	ends := c.dead || c.draining
	if !ends {
		c.current = r // flush has cleared c.current; restore it, so that Drain waits for this handler
	}
	c.mu.Unlock()
	if ends {
		r.Close(errShutdown)
	}
	return !ends
}

// intercept passes a response through the interceptors and sends the result.
func (r *Request) intercept(a *Completion) {
	c, ic := r.Conn, r.state.interception
	c.mu.Lock()
	if ic.hooksCalled || r.state.completed {
		c.mu.Unlock()
		a.drop()
		return
	}
	ic.hooksCalled = true
	r.state.onDisconnect = nil
	c.mu.Unlock()

	if !c.callRecovering(func() { a.runHooks(ic) }) {
		a.Close(errPanic)
	}

	// Mark the response as held before the request is completed, which would otherwise send it.
	c.mu.Lock()
	wantsHold := a.withheld || a.delay > 0
	mayHold := !ic.released && !c.draining && !c.dead
	ic.held = wantsHold && mayHold
	c.mu.Unlock()

	switch {
	case a.withheld:
		a.drop()
		r.closeConn(errWithheld, false)
	case a.Outcome == Closed:
		r.closeConn(a.Err, true)
	case a.Outcome == NoReplyExpected:
		r.noReply()
	default:
		r.respond(a.resp, a.body, a.Injected)
	}

	c.mu.Lock()
	if ic.held && !c.dead {
		if !a.withheld {
			ic.timer = time.AfterFunc(a.delay, r.releaseHeld)
		}
		if a.until != nil {
			ic.unregister = context.AfterFunc(a.until, r.releaseHeld)
		}
	}
	c.mu.Unlock()
}

// stopWaiting cancels the two triggers that would release a held response: the delay timer and the context callback.
// Conn.mu must be held.
func (ic *interception) stopWaiting() {
	if ic.timer != nil {
		ic.timer.Stop()
	}
	if ic.unregister != nil {
		ic.unregister()
	}
}

// runHooks calls the functions registered with OnCompletion. It then drops its references to them, because the response
// may stay queued behind earlier ones for a long time.
func (a *Completion) runHooks(ic *interception) {
	hooks := ic.hooks
	ic.hooks = nil
	for _, f := range slices.Backward(hooks) {
		f(a)
	}
}

// releaseHeld sends a response that was held back. It may be called more than once.
func (r *Request) releaseHeld() {
	c := r.Conn
	c.mu.Lock()
	r.state.interception.held = false
	r.state.interception.stopWaiting()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.advanceQueue(r)
}

// ReleaseHeld sends the responses that interceptors have delayed, and closes the connections with a withheld response.
// Responses to requests that are still pending won't be held back either.
func (s *Server) ReleaseHeld() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.mu.Lock()
		c.releaseHeld()
		c.mu.Unlock()
	}
}

// releaseHeld releases the responses to all queued requests, now or when they are ready. c.mu must be held.
func (c *Conn) releaseHeld() {
	held.Check(&c.mu)
	for r := c.head; r != nil; r = r.state.next {
		if r.state.interception == nil {
			continue
		}
		r.state.interception.released = true
		if r.isHeld() {
			go r.releaseHeld()
		}
	}
}

// isHeld reports whether the response is held back, by an interceptor or because the server is suspended. Conn.mu must
// be held.
func (r *Request) isHeld() bool {
	if ic := r.state.interception; ic != nil && ic.held {
		return true
	}
	return r.Conn.srv.suspended.Load()
}

// drop frees the resources of a response that won't be sent.
func (a *Completion) drop() {
	if a.body.Release != nil {
		a.body.Release()
	}
	a.resp, a.body = nil, Body{}
}

// recordsFollow reports whether the body chunk c is followed by records, and returns their size.
func recordsFollow(c vfs.Chunk) (n int64, follow bool) { return c.N, c.Bytes != nil && c.N > 0 }
