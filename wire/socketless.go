package wire

import "net"

// Socketless is a connection without a socket or a reader goroutine, for simulations. The caller supplies the input by
// calling Receive, and each response is written by the goroutine that completes the request. The connection has no
// timeouts, so Receive would block forever on a full queue or an exhausted budget.
type Socketless struct{ c *Conn }

// Attach adds a Socketless connection to the server. It is used instead of Serve. Nothing is read from nc, and its
// Write must not block. To close the connection, the server sets an expired deadline on nc; the caller must then call
// Socketless.Close. Attach returns nil if the connection is rejected.
func (s *Server) Attach(l Listener, nc net.Conn) *Socketless {
	c := s.register(l, nc)
	if c == nil {
		return nil
	}
	c.socketless = true
	return &Socketless{c}
}

// Receive adds bytes to the input, handles all complete requests, and sends the ready responses.
func (s *Socketless) Receive(bytes []byte) {
	for c := s.c; len(bytes) > 0 && !c.isDead(); {
		space, err := c.readSpace()
		if err != nil {
			c.kill(err)
			return
		}
		n := copy(space, bytes)
		bytes = bytes[n:]
		c.onBytesRead(n, n == len(space))
		c.releaseEmptyBuffer()
	}
}

// Close closes the connection. It must be called once, and not during Receive.
func (s *Socketless) Close() {
	s.c.kill(errPeerDisconnected)
	s.c.teardown()
}
