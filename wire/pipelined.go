package wire

import (
	"encoding/binary"

	"github.com/kbroker/kbroker/wire/guard"
)

// NextPipelined returns the connection's next request if it has already arrived, is for the same API as r, and can be
// handled immediately. Otherwise it returns nil. To collect a batch, a handler calls NextPipelined on its own request,
// and then on each request that is returned. The handler must respond to all of them. NextPipelined works only if
// API.ReusesBody is set.
func (r *Request) NextPipelined() *Request {
	c, in := r.Conn, &r.Conn.in
	if in.sasl != nil || r.state.quota != nil || c.discardInput.Load() || c.muted() || c.interceptor(r.Key) != nil {
		return nil
	}
	begin := in.r
	frame, err := c.nextFrame()
	if err != nil || frame == nil {
		return nil
	}
	if next := r.decodePipelined(frame); next != nil && c.tryEnqueueBatched(next) {
		r.pipelined = next
		c.srv.notifyObserver(next)
		return next
	}
	in.r = begin // rewind, so that the reader handles the frame normally
	return nil
}

// decodePipelined returns the request in a frame, or nil if that request can't be batched with r.
func (r *Request) decodePipelined(frame []byte) *Request {
	if len(frame) < 2 || int16(binary.BigEndian.Uint16(frame)) != r.Key {
		return nil
	}
	next, a, body, err := r.Conn.parseRequest(frame, r.Received)
	if err != nil || !a.ReusesBody || next.Version < a.MinVersion || next.Version > a.MaxVersion {
		return nil
	}
	checked, size, err := guard.Check(next.Key, next.Version, body)
	if err != nil || int64(size.Bytes)+int64(size.Elements)*int64(a.BytesPerElement) > freeWorkBytes {
		return nil
	}
	if next.decode(a, checked) != nil {
		return nil
	}
	return next
}

// reusePipelined returns the bodies of the requests that were batched with r to their pool.
func (r *Request) reusePipelined(a *servedAPI) {
	for next := r.pipelined; next != nil; next = next.pipelined {
		a.bodies.Put(next.Body)
		next.Body = nil
	}
}
