package wire

import (
	"context"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Interceptor is called in place of the handler, on the connection's reader, with each decoded request. It can
//
//   - change the request, then call handle;
//   - look at the answer and change it (Request.OnAnswer, before it calls handle);
//   - answer the request itself, or end the connection, without calling handle;
//   - hold the request back (Request.hold).
//
// SASL tokens that have no request around them aren't intercepted.
//
// An interceptor must not keep anything of Request.Body after it returns: APIs with ReusesBody get the same struct for
// a later request, those with ReusesFrame the same memory behind its byte slices, those with UnsafeStrings also behind
// its strings. What is needed later, also in OnAnswer, has to be copied before handle is called: handlers change Body,
// and set it to nil. Request.ClientID and the numbers in Request may be kept. Body is nil if UnsupportedVersion is set.
type Interceptor func(r *Request, handle func(*Request))

// Place is where an interceptor stands.
type Place int

const (
	// ClientSide is where requests are as the client has sent them, and answers as the client gets them.
	ClientSide Place = iota
	// HandlerSide is between ClientSide and the handler.
	HandlerSide
	places
)

// placedInterceptor is an interceptor with the APIs that it wants.
type placedInterceptor struct {
	call  Interceptor          // nil: none
	wants func(key int16) bool // nil: all
}

// SetInterceptor replaces the interceptor at a place; nil removes it. Requests that arrive from now on go through i.
// While there is no interceptor, a request costs one atomic load more.
func (s *Server) SetInterceptor(at Place, i Interceptor) { s.Intercept(at, i, nil) }

// Intercept is SetInterceptor for an interceptor that sees only the requests of APIs for which wants returns true. What
// it doesn't want costs next to nothing. wants may change its mind at any time.
func (s *Server) Intercept(at Place, i Interceptor, wants func(key int16) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var placed [places]placedInterceptor
	if old := s.interceptors.Load(); old != nil {
		placed = *old
	}
	placed[at] = placedInterceptor{i, wants}
	if placed[ClientSide].call == nil && placed[HandlerSide].call == nil {
		s.interceptors.Store(nil)
		return
	}
	s.interceptors.Store(&placed)
}

// interceptor returns what is to be called in place of the handler with requests of an API, or nil.
func (c *Conn) interceptor(key int16) Interceptor {
	placed := c.srv.interceptors.Load()
	if placed == nil {
		return nil
	}
	outer, inner := placed[ClientSide].of(key), placed[HandlerSide].of(key)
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

func (p *placedInterceptor) of(key int16) Interceptor {
	if p.call == nil || p.wants != nil && !p.wants(key) {
		return nil
	}
	return p.call
}

// interception is what interceptors want of a request's answer. Conn.mu guards all but hooks.
type interception struct {
	hooks []func(*Answer)
	seen  bool // hooks were called, or are about to be
	held  bool // the answer is ready, and isn't sent yet
	timer *time.Timer
	// withdraw, unless nil, ends the wait for Answer.LetGoWith's context.
	withdraw func() bool
	free     bool // the answer isn't to be held back, whatever interceptors say
}

// OnAnswer calls f once, when the request is answered and before the answer is encoded, from whichever goroutine
// answers. It is called as well if the connection ends first (Gone). The function that was given last is called first.
// f must not wait. Only interceptors may call OnAnswer, before they call handle.
func (r *Request) OnAnswer(f func(*Answer)) {
	if r.state.tap == nil {
		r.Conn.mu.Lock() // the request is queued already
		r.state.tap = new(interception)
		r.Conn.mu.Unlock()
	}
	r.state.tap.hooks = append(r.state.tap.hooks, f)
}

// hold keeps the request from its handler until ctx ends. Meanwhile, nothing else is read from the connection. It
// returns false if the connection ends first: then the request is over. It is called before anything else is
// done with the request.
func (r *Request) hold(ctx context.Context) bool {
	c := r.Conn
	c.flush()
	stop := context.AfterFunc(ctx, func() {
		c.mu.Lock()
		c.room.Broadcast()
		c.mu.Unlock()
	})
	defer stop()
	c.mu.Lock()
	c.holding.Store(true)
	for !c.dead && !c.draining && ctx.Err() == nil {
		c.room.Wait()
	}
	c.holding.Store(false)
	c.lastRead.Store(c.srv.nanos())
	ends := c.dead || c.draining
	if !ends {
		c.current = r // flush has cleared it, and Drain waits for handlers
	}
	c.mu.Unlock()
	if ends {
		r.Close(errShutdown)
	}
	return !ends
}

// intercepted shows an answer to the interceptors, and gives the client what they make of it.
func (r *Request) intercepted(a *Answer) {
	c, tap := r.Conn, r.state.tap
	c.mu.Lock()
	if tap.seen || r.state.answered {
		c.mu.Unlock()
		a.drop()
		return
	}
	tap.seen = true
	r.state.onGone = nil
	c.mu.Unlock()
	if !c.guarded(func() { a.show(tap) }) {
		a.Close(errPanic)
	}
	c.mu.Lock()
	tap.held = (a.withheld || a.delay > 0) && !tap.free && !c.draining && !c.dead
	c.mu.Unlock()
	switch {
	case a.withheld:
		a.drop()
		r.end(errWithheld, false)
	case a.Outcome == Closed:
		r.end(a.Err, true)
	case a.Outcome == Silent:
		r.noReply()
	default:
		r.answer(a.resp, a.body)
	}
	c.mu.Lock()
	if tap.held && !c.dead {
		if !a.withheld {
			tap.timer = time.AfterFunc(a.delay, r.letGo)
		}
		if a.until != nil {
			tap.withdraw = context.AfterFunc(a.until, r.letGo)
		}
	}
	c.mu.Unlock()
}

// stopWaiting forgets what would let the answer go. Conn.mu is held.
func (tap *interception) stopWaiting() {
	if tap.timer != nil {
		tap.timer.Stop()
	}
	if tap.withdraw != nil {
		tap.withdraw()
	}
}

// show calls the functions given to OnAnswer, and forgets them with all that they hold: the answer may have to wait for
// earlier ones.
func (a *Answer) show(tap *interception) {
	hooks := tap.hooks
	tap.hooks = nil
	for _, f := range slices.Backward(hooks) {
		f(a)
	}
}

// letGo sends an answer that was held back. It may be called more than once.
func (r *Request) letGo() {
	c := r.Conn
	c.mu.Lock()
	r.state.tap.held = false
	r.state.tap.stopWaiting()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.answered(r)
}

// LetGo sends the answers that interceptors have delayed, and ends the connections with an answer that is withheld. Nor
// are answers held back that requests of before still get.
func (s *Server) LetGo() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.mu.Lock()
		c.letGo()
		c.mu.Unlock()
	}
}

// letGo lets the answers to all requests go, now or once they are given. c.mu is held.
func (c *Conn) letGo() {
	held.Check(&c.mu)
	for r := c.head; r != nil; r = r.state.next {
		if r.state.tap == nil {
			continue
		}
		r.state.tap.free = true
		if r.isHeld() {
			go r.letGo()
		}
	}
}

// isHeld reports whether the answer is held back. Conn.mu is held.
func (r *Request) isHeld() bool {
	return r.state.tap != nil && r.state.tap.held || r.Conn.srv.suspended.Load()
}

// drop releases an answer that isn't sent.
func (a *Answer) drop() {
	if a.body.Release != nil {
		a.body.Release()
	}
	a.resp, a.body = nil, Body{}
}

// recordsFollow reports whether n bytes of records follow the chunk of a body.
func recordsFollow(c vfs.Chunk) (n int64, follow bool) { return c.N, c.Bytes != nil && c.N > 0 }
