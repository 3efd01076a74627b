package wire

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/kbroker/kbroker/wire/guard"
)

// handleFrame handles a frame. If it returns an error, the client has violated the protocol, and the caller closes the
// connection.
func (c *Conn) handleFrame(frame []byte, now time.Time) error {
	if c.in.sasl != nil {
		return c.in.sasl.handle(frame, now)
	}
	return c.handleRequest(frame, now, c.srv.handler)
}

// handleRequest checks and decodes a request, queues it, and calls its handler.
func (c *Conn) handleRequest(frame []byte, now time.Time, handler func(*Request)) error {
	r, a, body, err := c.parseRequest(frame, now)
	if err != nil {
		return err
	}

	// Check the body before kmsg sees it, because kmsg trusts the counts in it.
	var size guard.Size
	switch {
	case a.supports(r.Version):
		body, size, err = guard.Check(r.Key, r.Version, body)
		if err != nil {
			return fmt.Errorf("%s version %d: %w", a.Name, r.Version, err)
		}
		if !a.ReusesBody {
			body, err = c.retainRequest(r, a, frame, body, size)
			if err != nil {
				return err
			}
		}
	case r.Key == apiVersionsKey: // gets a version 0 response (rule CONN-06 in kafka-rules.md)
		r.UnsupportedVersion = true
		r.state.flexible = false
	default:
		return c.srv.unsupportedError(r.Key, r.Version)
	}

	// Requests from other brokers never wait for working memory, so that client load can't delay them.
	if a.workBytes(size) > freeWorkBytes && !c.internal {
		if err := c.reserveWorkMemory(r, a, size); err != nil {
			c.releaseUnhandled(r)
			return err
		}
	}

	if !r.UnsupportedVersion {
		if err := r.decode(a, body); err != nil {
			c.releaseUnhandled(r)
			return err
		}
	}
	if a.MayList && !c.internal {
		if err := c.reserveListingMemory(r, a, size); err != nil {
			c.releaseUnhandled(r)
			return err
		}
	}
	needsWorkMemory := c.workReservation.n > 0
	if !c.enqueue(r) {
		c.releaseUnhandled(r)
		return nil
	}

	// Ready responses must not wait for a handler that blocks. awaitWorkMemory has already sent them, and another flush
	// would release the working memory.
	if a.MayBlock && !needsWorkMemory {
		c.flush()
	}

	decoded := r.Body // the handler may set r.Body to nil
	if !c.callHandler(r, handler) {
		return nil
	}
	if a.ReusesBody && !needsWorkMemory {
		r.Body = nil
		a.bodies.Put(decoded)
		r.reusePipelined(a)
	}

	if c.outputLarge.Load() {
		c.outputLarge.Store(false)
		c.flush()
	}
	return nil
}

// callHandler passes a queued request to the observer, and through the interceptors to the handler. If one of them
// panics, it closes the connection and returns false.
func (c *Conn) callHandler(r *Request, handler func(*Request)) bool {
	returned := c.callRecovering(func() {
		c.srv.notifyObserver(r)
		if intercept := c.interceptor(r.Key); intercept != nil {
			intercept(r, handler)
		} else {
			handler(r)
		}
	})
	c.releaseWorkMemory()

	if !returned {
		// The handler may have taken further requests (NextPipelined). Close does nothing for those that it has completed.
		for taken := r; taken != nil; taken = taken.pipelined {
			taken.Close(errPanic)
		}
	}
	return returned
}

// releaseUnhandled releases the memory that was reserved for a request that won't be queued.
func (c *Conn) releaseUnhandled(r *Request) {
	c.releaseWorkMemory()
	c.srv.budget.release(&r.state.reservation)
}

// retainRequest reserves memory for the parts of a request that the handler may retain: the decoded body, and the frame
// if the body references it. It returns the body to decode.
func (c *Conn) retainRequest(r *Request, a *servedAPI, frame, body []byte, size guard.Size) ([]byte, error) {
	if a.retainsFrame && len(body) > 0 {
		kept, reserved, err := c.retainFrame(frame)
		if err != nil {
			return nil, err
		}
		r.state.reservation = reserved
		r.state.retainedBytes = int64(len(kept))

		// The body is the end of the frame, unless guard.Check has copied it. Make it the end of the retained frame.
		bodyInFrame := &body[len(body)-1] == &frame[len(frame)-1]
		if bodyInFrame {
			body = kept[len(frame)-len(body):]
		}
	}

	if err := c.reserveRetained(&r.state.reservation, int64(size.Bytes)); err != nil {
		c.srv.budget.release(&r.state.reservation)
		return nil, err
	}
	r.state.retainedBytes += int64(size.Bytes)
	return body, nil
}

// reserveRetained waits until n more bytes may be retained for a request. They count towards the budget, and are added
// to s, only if the connection then retains more than freeRetainedBytes.
func (c *Conn) reserveRetained(s *reservation, n int64) error {
	c.mu.Lock()
	retained := c.retainedBytes
	c.mu.Unlock()

	if retained+n <= freeRetainedBytes {
		return nil
	}
	return c.awaitMemory(c.srv.budget, s, n)
}

// reserveWorkMemory waits for the memory that is needed to handle a large request, or rejects a request that needs too
// much. The reader must not block on the peer until it has called releaseWorkMemory.
func (c *Conn) reserveWorkMemory(r *Request, a *servedAPI, size guard.Size) error {
	bytes := a.workBytes(size)
	isLarge := bytes > max(maxRequestWork, workFactor*int64(r.Bytes))
	if isLarge && (c.srv.elements == nil || size.Elements > c.srv.elements()) {
		return fmt.Errorf("%s version %d: %w (%d elements)", a.Name, r.Version, errResponseTooLarge, size.Elements)
	}

	if a.MayBlock {
		return c.awaitWorkMemory(&c.srv.blockingWork, bytes)
	}
	return c.awaitWorkMemory(&c.srv.work, bytes)
}

// reserveListingMemory waits for the memory of a decoded request whose response lists much more than the request names.
func (c *Conn) reserveListingMemory(r *Request, a *servedAPI, size guard.Size) error {
	if c.srv.listing == nil {
		return nil
	}
	listing := c.srv.listing(r.Body)
	if listing.Deferred {
		size.Elements -= listing.DeferredElements
		c.reduceWorkMemory(a.workBytes(size))
		return nil
	}

	size.Elements += listing.Elements
	bytes := a.workBytes(size)
	if listing.Elements == 0 || bytes <= freeWorkBytes {
		return nil
	}

	if listing.MayBlock {
		return c.awaitWorkMemory(&c.srv.blockingWork, bytes)
	}
	return c.awaitWorkMemory(&c.srv.listingWork, bytes)
}

// WithListingMemory calls respond, which must not block. If the request's Listing is Deferred, it first waits for the
// memory of the response. Like Reply, it may be called from any goroutine.
func (r *Request) WithListingMemory(respond func()) {
	srv := r.Conn.srv
	if srv.listing == nil || r.Internal() {
		respond()
		return
	}

	listing := srv.listing(r.Body)
	bytes := srv.api(r.Key).workBytes(guard.Size{Elements: listing.Elements + listing.DeferredElements})
	if listing.Deferred && bytes > freeWorkBytes {
		// No holder of this budget blocks, so the wait is short and can't be part of a cycle.
		var granted reservation
		if w := srv.listingWork.reserveOrWait(&granted, bytes, srv.nanos()); w != nil {
			<-w.ready
		}
		defer srv.listingWork.release(&granted)
	}
	respond()
}

// awaitWorkMemory releases the connection's working memory, and waits for that many bytes of a budget. Because no
// connection holds working memory while it waits for more, connections can't wait for each other in a cycle.
func (c *Conn) awaitWorkMemory(from *budget, bytes int64) error {
	// Both of these can block on the peer, so they come before the reservation.
	c.flush()
	c.mu.Lock()
	c.awaitCapacity()
	c.mu.Unlock()

	// The wait flushes again, which would release c.workReservation if it had been granted by then.
	var granted reservation
	err := c.awaitMemory(from, &granted, bytes)
	c.workBudget, c.workReservation = from, granted
	return err
}

// reduceWorkMemory releases the connection's working memory, except for what a request of that many bytes reserves.
func (c *Conn) reduceWorkMemory(bytes int64) {
	switch {
	case bytes <= freeWorkBytes:
		c.releaseWorkMemory()
	case bytes < c.workReservation.n:
		c.workBudget.releasePart(&c.workReservation, c.workReservation.n-bytes)
	}
}

func (c *Conn) releaseWorkMemory() {
	if c.workReservation.n > 0 {
		c.workBudget.release(&c.workReservation)
	}
}

// callRecovering calls f. If f panics, it logs the panic and returns false.
func (c *Conn) callRecovering(f func()) (ok bool) {
	defer func() {
		if p := recover(); p != nil {
			c.srv.log.Error("request handler panicked, closing the connection", "panic", fmt.Sprint(p), "remote",
				c.nc.RemoteAddr(), "stack", string(debug.Stack()))
			ok = false
		}
	}()
	f()
	return true
}
