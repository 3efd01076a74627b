package testkit

import (
	"net"
	"sync"
	"testing"
)

// Pipes is a listener whose connections are created by net.Pipe. They work inside a synctest bubble. Unlike those of
// memnet, they are unbuffered: a write blocks until the peer reads.
type Pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewPipes returns a listener. In a synctest test it must be created inside the bubble.
func NewPipes() *Pipes { return &Pipes{conns: make(chan net.Conn), closed: make(chan struct{})} }

// Dial waits until a connection is accepted, and returns the client side, which is closed when the test ends.
func (p *Pipes) Dial(t testing.TB) net.Conn {
	near, far := net.Pipe()
	p.conns <- far
	t.Cleanup(func() { near.Close() })
	return near
}

// Accept implements net.Listener.
func (p *Pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *Pipes) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// Addr implements net.Listener.
func (p *Pipes) Addr() net.Addr { return &net.TCPAddr{} }
