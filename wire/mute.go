package wire

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/held"
)

// A client that exceeds a quota is answered at once. The answer says for how long the client has to pause (KIP-219),
// and for that time the connection is muted: its requests aren't handled. Clients that pause cost nothing. If a client
// sends something nevertheless, its reader waits with what it has read, on a fresh stack. The sweeper looks whether
// the peer is still there, and ends the pause if others wait for the memory that the unhandled bytes hold: what
// follows is charged to the client as well.

var errMuted = errors.New("the client has to pause")

// Quota says for how long the client of a request has to pause when it gets its answer, or needs none. bytes is the
// size of an answer that is given with ReplyBody, 0 for one that isn't encoded yet, and NoAnswer. It must not wait,
// nor call other methods of the connection than Session.
type Quota func(r *Request, bytes int64) time.Duration

// NoAnswer is the size of the answer to a request that needs none.
const NoAnswer = -1

// Throttle makes the client pause for d after the answer to this request, or longer if there is another reason, such as
// its Quota. It must be called before the answer is given.
func (r *Request) Throttle(d time.Duration) { r.state.throttle = max(r.state.throttle, d) }

// Charged says that the handler has counted all that the request has used, so its Quota isn't asked.
func (r *Request) Charged() { r.state.quota = nil }

// Charge calls handle, which handles the request, and measures how long it takes. The request's answer is subject to q.
func (r *Request) Charge(q Quota, handle func()) {
	s := r.Conn.srv
	r.state.quota = q
	began := s.nanos()
	r.state.handling.Store(began)
	handle()
	r.state.handling.Store(-max(1, s.nanos()-began))
}

// HandlerTime returns for how long the handler has run, or ran, for a request that is charged.
func (r *Request) HandlerTime() time.Duration {
	n := r.state.handling.Load()
	if n > 0 {
		return time.Duration(r.Conn.srv.nanos() - n)
	}
	return time.Duration(-n)
}

// pauses mutes the connection if the client has to pause, and makes the answer say so: either resp, or a body that is
// encoded already. Both are nil if the client gets no answer. c.mu is held.
func (r *Request) pauses(resp kmsg.Response, b *Body) {
	held.Check(&r.Conn.mu)
	c, wait := r.Conn, r.state.throttle
	if ask := r.state.quota; ask != nil {
		bytes := int64(0)
		if b != nil {
			for _, chunk := range b.Chunks {
				bytes += chunk.Len()
			}
		} else if resp == nil {
			bytes = NoAnswer
		}
		wait = max(wait, ask(r, bytes))
	}
	if wait <= 0 {
		return
	}
	millis := min(int64((wait+time.Millisecond-1)/time.Millisecond), math.MaxInt32)
	if t, ok := resp.(kmsg.SetThrottleResponse); ok {
		t.SetThrottle(int32(millis))
	}
	if b != nil && len(b.ThrottleMillis) == 4 {
		binary.BigEndian.PutUint32(b.ThrottleMillis, uint32(millis))
	}
	until := c.srv.nanos() + millis*int64(time.Millisecond)
	if until > c.mutedUntil.Load() {
		c.mutedUntil.Store(until)
	}
}

// muted reports whether requests of the connection have to wait.
func (c *Conn) muted() bool {
	until := c.mutedUntil.Load()
	return until != 0 && c.srv.nanos() < until
}

// unmute ends a pause early.
func (c *Conn) unmute() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mutedUntil.Store(0)
	c.room.Broadcast()
}

// pause waits until the connection isn't muted any more, has ended, or is to end. Only the reader calls it.
func (c *Conn) pause() {
	c.frameSince.Store(0) // the peer isn't slow: it is the server that doesn't read
	c.holdsShare.Store(c.in.share.n > 0)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holding.Store(true)
	for !c.dead && !c.draining && c.muted() {
		wake := time.AfterFunc(time.Duration(c.mutedUntil.Load()-c.srv.nanos()), func() {
			c.mu.Lock()
			c.room.Broadcast()
			c.mu.Unlock()
		})
		c.room.Wait()
		wake.Stop()
	}
	c.holding.Store(false)
	c.holdsShare.Store(false)
	c.lastRead.Store(c.srv.nanos())
}
