package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replyState is a request's place in its connection's queue, and its response. Conn.mu guards it.
type replyState struct {
	next         *Request
	call         uint32 // the value of Conn.call when the request was queued
	completed    bool
	flexible     bool // the response header has tagged fields
	closes       bool // the connection closes instead of responding
	noResponse   bool // no response is sent
	err          error
	result       int16  // see Observation.Result
	head         []byte // size, header and body of an encoded response that is waiting for earlier ones
	body         Body
	hasBody      bool
	onDisconnect func()
	// reservation is the memory reserved for the retained parts of the request, and for the waiting response.
	reservation   reservation
	retainedBytes int64 // bytes of the request that the handler may retain
	readyBytes    int64 // bytes of the ready response
	quota         Quota // nil if no quota applies
	// interception is the interceptors' state for the response, or nil.
	interception *interception
	// throttle is the throttle time that the handler has requested.
	throttle time.Duration
	// handling measures the handler's run time. While the handler runs, it holds the start time (Server.nanos). After the
	// handler has returned, it holds the negated duration. It is 0 if the request isn't measured.
	handling atomic.Int64
}

// Reply responds with resp. It sets resp's version, and encodes it before it returns.
func (r *Request) Reply(resp kmsg.Response) {
	if r.UnsupportedVersion {
		resp.SetVersion(0)
	} else {
		resp.SetVersion(r.Version)
	}
	if r.state.interception != nil {
		r.intercept(&Completion{r: r, resp: resp})
		return
	}
	r.respond(resp, Body{})
}

// ReplyBody responds with an encoded body. b.Release is called once the last byte has been written to the socket, or
// the connection has been closed. Until then b.Chunks must not change.
func (r *Request) ReplyBody(b Body) {
	if r.state.interception != nil {
		r.intercept(&Completion{r: r, body: b})
		return
	}
	r.respond(nil, b)
}

// FlushResponses sends the ready responses to earlier requests. A handler calls it on its connection's goroutine before
// it blocks.
func (r *Request) FlushResponses() { r.Conn.flush() }

// NoReply completes the request without a response (Produce with acks=0).
func (r *Request) NoReply() {
	if r.state.interception != nil {
		r.intercept(&Completion{r: r, Outcome: NoReplyExpected})
		return
	}
	r.noReply()
}

func (r *Request) noReply() {
	c := r.Conn
	c.mu.Lock()
	if !r.markCompleted() {
		c.mu.Unlock()
		return
	}
	r.state.noResponse = true
	r.applyThrottle(nil, nil)
	c.advanceQueue(r)
}

// Close closes the connection after the responses to earlier requests are sent, and logs err as the reason. Later
// requests are dropped.
func (r *Request) Close(err error) {
	if r.state.interception != nil {
		r.intercept(&Completion{r: r, Outcome: Closed, Err: err})
		return
	}
	r.closeConn(err, true)
}

// closeConn closes the connection instead of responding. If discardInput is true, further input is discarded.
func (r *Request) closeConn(err error, discardInput bool) {
	c := r.Conn
	c.mu.Lock()
	if !r.markCompleted() {
		c.mu.Unlock()
		return
	}
	if discardInput {
		c.discardInput.Store(true)
	}
	r.markClosing(err)
	c.advanceQueue(r)
}

// markClosing records that the connection closes instead of responding. Conn.mu must be held.
func (r *Request) markClosing(cause error) {
	held.Check(&r.Conn.mu)
	r.state.closes = true
	r.state.err = cause
	r.state.result = resultOfClose(cause)
}

// OnDisconnect calls f once if the connection closes before the request has a response. If the connection is already
// closed, f is called immediately. Responding unregisters f, so callbacks don't accumulate on a long-lived connection.
func (r *Request) OnDisconnect(f func()) {
	c := r.Conn
	c.mu.Lock()
	if c.dead && !r.state.completed {
		c.mu.Unlock()
		f()
		return
	}
	if !r.state.completed {
		r.state.onDisconnect = f
	}
	c.mu.Unlock()
}

// markCompleted marks the request as completed. It returns false if the request was already completed. Conn.mu must be
// held.
func (r *Request) markCompleted() bool {
	held.Check(&r.Conn.mu)
	if r.state.completed {
		return false
	}
	r.state.completed = true
	r.state.onDisconnect = nil
	return true
}

var errUnencodable = errors.New("cannot encode the response")

func (r *Request) respond(resp kmsg.Response, b Body) {
	c := r.Conn
	result := c.srv.results.of(resp, b)

	c.mu.Lock()
	if !r.markCompleted() || c.dead {
		c.mu.Unlock()
		if b.Release != nil {
			b.Release()
		}
		return
	}
	r.state.result = result

	if resp == nil {
		r.applyThrottle(nil, &b)
		r.state.body, r.state.hasBody = b, true
		r.trackResponse(b.AllocatedBytes)
		c.advanceQueue(r)
		return
	}
	r.applyThrottle(resp, nil)
	if c.head == r && !r.isHeld() {
		out := c.output()
		start := len(out.buf)
		if buf := appendResponse(r.appendHead(out.buf, 0), resp); buf == nil {
			r.markClosing(errUnencodable)
			c.discardInput.Store(true)
		} else {
			out.buf = buf
			binary.BigEndian.PutUint32(out.buf[start:], uint32(len(out.buf)-start-4))
			r.observe(len(out.buf) - start - 4)
			c.pop()
		}
		c.advanceQueue(r)
		return
	}
	head := appendResponse(r.appendHead(nil, 0), resp)
	if head == nil {
		r.markClosing(errUnencodable)
		c.discardInput.Store(true)
	} else {
		binary.BigEndian.PutUint32(head, uint32(len(head)-4))
		if cap(head) > len(head)+len(head)/8 { // drop unused capacity, because the response may be queued for a long time
			head = bytes.Clone(head)
		}
		r.state.head = head
		r.trackResponse(len(head))
	}
	c.advanceQueue(r)
}

// trackResponse accounts for a ready response that may have to wait for earlier ones. Conn.mu must be held.
func (r *Request) trackResponse(bytes int) {
	held.Check(&r.Conn.mu)
	c := r.Conn
	r.state.readyBytes = int64(bytes)
	c.queuedBytes += r.state.readyBytes
	if a := c.srv.api(r.Key); a != nil && c.head != r {
		a.recordResponseSize(r.state.readyBytes)
	}
	if bytes > freeResponseBytes && c.head != r {
		c.srv.budget.charge(&r.state.reservation, r.state.readyBytes, c.srv.nanos())
	}
}

// chargeOutput adds the responses that are waiting to be read by the peer to the server's memory budget, if they are
// large. c.mu must be held.
func (c *Conn) chargeOutput() {
	held.Check(&c.mu)
	if c.out == nil {
		return
	}
	if n := int64(len(c.out.buf)+c.out.allocatedBytes) - c.out.reservation.n; n > freeResponseBytes {
		c.srv.budget.charge(&c.out.reservation, n, c.srv.nanos())
		c.responseBytesHeld.Add(n)
	}
}

// appendHead appends the size and header of a response whose body has bodyBytes bytes.
func (r *Request) appendHead(dst []byte, bodyBytes int64) []byte {
	size := 4 + bodyBytes
	if r.state.flexible {
		size++
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(size))
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.CorrelationID))
	if r.state.flexible {
		dst = append(dst, 0)
	}
	return dst
}

func (r *Request) observe(bytesOut int) {
	s := r.Conn.srv
	if s.observe == nil || r.Received.IsZero() {
		return
	}
	s.observe(Observation{
		Key: r.Key, Version: r.Version, Result: r.state.result, Duration: s.clock().Sub(r.Received),
		BytesIn: int64(r.Bytes), BytesOut: int64(bytesOut),
	})
}

// enqueue appends a request to the queue, waiting for capacity. It returns false if the connection is closed or
// draining; the request is then treated as if it had never been read.
func (c *Conn) enqueue(r *Request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaitCapacity()
	if c.dead || c.draining {
		return false
	}
	c.call++
	c.append(r)
	return true
}

// tryEnqueueBatched appends a request that is handled in one batch with the previous one. It returns false if the queue
// is full or the connection is closing.
func (c *Conn) tryEnqueueBatched(r *Request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead || c.draining || c.queueFull() {
		return false
	}
	c.append(r)
	return true
}

func (c *Conn) append(r *Request) {
	held.Check(&c.mu)
	r.state.call = c.call
	if c.tail == nil {
		c.head = r
	} else {
		c.tail.state.next = r
	}
	c.tail = r
	c.queued++
	c.retainedBytes += r.state.retainedBytes
	c.queuedBytes += r.state.retainedBytes
	c.current = r
}

// queueFull reports whether the queue is full. While the server is suspended, all queues count as full. c.mu must be
// held.
func (c *Conn) queueFull() bool {
	limits := c.srv.limits.Load()
	return c.queued >= limits.MaxParked || c.queuedBytes >= limits.MaxQueuedBytes || c.srv.suspended.Load()
}

// awaitCapacity waits until another request may be queued or the connection is dead. c.mu must be held, and is released
// while it waits.
func (c *Conn) awaitCapacity() {
	held.Check(&c.mu)
	if !c.queueFull() {
		return
	}
	c.readerBlocked.Store(true)
	for !c.dead && c.queueFull() {
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
		if c.dead || !c.queueFull() {
			break
		}
		c.changed.Wait()
	}
	c.readerBlocked.Store(false)
	c.lastRead.Store(c.srv.nanos())
}

// pop removes the head of the queue. c.mu must be held.
func (c *Conn) pop() {
	held.Check(&c.mu)
	r := c.head
	c.head = r.state.next
	if c.head == nil {
		c.tail = nil
	}
	r.state.next = nil
	c.served = c.served || r.Key != apiVersionsKey && !r.state.noResponse && !r.state.closes
	c.queued--
	c.retainedBytes -= r.state.retainedBytes
	c.queuedBytes -= r.state.retainedBytes + r.state.readyBytes
	c.srv.budget.release(&r.state.reservation)
	if c.readerBlocked.Load() || c.watchers > 0 {
		c.changed.Broadcast()
	}
}

// advanceQueue moves the ready responses at the head of the queue to the output, and sends them unless the reader is
// about to flush. c.mu must be held; advanceQueue unlocks it.
func (c *Conn) advanceQueue(r *Request) {
	held.Check(&c.mu)
	for c.head != nil && c.head.state.completed && !c.head.isHeld() && !c.closeAfterOutput {
		h := c.head
		switch {
		case h.state.closes:
			c.closeAfterOutput, c.cause = true, h.state.err
			if c.cause == nil {
				c.cause = errClosedByHandler
			}
			h.observe(0)
			c.pop()
		case h.state.noResponse:
			h.observe(0)
			c.pop()
		case h.state.hasBody:
			out := c.output()
			n := int64(0)
			for _, chunk := range h.state.body.Chunks {
				n += chunk.Len()
			}
			start := len(out.buf)
			out.buf = h.appendHead(out.buf, n)
			h.observe(len(out.buf) - start - 4 + int(n))
			out.add(h.state.body)
			h.state.body = Body{}
			c.pop()
		default:
			out := c.output()
			h.observe(len(h.state.head) - 4)
			head := h.state.head
			c.pop()
			out.addBytes(head)
		}
	}
	c.chargeOutput()
	soon := c.current != nil && r.state.call == c.call
	if soon || c.writing || c.dead || c.out == nil {
		if !soon {
			c.closeIfDone()
		} else if c.out.pending() > flushBytes && !c.outputLarge.Load() {
			c.outputLarge.Store(true)
		}
		c.mu.Unlock()
		return
	}
	// More requests are pending. Requests that wait for a commit tend to complete together, so send from a new goroutine,
	// whose write can include the responses that become ready in the meantime.
	if c.head != nil && !c.socketless {
		if !c.sendScheduled {
			c.sendScheduled = true
			go c.sendSoon()
		}
		c.mu.Unlock()
		return
	}
	c.send(false)
}

// sendSoon runs in a new goroutine, and sends all responses that are ready by then.
func (c *Conn) sendSoon() {
	c.mu.Lock()
	c.sendScheduled = false
	if c.writing || c.dead || c.out == nil {
		c.closeIfDone()
		c.mu.Unlock()
		return
	}
	c.send(true)
}

// flush sends the ready responses, and waits for the peer if necessary. Only the reader calls it.
func (c *Conn) flush() {
	c.releaseWorkMemory() // don't hold memory that other requests need while waiting for the peer
	c.mu.Lock()
	c.current = nil
	if c.draining || c.watchers > 0 {
		c.changed.Broadcast()
	}
	if c.writing && c.out != nil && !c.dead {
		// The peer reads responses more slowly than they are produced, so let it catch up before reading more requests.
		held := c.readerBlocked.Swap(true) // preserve the value that awaitCapacity may have set
		for c.writing && c.out != nil && !c.dead {
			c.changed.Wait()
		}
		c.readerBlocked.Store(held)
	}
	if c.writing || c.out == nil || c.dead {
		c.closeIfDone()
		c.mu.Unlock()
		return
	}
	c.send(true)
}

// send sends the output until there is none left. c.mu is held; send unlocks it. If wait is false and the write would
// block, a new goroutine finishes the write.
func (c *Conn) send(wait bool) {
	held.Check(&c.mu)
	c.writing = true
	for !c.dead && c.out != nil {
		b := c.out
		c.out, c.sent = nil, c.served
		if b.reservation.n > 0 {
			c.responseSince.Store(c.srv.nanos())
		}
		if c.readerBlocked.Load() || c.watchers > 0 {
			c.changed.Broadcast()
		}
		c.mu.Unlock()
		var done bool
		var err error
		if !wait && (c.raw == nil || b.bulk) && !c.socketless {
			done = false // a write to net.Conn may block and a bulk write yields, so leave it to another goroutine
		} else {
			done, err = c.write(b, wait)
		}
		if !done && err == nil {
			go c.sendRest(b)
			return
		}
		b.release(c)
		c.mu.Lock()
		if err != nil {
			c.killLocked(fmt.Errorf("writing a response: %w", err))
		}
	}
	c.writing = false
	if c.readerBlocked.Load() || c.watchers > 0 {
		c.changed.Broadcast()
	}
	c.closeIfDone()
	c.mu.Unlock()
}

// sendRest finishes a write that has to wait for the peer, then sends what has become ready since.
func (c *Conn) sendRest(b *responseBatch) {
	_, err := c.write(b, true)
	b.release(c)
	c.mu.Lock()
	if err != nil {
		c.killLocked(fmt.Errorf("writing a response: %w", err))
	}
	c.send(true)
}

// drop releases the resources of a request whose response won't be sent.
func (r *Request) drop() {
	c := r.Conn
	c.mu.Lock()
	b := r.state.body
	r.state.body = Body{}
	if r.state.interception != nil {
		r.state.interception.stopWaiting()
	}
	c.srv.budget.release(&r.state.reservation)
	c.mu.Unlock()
	if b.Release != nil {
		c.callRecovering(b.Release)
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
