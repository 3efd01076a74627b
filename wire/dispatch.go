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

// handleRequest decodes a request and calls its handler.
func (c *Conn) handleRequest(frame []byte, now time.Time, handler func(*Request)) error {
	s := c.srv
	r, a, body, err := c.parseRequest(frame, now)
	if err != nil {
		return err
	}
	var checked []byte
	var size guard.Size
	switch {
	case r.Version >= a.MinVersion && r.Version <= a.MaxVersion:
		if checked, size, err = guard.Check(r.Key, r.Version, body); err != nil {
			return fmt.Errorf("%s version %d: %w", a.Name, r.Version, err)
		}
		if !a.ReusesBody {
			if checked, err = c.retainRequest(r, a, frame, checked, size); err != nil {
				return err
			}
		}
	case r.Key == apiVersionsKey:
		r.UnsupportedVersion, r.state.flexible = true, false
	default:
		return s.unsupportedError(r.Key, r.Version)
	}
	work := int64(size.Bytes) + int64(size.Elements)*int64(a.BytesPerElement)
	// Requests from other brokers never wait for working memory, so that client load can't delay them.
	light := work <= freeWorkBytes || c.internal
	if !light {
		if work > max(maxRequestWork, workFactor*int64(len(frame))) {
			s.budget.release(&r.state.reservation)
			return fmt.Errorf("%s version %d: %w (%d elements)", a.Name, r.Version, errResponseTooLarge, size.Elements)
		}
		if err := c.reserveWorkMemory(a, work); err != nil {
			s.budget.release(&r.state.reservation)
			return err
		}
	}
	if !r.UnsupportedVersion {
		if err := r.decode(a, checked); err != nil {
			c.releaseWorkMemory()
			s.budget.release(&r.state.reservation)
			return err
		}
	}
	if !c.enqueue(r) {
		c.releaseWorkMemory()
		s.budget.release(&r.state.reservation)
		return nil
	}
	if a.MayBlock && light {
		c.flush()
	}
	decoded := r.Body
	ok := c.callRecovering(func() {
		s.notifyObserver(r)
		if intercept := c.interceptor(r.Key); intercept != nil {
			intercept(r, handler)
		} else {
			handler(r)
		}
	})
	c.releaseWorkMemory()
	if !ok {
		for ; r != nil; r = r.pipelined {
			r.Close(errPanic)
		}
		return nil
	}
	if a.ReusesBody && light {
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

// retainRequest reserves memory for the parts of a request that the handler may retain: the decoded body, and the frame
// if the body references it. This memory counts towards the budget only once the connection retains more than
// freeRetainedBytes. retainRequest returns the body to decode.
func (c *Conn) retainRequest(r *Request, a *servedAPI, frame, body []byte, size guard.Size) ([]byte, error) {
	if a.hasBytes && len(body) > 0 {
		kept, s, err := c.retainFrame(frame)
		if err != nil {
			return nil, err
		}
		r.state.reservation, r.state.retainedBytes = s, int64(len(kept))
		// The body points into the frame unless guard.Check has copied it. Make it point into the retained frame.
		if &body[len(body)-1] == &frame[len(frame)-1] {
			body = kept[len(frame)-len(body):]
		}
	}
	c.mu.Lock()
	all := c.retainedBytes + int64(size.Bytes)
	c.mu.Unlock()
	if all > freeRetainedBytes {
		if err := c.awaitMemory(c.srv.budget, &r.state.reservation, int64(size.Bytes)); err != nil {
			c.srv.budget.release(&r.state.reservation)
			return nil, err
		}
	}
	r.state.retainedBytes += int64(size.Bytes)
	return body, nil
}

// reserveWorkMemory waits for the memory that is needed to handle a large request. The reader must not block on the
// peer until it has called releaseWorkMemory.
func (c *Conn) reserveWorkMemory(a *servedAPI, bytes int64) error {
	c.flush()
	c.mu.Lock()
	c.awaitCapacity()
	c.mu.Unlock()
	c.workBudget = &c.srv.work
	if a.MayBlock {
		c.workBudget = &c.srv.blockingWork
	}
	return c.awaitMemory(c.workBudget, &c.workReservation, bytes)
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
