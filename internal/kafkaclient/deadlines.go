package kafkaclient

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// minBlockedWrite is how long a write must take to show that bytes are moving on a slow network. A quicker one may only
// have filled the socket's buffer, which also works if the peer is frozen.
const minBlockedWrite = 10 * time.Millisecond

// renewingConn renews its deadlines while bytes move, so that they limit how long the connection may stall. kgo sets
// one deadline for a whole request or response, which a slow network can't meet however often the request is retried.
type renewingConn struct {
	net.Conn
	reading, writing deadline
}

func newRenewingConn(conn net.Conn) *renewingConn {
	return &renewingConn{Conn: conn, reading: deadline{apply: conn.SetReadDeadline},
		writing: deadline{apply: conn.SetWriteDeadline}}
}

func (c *renewingConn) SetReadDeadline(t time.Time) error  { return c.reading.set(t) }
func (c *renewingConn) SetWriteDeadline(t time.Time) error { return c.writing.set(t) }

func (c *renewingConn) SetDeadline(t time.Time) error {
	return errors.Join(c.reading.set(t), c.writing.set(t))
}

func (c *renewingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.reading.renew()
	}
	return n, err
}

// Write learns of progress only when the deadline expires, so a stall takes up to two timeouts to be detected. In
// return, a fast network needs no more system calls than without renewal.
func (c *renewingConn) Write(b []byte) (int, error) {
	for written := 0; ; {
		start := time.Now()
		n, err := c.Conn.Write(b[written:])
		written += n
		if n > 0 && time.Since(start) >= minBlockedWrite {
			c.reading.renew() // the request whose response is due may still be queued in front of these bytes
		}
		isRenewed := n > 0 && c.writing.renew()
		if !isRenewed || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
	}
}

// deadline is the deadline of one direction of a connection.
type deadline struct {
	apply func(time.Time) error

	mu sync.Mutex
	// timeout is how far away the deadline was when it was set. It is 0 if there is no deadline, or if the deadline was
	// set to the past in order to interrupt a call.
	timeout time.Duration
}

func (d *deadline) set(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = max(time.Until(t), 0)
	return d.apply(t)
}

// renew restarts the timeout, and reports whether there is one.
func (d *deadline) renew() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.timeout > 0 && d.apply(time.Now().Add(d.timeout)) == nil
}
