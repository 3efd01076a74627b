package wire

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// Pause is a time in which a server's handler is replaced, while its connections stay open. It keeps new requests back,
// and tells when all earlier ones are answered. In this order:
//
//	p := server.Pause()
//	// from here on, the handler calls p.Hold with each request before anything else
//	p.AwaitHandlers(ctx)  // what was being handled has been appended or is parked
//	p.AwaitAnswers(ctx)   // whatever the earlier requests waited for has to end first
//	p.End()               // Hold returns
type Pause struct {
	server *Server
	over   context.Context
	end    context.CancelFunc

	mu   sync.Mutex
	held map[*Request]struct{}
}

var errReplaced = errors.New("a request was still pending when the broker was reset")

// Pause begins a pause. Nothing changes until the handler calls Hold.
func (s *Server) Pause() *Pause {
	p := &Pause{server: s, held: map[*Request]struct{}{}}
	p.over, p.end = context.WithCancel(context.Background())
	return p
}

// Hold waits for the end of the pause. It returns false if the connection ends first: then the request is over.
func (p *Pause) Hold(r *Request) bool {
	p.mu.Lock()
	p.held[r] = struct{}{}
	p.mu.Unlock()
	return r.hold(p.over)
}

// End lets the held requests go on.
func (p *Pause) End() { p.end() }

// AwaitHandlers waits until no handler runs, except for those that wait for something, or until ctx ends.
func (p *Pause) AwaitHandlers(ctx context.Context) {
	p.await(ctx, func(c *Conn) bool { return c.current == nil })
}

// AwaitAnswers waits until all requests but the held ones are answered, and the kernel has the answers. If ctx ends
// first, it closes the connections on which that isn't so. No request of before is answered later.
func (p *Pause) AwaitAnswers(ctx context.Context) {
	answered := func(c *Conn) bool {
		if c.writing || c.out != nil {
			return false
		}
		if c.head == nil {
			return true
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		_, held := p.held[c.head] // then it is the only one
		return held
	}
	for _, c := range p.await(ctx, answered) {
		c.kill(errReplaced)
	}
}

// await waits until done is true for each connection, and returns those for which it isn't when ctx ends. Conn.mu is
// held while done runs.
func (p *Pause) await(ctx context.Context, done func(*Conn) bool) (late []*Conn) {
	s := p.server
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		for _, c := range conns {
			c.mu.Lock()
			c.room.Broadcast()
			c.mu.Unlock()
		}
	})
	defer stop()
	for _, c := range conns {
		c.mu.Lock()
		c.watchers++
		for !c.dead && !done(c) && ctx.Err() == nil {
			c.room.Wait()
		}
		c.watchers--
		if !c.dead && !done(c) {
			late = append(late, c)
		}
		c.mu.Unlock()
	}
	return late
}
