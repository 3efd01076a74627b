package peers

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

// errConnectionClosed wraps errNotSent: the connection closed before the request was sent. A retry on a new connection
// may succeed.
var errConnectionClosed = fmt.Errorf("%w: the connection is closed", errNotSent)

// caller sends Control requests to one node, over a connection that it opens on demand.
type caller struct {
	p  *Peers
	to int32

	mu       sync.Mutex
	conn     *conn
	attempt  *attempt // connection attempt in progress, or nil
	failed   error    // error of the last attempt
	failedAt time.Time
}

// attempt is a connection attempt. All calls that need the connection wait for it.
type attempt struct {
	done chan struct{}
	err  error
}

func (p *Peers) callerOf(to int32) (*caller, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	c := p.callers[to]
	if c == nil {
		if len(p.callers) >= maxNodes {
			return nil, errBusy
		}
		c = &caller{p: p, to: to}
		p.callers[to] = c
	}
	return c, nil
}

// evictCallers removes the callers that have no connection and whose node no longer has a known address.
func (p *Peers) evictCallers() {
	p.mu.Lock()
	callers := slices.Collect(maps.Values(p.callers))
	p.mu.Unlock()
	for _, c := range callers {
		c.mu.Lock()
		idle := c.attempt == nil && (c.conn == nil || c.conn.isDone())
		c.mu.Unlock()
		if idle && p.cfg.Address(c.to) == "" {
			p.mu.Lock()
			delete(p.callers, c.to)
			p.mu.Unlock()
		}
	}
}

func (c *caller) call(ctx context.Context, request []byte) ([]byte, error) {
	// Several attempts may be needed, because a new connection can close before the request is sent on it.
	const attempts = 3
	for n := 1; ; n++ {
		conn, err := c.connection(ctx)
		if err != nil {
			return nil, err
		}
		response, err := conn.request(ctx, request)
		if n == attempts || !errors.Is(err, errConnectionClosed) {
			return response, err
		}
	}
}

// connection returns the current connection, or waits for a new one.
func (c *caller) connection(ctx context.Context) (*conn, error) {
	c.mu.Lock()
	if c.conn != nil && !c.conn.isDone() {
		defer c.mu.Unlock()
		return c.conn, nil
	}
	if c.failed != nil && time.Since(c.failedAt) < minBackoff {
		defer c.mu.Unlock()
		return nil, c.failed
	}
	a := c.attempt
	if a == nil {
		a = &attempt{done: make(chan struct{})}
		if !c.p.background(func() { c.connect(a) }) {
			c.mu.Unlock()
			return nil, errClosed
		}
		c.attempt = a
	}
	c.mu.Unlock()
	select {
	case <-a.done:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", errNotSent, ctx.Err())
	}
	if a.err != nil {
		return nil, a.err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil {
		return nil, errConnectionClosed
	}
	return c.conn, nil
}

// connect runs a connection attempt and notifies its waiters.
func (c *caller) connect(a *attempt) {
	conn, err := c.dial()
	c.mu.Lock()
	c.attempt, c.failed, c.failedAt = nil, err, time.Now()
	if err == nil {
		c.conn = conn
	}
	c.mu.Unlock()
	a.err = err
	close(a.done)
}

func (c *caller) dial() (*conn, error) {
	address := c.p.cfg.Address(c.to)
	if address == "" {
		return nil, errUnknownAddress
	}
	established, err := c.p.connect(c.p.ctx, address, control, c.to)
	if err != nil {
		return nil, err
	}
	conn := c.p.newConn(established, control, true)
	conn.needsAddress, conn.calls = true, newPendingCalls()
	if err := c.p.register(conn, func() { c.p.readResponses(conn) }); err != nil {
		_ = conn.raw.Close()
		return nil, err
	}
	return conn, nil
}

// pendingCalls tracks the calls on a connection that are awaiting a response.
type pendingCalls struct {
	mu      sync.Mutex
	last    uint64
	waiting map[uint64]chan callResult
	closed  bool
}

type callResult struct {
	response []byte
	err      error
}

func newPendingCalls() *pendingCalls { return &pendingCalls{waiting: map[uint64]chan callResult{}} }

func (w *pendingCalls) add() (uint64, chan callResult, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.closed:
		return 0, nil, errConnectionClosed
	case len(w.waiting) >= maxCalls:
		return 0, nil, errBusy
	}
	w.last++
	result := make(chan callResult, 1)
	w.waiting[w.last] = result
	return w.last, result, nil
}

func (w *pendingCalls) remove(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.waiting, id)
}

// complete passes a response to its call, unless the caller has stopped waiting.
func (w *pendingCalls) complete(id uint64, b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if result := w.waiting[id]; result != nil {
		delete(w.waiting, id)
		result <- callResult{response: b}
	}
}

func (w *pendingCalls) fail() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for id, result := range w.waiting {
		delete(w.waiting, id)
		result <- callResult{err: errInterrupted}
	}
}

// request sends a request and waits for its response.
func (c *conn) request(ctx context.Context, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, maxCallTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	id, result, err := c.calls.add()
	if err != nil {
		return nil, err
	}
	millis := max(time.Until(deadline).Milliseconds(), 1)
	if !c.put(requestFrame(id, uint32(millis), request)) {
		c.calls.remove(id)
		if c.isDone() {
			return nil, errConnectionClosed
		}
		return nil, errBusy
	}
	select {
	case r := <-result:
		return r.response, r.err
	case <-ctx.Done():
		c.calls.remove(id)
		return nil, fmt.Errorf("%w: %w", errInterrupted, ctx.Err())
	}
}

// readResponses passes the responses that arrive on a dialed connection to its calls.
func (p *Peers) readResponses(c *conn) {
	c.readFrames(maxControlMessage, func(b []byte) error {
		if len(b) < responseHead {
			return errMalformedFrame
		}
		c.calls.complete(binary.BigEndian.Uint64(b), b[responseHead:])
		return nil
	})
}

// inboundCalls counts the inbound requests of a connection that are being handled.
type inboundCalls struct {
	mu          sync.Mutex
	hasCapacity sync.Cond // uses mu; signals that a request has completed
	calls       int
	bytes       int
}

// fits reports whether another request may be handled now. If there is no other, it may have any size. mu is held.
func (s *inboundCalls) fits(size int) bool {
	if s.calls == 0 {
		return true
	}
	return s.calls < maxServedCalls && s.bytes+size <= maxServedBytes
}

// readRequests passes a connection's requests to the handler, which handles them concurrently.
func (p *Peers) readRequests(c *conn) {
	s := &inboundCalls{}
	s.hasCapacity.L = &s.mu
	c.readFrames(maxControlMessage, func(b []byte) error {
		if len(b) < requestHead {
			return errMalformedFrame
		}
		s.mu.Lock()
		for !s.fits(len(b)) {
			s.hasCapacity.Wait()
		}
		s.calls++
		s.bytes += len(b)
		s.mu.Unlock()
		go func() {
			p.serveCall(c, b)
			s.mu.Lock()
			s.calls--
			s.bytes -= len(b)
			s.hasCapacity.Signal()
			s.mu.Unlock()
		}()
		return nil
	})
}

// serveCall handles one request. If the handler panics, the connection is closed, but the process keeps running.
func (p *Peers) serveCall(c *conn, b []byte) {
	defer func() {
		if r := recover(); r != nil {
			p.log.Error("panic while handling a request from another broker", "node", c.node, "panic", r,
				"stack", string(debug.Stack()))
			c.close(fmt.Errorf("panic: %v", r), true)
		}
	}()
	id, millis := binary.BigEndian.Uint64(b), binary.BigEndian.Uint32(b[8:])
	ctx, cancel := context.WithTimeout(c.serving, min(time.Duration(millis)*time.Millisecond, maxCallTimeout))
	defer cancel()
	response := (*p.handler.Load()).Call(ctx, c.node, b[requestHead:])
	if len(response) > maxControlMessage-responseHead {
		p.log.Error("response to another broker is too large; closing the connection",
			"node", c.node, "bytes", len(response))
		c.close(errTooLarge, true)
		return
	}
	c.putWait(responseFrame(id, response))
}
