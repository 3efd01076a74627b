package kafkaclient

import (
	"encoding/binary"
	"net"
	"sync"
	"time"
)

// An IdleTimer measures how long a consumer has waited, without the time during which responses were arriving. A
// response that breaks off counts as waiting, so that a network that keeps dropping them can't hold the timer.
//
// Pass Watch as Settings.Wrap, and call Restart before the first wait. All methods may be called from any goroutine.
type IdleTimer struct {
	mu        sync.Mutex
	startedAt time.Time
	// received is how long the responses that are complete took to arrive, since startedAt.
	received time.Duration
	// arriving holds, for each connection that is in the middle of a response, when that response began.
	arriving map[*framedConn]time.Time
}

// Restart sets the timer to zero.
func (t *IdleTimer) Restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.startedAt = time.Now()
	t.received = 0
}

// Idle returns the time since Restart during which no response was arriving.
func (t *IdleTimer) Idle() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	idle := time.Since(t.startedAt) - t.received
	for _, began := range t.arriving {
		idle -= t.timeSince(began)
	}
	return max(idle, 0)
}

// IsReceiving reports whether a response is arriving.
func (t *IdleTimer) IsReceiving() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.arriving) > 0
}

// timeSince returns the time since a response began, but at most that since Restart.
func (t *IdleTimer) timeSince(began time.Time) time.Duration {
	return min(time.Since(began), time.Since(t.startedAt))
}

// Watch returns a connection that reports its responses to the timer.
func (t *IdleTimer) Watch(conn net.Conn) net.Conn { return &framedConn{Conn: conn, timer: t} }

func (t *IdleTimer) beginResponse(c *framedConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.arriving == nil {
		t.arriving = map[*framedConn]time.Time{}
	}
	t.arriving[c] = time.Now()
}

func (t *IdleTimer) completeResponse(c *framedConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if began, ok := t.arriving[c]; ok {
		t.received += t.timeSince(began)
		delete(t.arriving, c)
	}
}

func (t *IdleTimer) abandonResponse(c *framedConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.arriving, c)
}

// framedConn finds the start and the end of each response. Only one goroutine at a time may read.
type framedConn struct {
	net.Conn
	timer *IdleTimer
	size  []byte // the bytes of the current response's size field that have arrived
	left  int64  // the bytes of its body that have not
}

func (c *framedConn) Read(b []byte) (int, error) {
	const sizeBytes = 4
	n, err := c.Conn.Read(b)
	for rest := b[:n]; len(rest) > 0; {
		if len(c.size) == 0 {
			c.timer.beginResponse(c)
		}
		if len(c.size) < sizeBytes {
			c.size, rest = append(c.size, rest[0]), rest[1:]
			if len(c.size) < sizeBytes {
				continue
			}
			c.left = int64(binary.BigEndian.Uint32(c.size))
		}

		body := min(c.left, int64(len(rest)))
		c.left, rest = c.left-body, rest[body:]
		if c.left == 0 {
			c.size = c.size[:0]
			c.timer.completeResponse(c)
		}
	}
	if err != nil {
		c.timer.abandonResponse(c)
	}
	return n, err
}

func (c *framedConn) Close() error {
	c.timer.abandonResponse(c)
	return c.Conn.Close()
}
