package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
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
