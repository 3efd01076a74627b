package wire

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replyState is a request's place in its connection's queue, and its response. Conn.mu guards it.
type replyState struct {
	next      *Request
	call      uint32 // the value of Conn.call when the request was queued
	flexible  bool   // the response header has tagged fields
	completed bool

	// A completed request in the queue has one of four outcomes: closes, noResponse, hasBody, or else encoded.
	closes     bool   // the connection closes instead of responding, because of err
	noResponse bool   // no response is sent
	hasBody    bool   // the response is body, which still needs its size and header
	result     int16  // see Observation.Result
	encoded    []byte // the whole response: size, header and body
	body       Body
	err        error

	reservation   reservation     // the memory reserved for the retained parts of the request
	charge        *responseCharge // the memory of the response while it waits for earlier ones, or nil
	retainedBytes int64           // bytes of the request that the handler may retain
	readyBytes    int64           // bytes of the ready response

	onDisconnect func()
	interception *interception // the interceptors' state for the response, or nil

	quota    Quota         // nil if no quota applies
	throttle time.Duration // the throttle time that the handler has requested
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
	r.respond(resp, Body{}, nil)
}

// ReplyBody responds with an encoded body. b.Release is called once the last byte has been written to the socket, or
// the connection has been closed. Until then b.Chunks must not change.
func (r *Request) ReplyBody(b Body) {
	if r.state.interception != nil {
		r.intercept(&Completion{r: r, body: b})
		return
	}
	r.respond(nil, b, nil)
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

// ReplyAndClose responds like Reply, and then closes the connection. It logs err as the reason. Later requests are
// dropped.
func (r *Request) ReplyAndClose(resp kmsg.Response, err error) {
	c := r.Conn
	r.Reply(resp)
	c.mu.Lock()
	c.cause = cmp.Or(c.cause, err)
	c.mu.Unlock()
	c.drain()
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

// respond completes the request with resp or, if resp is nil, with the encoded body b.
func (r *Request) respond(resp kmsg.Response, b Body, injected *Injection) {
	c := r.Conn
	result := c.srv.results.of(resp, b)
	if result != 0 {
		r.observeError(resp, b, injected, result)
	}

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
		r.trackResponse(int64(b.AllocatedBytes), b.Chunks)
		c.advanceQueue(r)
		return
	}

	r.applyThrottle(resp, nil)
	var encoded bool
	if c.head == r && !r.isHeld() {
		encoded = r.encodeIntoOutput(resp)
	} else {
		encoded = r.encodeIntoQueue(resp)
	}
	if !encoded {
		r.markClosing(errUnencodable)
		c.discardInput.Store(true)
	}
	c.advanceQueue(r)
}

// encodeIntoOutput encodes the response of the request at the head of the queue directly into the output, which saves a
// copy, and removes the request from the queue. It returns false if resp can't be encoded. Conn.mu must be held.
func (r *Request) encodeIntoOutput(resp kmsg.Response) bool {
	out := r.Conn.output()
	buf := r.appendFrame(out.buf, resp)
	if buf == nil {
		return false
	}

	r.observe(len(buf) - len(out.buf) - sizePrefixBytes)
	out.buf = buf
	r.Conn.pop()
	return true
}

// encodeIntoQueue encodes a response that has to wait, and leaves it with its request in the queue. It returns false if
// resp can't be encoded. Conn.mu must be held.
func (r *Request) encodeIntoQueue(resp kmsg.Response) bool {
	frame := r.appendFrame(nil, resp)
	if frame == nil {
		return false
	}

	// Drop unused capacity, because the response may be queued for a long time.
	if cap(frame) > len(frame)+len(frame)/8 {
		frame = bytes.Clone(frame)
	}
	r.state.encoded = frame
	r.trackResponse(int64(len(frame)), nil)
	return true
}

// appendFrame appends the size, header and body of a response. It returns nil if resp can't be encoded.
func (r *Request) appendFrame(dst []byte, resp kmsg.Response) []byte {
	start := len(dst)
	dst = appendResponse(r.appendHeader(dst, 0), resp)
	if dst == nil {
		return nil
	}
	// The size is known only once the body is encoded.
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-sizePrefixBytes))
	return dst
}

// trackResponse accounts for a ready response that may have to wait for earlier ones. Conn.mu must be held.
func (r *Request) trackResponse(bytes int64, chunks []vfs.Chunk) {
	held.Check(&r.Conn.mu)
	c := r.Conn
	r.state.readyBytes = bytes
	c.queuedBytes += r.state.readyBytes
	if c.head == r {
		return // it waits for no other response; chargeOutput accounts for it in the output
	}

	if a := c.srv.api(r.Key); a != nil {
		a.recordResponseSize(r.state.readyBytes)
	}
	if bytes += int64(len(chunks)) * chunkBytes; bytes > freeResponseBytes {
		r.state.charge = c.chargeResponse(nil, bytes)
	}
}

// releaseMemory is called when the request leaves the queue. Conn.mu must be held.
func (r *Request) releaseMemory() {
	s := r.Conn.srv
	s.budget.release(&r.state.reservation)
	s.responses.release(r.state.charge)
}

// appendHeader appends the size and header of a response whose body has bodyBytes bytes.
func (r *Request) appendHeader(dst []byte, bodyBytes int64) []byte {
	const correlationIDBytes = 4
	size := correlationIDBytes + bodyBytes
	if r.state.flexible {
		size++
	}

	dst = binary.BigEndian.AppendUint32(dst, uint32(size))
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.CorrelationID))
	if r.state.flexible {
		dst = append(dst, 0) // no tagged fields
	}
	return dst
}

// observe reports a completed request to Config.Observe.
func (r *Request) observe(bytesOut int) {
	s := r.Conn.srv
	isPlaceholder := r.Received.IsZero() // queued for a protocol error or a SASL token, not for a request
	if s.observe == nil || isPlaceholder {
		return
	}
	s.observe(Observation{
		Key: r.Key, Version: r.Version, Result: r.state.result, Duration: s.clock().Sub(r.Received),
		BytesIn: int64(r.Bytes), BytesOut: int64(bytesOut), Throttle: r.state.throttle,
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
		r.endDelivery(Unsent)
	}
	r.releaseMemory()
	c.mu.Unlock()
	if b.Release != nil {
		c.callRecovering(b.Release)
	}
}
