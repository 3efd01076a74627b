package server

import (
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/wire"
)

// conn is the broker's end of a connection.
type conn struct {
	net.Conn // nil: wire calls only the methods below
	s        *Server
	client   *clients.Conn
	reader   *wire.Socketless
	unread   []byte
	// reading is set while a goroutine is reading or about to read. hungUp is set once the client has closed the
	// connection, so that no input follows the unread bytes.
	reading, hungUp bool
}

// Accept accepts a connection. internal is set if it comes from another broker.
func (s *Server) Accept(client *clients.Conn, internal bool) clients.Socket {
	c := &conn{s: s, client: client}
	c.reader = s.wire.Attach(wire.Listener{Name: "PLAINTEXT", Internal: internal}, c)
	return c
}

// Receive implements clients.Socket.
func (c *conn) Receive(frame []byte) {
	c.unread = append(c.unread, frame...)
	c.wake()
}

// HangUp implements clients.Socket.
func (c *conn) HangUp() {
	c.hungUp = true
	c.wake()
}

func (c *conn) wake() {
	if !c.reading {
		c.reading = true
		c.s.p.Go(c.read)
	}
}

// read handles what has arrived. More may arrive while a handler waits.
func (c *conn) read() {
	for len(c.unread) > 0 && !c.s.p.Dead {
		bytes := c.unread
		c.unread = nil
		c.reader.Receive(bytes)
	}
	if c.hungUp && !c.s.p.Dead {
		c.reader.Close()
	}
	c.reading = false
}

func (c *conn) Write(p []byte) (int, error) {
	if !c.s.p.Dead {
		c.client.DeliverResponse(p)
	}
	return len(p), nil
}

// SetDeadline closes the connection, because wire closes connections by setting an expired deadline.
func (c *conn) SetDeadline(time.Time) error {
	if !c.hungUp && !c.s.p.Dead {
		c.s.w.Broken("Answers", "the broker closes the connection of %s", c.client.Client)
		c.client.Cut()
	}
	return nil
}

func (*conn) Close() error { return nil }

func (*conn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
