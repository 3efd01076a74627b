package testkit

import (
	"net"
	"sync"
	"testing"
)

// Pipes is a listener whose connections are those of net.Pipe. They work in the bubble of a synctest test, and unlike
// memnet's they have no buffer: a write waits for the reader.
type Pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewPipes returns a listener. In a synctest test it must be made inside the bubble.
func NewPipes() *Pipes { return &Pipes{conns: make(chan net.Conn), closed: make(chan struct{})} }

// Dial waits until a connection is accepted, and returns its near end, which is closed when the test ends.
func (p *Pipes) Dial(t testing.TB) net.Conn {
	near, far := net.Pipe()
	p.conns <- far
	t.Cleanup(func() { near.Close() })
	return near
}

// Accept is part of net.Listener.
func (p *Pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close is part of net.Listener.
func (p *Pipes) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// Addr is part of net.Listener.
func (p *Pipes) Addr() net.Addr { return &net.TCPAddr{} }
