package wire

import "github.com/kbroker/kbroker/wire/guard"

// NextPipelined returns the connection's next request if it has already arrived, is for the same API as r, and can be
// handled immediately. Otherwise it returns nil. To collect a batch, a handler calls NextPipelined on its own request,
// and then on each request that is returned. The handler must respond to all of them. NextPipelined works only if
// API.ReusesBody is set.
func (r *Request) NextPipelined() *Request {
	c := r.Conn
	if c.discardInput.Load() || c.muted() || c.lingers() {
		return nil
	}
	// SASL sessions, quotas and interceptors must see each request, and the returned one would bypass them.
	if c.in.sasl != nil || r.state.quota != nil || c.interceptor(r.Key) != nil {
		return nil
	}

	frameStart := c.in.r
	frame, err := c.nextFrame()
	if err != nil || frame == nil {
		return nil // the reader gets the same error, and reports it
	}
	next := r.decodePipelined(frame)
	if next == nil || !c.tryEnqueueBatched(next) {
		c.in.r = frameStart // rewind, so that the reader handles the frame normally
		return nil
	}

	r.pipelined = next
	c.srv.notifyObserver(next)
	return next
}

// decodePipelined returns the request in a frame, or nil if that request can't be batched with r.
func (r *Request) decodePipelined(frame []byte) *Request {
	if frameAPIKey(frame) != r.Key {
		return nil
	}
	next, a, body, err := r.Conn.parseRequest(frame, r.Received)
	if err != nil || !a.ReusesBody || !a.supports(next.Version) {
		return nil
	}

	body, size, err := guard.Check(next.Key, next.Version, body)
	if err != nil || a.workBytes(size) > freeWorkBytes { // a large request must reserve working memory first
		return nil
	}
	if next.decode(a, body) != nil {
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
