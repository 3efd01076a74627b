package netproxy

import (
	"net"
	"time"
)

// throttledReadBytes is how much one read of a throttled connection may take from the link.
const throttledReadBytes = 64 << 10

// Throttle makes the bytes that are read from c use the link from one place to another. Unlike a Front, it buffers
// nothing, so the sender waits for the link as soon as the sockets' buffers are full. Neither a deadline nor closing c
// interrupts a read that waits for the link; closing the Network does.
func (n *Network) Throttle(c net.Conn, from, to string) net.Conn {
	return &throttledConn{Conn: c, link: n.link(from, to), done: n.ctx.Done()}
}

type throttledConn struct {
	net.Conn
	link *link
	done <-chan struct{}
}

func (c *throttledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), throttledReadBytes)])
	if !c.link.pass(c.done, time.Now(), n) {
		return 0, net.ErrClosed
	}
	return n, err
}
