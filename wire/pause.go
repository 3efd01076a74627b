package wire

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// Pause allows a server's handler to be replaced while its connections stay open. It blocks new requests, and reports
// when all earlier ones have completed. Use it in this order:
//
//	p := server.Pause()
//	// from here on, the handler must call p.Hold first for each request
//	p.AwaitHandlers(ctx)  // all earlier handlers have now returned, except those that may block
//	p.AwaitResponses(ctx) // the caller must ensure that the parked requests complete
//	p.End()               // Hold returns
type Pause struct {
	server *Server
	ended  context.Context
	end    context.CancelFunc

	mu   sync.Mutex
	held map[*Request]struct{}
}

var errPendingAtReset = errors.New("the broker was reset while a request on this connection was still pending")

// Pause starts a pause. It has no effect until the handler calls Hold.
func (s *Server) Pause() *Pause {
	p := &Pause{server: s, held: map[*Request]struct{}{}}
	p.ended, p.end = context.WithCancel(context.Background())
	return p
}

// Hold waits for the end of the pause. It returns false, and completes the request, if the connection closes first.
func (p *Pause) Hold(r *Request) bool {
	p.mu.Lock()
	p.held[r] = struct{}{}
	p.mu.Unlock()
	return r.hold(p.ended)
}

// End resumes the held requests.
func (p *Pause) End() { p.end() }

// AwaitHandlers waits until no handler is running, or until ctx is done. It doesn't wait for handlers that may block
// (API.MayBlock).
func (p *Pause) AwaitHandlers(ctx context.Context) {
	p.await(ctx, func(c *Conn) bool { return c.current == nil })
}

// AwaitResponses waits until the responses to all requests from before the pause have been written to their sockets. If
// ctx is done first, it closes the connections that still have such requests, so that no request from before the pause
// gets a response after it.
func (p *Pause) AwaitResponses(ctx context.Context) {
	completed := func(c *Conn) bool {
		if c.writing || c.out != nil {
			return false
		}
		if c.head == nil {
			return true
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		_, held := p.held[c.head] // a held request is the only one in its queue
		return held
	}
	for _, c := range p.await(ctx, completed) {
		c.kill(errPendingAtReset)
	}
}

// await waits until done returns true for each connection. If ctx is done first, it returns the connections for which
// done is still false. Conn.mu is held while done runs.
func (p *Pause) await(ctx context.Context, done func(*Conn) bool) (late []*Conn) {
	s := p.server
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		for _, c := range conns {
			c.mu.Lock()
			c.changed.Broadcast()
			c.mu.Unlock()
		}
	})
	defer stop()
	for _, c := range conns {
		c.mu.Lock()
		c.watchers++
		for !c.dead && !done(c) && ctx.Err() == nil {
			c.changed.Wait()
		}
		c.watchers--
		if !c.dead && !done(c) {
			late = append(late, c)
		}
		c.mu.Unlock()
	}
	return late
}
