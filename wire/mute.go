package wire

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/held"
)

// errMuted stops the reader while its client is throttled. A client that exceeds a quota gets its response immediately.
// The response contains the throttle time (KIP-219), during which the connection is muted and its requests aren't
// handled. A client that honors the throttle time costs the server nothing while it waits. If a client sends requests
// anyway, the reader keeps the buffered input and waits in a new goroutine, which has a small stack. The periodic
// timeout check (sweep.go) notices if the peer disconnects (linger.go), and unmutes the connection early if other
// connections are waiting for the memory that it holds. Requests that are handled after such an early unmute still
// count towards the quota.

var errMuted = errors.New("the client is throttled")

// Quota is called when a request is completed, and returns its throttle time. bytes is the size of a response that was
// passed to ReplyBody, 0 for a response that isn't encoded yet, or NoResponse. A Quota must not block, or call methods
// of the connection other than Session.
type Quota func(r *Request, bytes int64) time.Duration

// NoResponse is the response size of a request that gets no response.
const NoResponse = -1

// Throttle throttles the client for at least d after the response to this request. It must be called before responding.
func (r *Request) Throttle(d time.Duration) { r.state.throttle = max(r.state.throttle, d) }

// Charged tells the server that the handler has already recorded the request's quota usage, so the Quota function isn't
// called.
func (r *Request) Charged() { r.state.quota = nil }

// Charge handles the request by calling the given function, and measures how long the call takes. When the request is
// completed, q is called to determine the throttle time of the response.
func (r *Request) Charge(q Quota, handle func()) {
	s := r.Conn.srv
	r.state.quota = q
	started := s.nanos()
	r.state.handling.Store(started)
	handle()
	r.state.handling.Store(-max(1, s.nanos()-started))
}

// HandlerTime returns how long the handler has run, for a request that is handled through Charge.
func (r *Request) HandlerTime() time.Duration {
	n := r.state.handling.Load()
	if n > 0 {
		return time.Duration(r.Conn.srv.nanos() - n)
	}
	return time.Duration(-n)
}

// applyThrottle mutes the connection if the client is throttled, and sets the throttle time in the request's state, and
// in resp or the encoded body. resp and the body are both nil if there is no response. c.mu must be held.
func (r *Request) applyThrottle(resp kmsg.Response, b *Body) {
	held.Check(&r.Conn.mu)
	wait := r.state.throttle
	if quota := r.state.quota; quota != nil {
		var responseBytes int64 // stays 0 for a response that isn't encoded yet
		switch {
		case b != nil:
			responseBytes = b.size()
		case resp == nil:
			responseBytes = NoResponse
		}
		wait = max(wait, quota(r, responseBytes))
	}
	if wait <= 0 {
		return
	}

	millis := min(int64((wait+time.Millisecond-1)/time.Millisecond), math.MaxInt32) // rounded up
	r.state.throttle = time.Duration(millis) * time.Millisecond
	if t, ok := resp.(kmsg.SetThrottleResponse); ok {
		t.SetThrottle(int32(millis))
	}
	if b != nil && len(b.ThrottleMillis) == 4 {
		binary.BigEndian.PutUint32(b.ThrottleMillis, uint32(millis))
	}

	c := r.Conn
	c.client.Throttled(millis)
	until := c.srv.nanos() + millis*int64(time.Millisecond)
	if until > c.mutedUntil.Load() {
		c.mutedUntil.Store(until)
	}
}

// muted reports whether the connection is muted.
func (c *Conn) muted() bool {
	until := c.mutedUntil.Load()
	return until != 0 && c.srv.nanos() < until
}

// unmute ends the throttle time early.
func (c *Conn) unmute() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mutedUntil.Store(0)
	c.changed.Broadcast()
}

// awaitUnmuted waits until the connection is unmuted, dead or draining, or starts to linger. Only the reader calls it.
func (c *Conn) awaitUnmuted() {
	c.frameSince.Store(0) // stop the frame timeout, because the delay isn't the client's fault
	c.holdsReservation.Store(c.in.reservation.n > 0)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readerBlocked.Store(true)
	c.awaitsUnmute = true
	lingered := c.lingers()
	for !c.dead && !c.draining && c.muted() && c.lingers() == lingered {
		wake := time.AfterFunc(time.Duration(c.mutedUntil.Load()-c.srv.nanos()), func() {
			c.mu.Lock()
			c.changed.Broadcast()
			c.mu.Unlock()
		})
		c.changed.Wait()
		wake.Stop()
	}
	c.awaitsUnmute = false
	c.readerBlocked.Store(false)
	c.holdsReservation.Store(false)
	c.lastRead.Store(c.srv.nanos())
}
