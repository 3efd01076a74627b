package localcluster

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
)

// gate intercepts either the client connections or the inter-broker connections of a broker. It can suspend their
// traffic, as if the process were stopped, or close them.
type gate struct {
	// paused is true whenever resumed is not nil. Unlike resumed, it can be read without the lock.
	paused atomic.Bool

	mu      sync.Mutex
	resumed chan struct{} // closed when the pause ends; nil if not paused
	cut     bool
	conns   map[*gatedConn]struct{}
}

// awaitResume blocks while the gate is paused.
func (g *gate) awaitResume() {
	for g.paused.Load() {
		g.mu.Lock()
		resumed := g.resumed
		g.mu.Unlock()
		if resumed != nil {
			<-resumed
		}
	}
}

func (g *gate) pause() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed == nil {
		g.resumed = make(chan struct{})
		g.paused.Store(true)
	}
}

func (g *gate) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed != nil {
		close(g.resumed)
		g.resumed = nil
		g.paused.Store(false)
	}
}

// close closes all connections, and rejects new ones until open is called.
func (g *gate) close() {
	g.mu.Lock()
	g.cut = true
	conns := make([]*gatedConn, 0, len(g.conns))
	for c := range g.conns {
		conns = append(conns, c)
	}
	g.mu.Unlock()
	for _, c := range conns {
		resetConn(c.Conn)
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cut = false
}

func (g *gate) isCut() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.cut
}

// wrap wraps a connection for the broker. If the gate is closed, it closes the connection and returns nil.
func (g *gate) wrap(nc net.Conn) net.Conn {
	c := &gatedConn{Conn: nc, gate: g}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.cut {
		resetConn(nc)
		return nil
	}
	if g.conns == nil {
		g.conns = map[*gatedConn]struct{}{}
	}
	g.conns[c] = struct{}{}
	return c
}

// resetConn closes a connection with a TCP reset.
func resetConn(nc net.Conn) {
	if t, ok := nc.(interface{ SetLinger(seconds int) error }); ok {
		_ = t.SetLinger(0)
	}
	_ = nc.Close()
}

// gatedConn is a connection whose I/O blocks while its gate is paused.
type gatedConn struct {
	net.Conn
	gate *gate
}

func (c *gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gate.awaitResume() // hold back data that arrived during a pause
	return n, err
}

func (c *gatedConn) Write(p []byte) (int, error) {
	c.gate.awaitResume()
	return c.Conn.Write(p)
}

func (c *gatedConn) Close() error {
	c.gate.awaitResume()
	c.gate.mu.Lock()
	delete(c.gate.conns, c)
	c.gate.mu.Unlock()
	return c.Conn.Close()
}

// NetConn returns the connection behind the gate, as tls.Conn does.
func (c *gatedConn) NetConn() net.Conn { return c.Conn }

// gatedListener accepts the connections that the gate lets through.
type gatedListener struct {
	net.Listener
	gate *gate
}

func (l gatedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		l.gate.awaitResume()
		if through := l.gate.wrap(nc); through != nil {
			return through, nil
		}
	}
}

// errCut is the dial error between two brokers if either is cut off from the network. It isn't ECONNREFUSED, because a
// broker interprets that error to mean that the other process has exited.
var errCut error = syscall.EHOSTUNREACH
