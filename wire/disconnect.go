package wire

import (
	"errors"
	"net"
)

var errDiskStalled = errors.New("the broker's disk is stalled")

// DisconnectAll closes all current connections. It is called when the disk has stalled, so that clients don't keep
// waiting for requests that are blocked on it. The server continues to accept new connections.
func (s *Server) DisconnectAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.kill(errDiskStalled)
		shutDownSocket(c.nc)
	}
}

// shutDownSocket shuts down the socket, so that the peer sees EOF even if the reader, which normally closes the
// connection, is blocked in a handler.
func shutDownSocket(nc net.Conn) {
	for {
		wrapper, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		nc = wrapper.NetConn()
	}
	if socket, ok := nc.(interface{ CloseWrite() error }); ok {
		_ = socket.CloseWrite() // an error doesn't matter, because the connection is already marked dead
		return
	}
	go func() { _ = nc.Close() }() // use a goroutine, because Close may block until the reader returns
}
