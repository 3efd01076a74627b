package replication

import (
	"net"
	"time"
)

// pollConn applies an idle timeout instead of the per-request timeout of interbroker.Client, because the leader holds a
// fetch until it has records, and a large response may take a long time on a slow network.
type pollConn struct {
	net.Conn
	timeout time.Duration
	// poll is added to the timeout until the first byte of a response arrives.
	poll time.Duration
}

func (c *pollConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.poll + c.timeout)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.poll = 0
	}
	return n, err
}
