package wire

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer with acks=0 never learns that it is throttled, so it may close its connection long before the server has
// read its requests. Such a connection lingers: its acks=0 requests are still handled, at the pace of its quota and for
// at most Limits.IdleTimeout. Its other requests are skipped without a wait, because their client has given them up.

var errLingeredTooLong = errors.New("discarding the remaining acks=0 requests of a throttled client that " +
	"disconnected more than connections.max.idle.ms ago")

func (c *Conn) lingers() bool { return c.lingersSince.Load() != 0 }

// lingerOrClose handles the disconnection of a peer that the blocked reader can't notice.
func (c *Conn) lingerOrClose(now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayLinger := now >= c.noLingeringBefore.Load()
	switch {
	case c.awaitsUnmute && mayLinger:
		c.lingersSince.Store(now)
		c.changed.Broadcast()
	case c.readerBlocked.Load(): // otherwise it has just resumed
		c.killLocked(errPeerDisconnected)
	}
}

func (c *Conn) hasLingeredTooLong(now int64, limits *Limits) bool {
	return c.lingers() && time.Duration(now-c.lingersSince.Load()) > limits.IdleTimeout
}

// DiscardLingering closes the throttled connections whose peers have disconnected, without handling their requests.
// The end of a peer's input may still be in transit, so this also applies to a disconnection that is noticed during
// the rest of the current throttle time.
func (s *Server) DiscardLingering() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		mutedUntil := c.mutedUntil.Load()
		c.noLingeringBefore.Store(mutedUntil)
		wasThrottled := c.lingers() || mutedUntil != 0
		if wasThrottled && c.peerDisconnected() {
			c.kill(errPeerDisconnected)
		}
	}
}

// skipAbandonedRequests drops the buffered requests up to the first with acks=0. It reports whether there is one.
func (c *Conn) skipAbandonedRequests() bool {
	for {
		frameStart := c.in.r
		frame, err := c.nextFrame()
		if err != nil || frame == nil {
			return false // the reader gets the same result
		}
		if c.srv.expectsNoResponse(frame) {
			c.in.r = frameStart
			return true
		}
	}
}

// expectsNoResponse reports whether a frame is a Produce request with acks=0.
func (s *Server) expectsNoResponse(frame []byte) bool {
	const transactionalIDSince = 3
	h, body, err := parseHeader(frame, s.flexible)
	if err != nil || h.key != kmsg.Produce.Int16() {
		return false
	}

	fields := kbin.Reader{Src: body}
	switch {
	case s.flexible(h.key, h.version):
		fields.UnsafeCompactNullableString()
	case h.version >= transactionalIDSince:
		fields.UnsafeNullableString()
	}
	acks := fields.Int16()
	return acks == 0 && fields.Ok()
}
