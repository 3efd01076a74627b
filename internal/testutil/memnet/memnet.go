// Package memnet is an in-process network. Its listeners and connections behave like TCP, but need no ports or system
// calls. They therefore work inside a testing/synctest bubble, whose fake time advances while goroutines are blocked on
// them.
//
// A connection buffers up to maxUnread bytes in each direction, and releases its buffers while it is idle.
package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
)

const (
	// maxWaiting is a listener's accept backlog. Further connections block in Dial.
	maxWaiting = 128
	// firstDialerPort and lastDialerPort are the range of source ports.
	firstDialerPort, lastDialerPort = 32768, 60999
)

// Network is an isolated address space, separate from other Networks and from the host's network. The zero value is
// empty and ready to use.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*Listener
	dialers   uint16 // counter for assigning source ports; wraps around
}

// Listen listens on an IP address and an unused port. Port 0 selects the lowest free port.
func (n *Network) Listen(address string) (*Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, fmt.Errorf("memnet: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		for port := uint16(1); ; port++ {
			at = netip.AddrPortFrom(at.Addr(), port)
			if n.listeners[at] == nil {
				break
			}
			if port == firstDialerPort-1 {
				return nil, failed("listen", at, syscall.EADDRINUSE)
			}
		}
	}
	if n.listeners[at] != nil {
		return nil, failed("listen", at, syscall.EADDRINUSE)
	}
	l := &Listener{network: n, at: at, conns: make(chan *conn, maxWaiting), closed: make(chan struct{})}
	if n.listeners == nil {
		n.listeners = map[netip.AddrPort]*Listener{}
	}
	n.listeners[at] = l
	return l, nil
}

// DialContext connects to the listener at an address, or fails with "connection refused" if there is none. It has the
// signature of net.Dialer.DialContext; the network name is ignored.
func (n *Network) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, fmt.Errorf("memnet: no listener at %s: %w", address, err)
	}
	n.mu.Lock()
	l := n.listeners[at]
	from := netip.AddrPortFrom(at.Addr(), firstDialerPort+n.dialers)
	n.dialers = (n.dialers + 1) % (lastDialerPort - firstDialerPort + 1)
	n.mu.Unlock()
	if l == nil {
		return nil, failed("dial", at, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	near, far := pair(from, at)
	select {
	case l.conns <- far:
		select {
		case <-l.closed: // Close may have drained the queue before this connection was added
			l.resetWaiting()
		default:
		}
		return near, nil
	case <-l.closed:
		return nil, failed("dial", at, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	case <-ctx.Done():
		return nil, failed("dial", at, ctx.Err())
	}
}

func failed(op string, at netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
}

// Listener accepts the connections to one address.
type Listener struct {
	network *Network
	at      netip.AddrPort
	conns   chan *conn
	closed  chan struct{}
	once    sync.Once
}

// Accept returns the next connection, or net.ErrClosed after Close.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, failed("accept", l.at, net.ErrClosed)
	default:
	}
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, failed("accept", l.at, net.ErrClosed)
	}
}

// Close releases the address, and resets the connections that have not been accepted.
func (l *Listener) Close() error {
	err := net.ErrClosed
	l.once.Do(func() {
		l.network.mu.Lock()
		delete(l.network.listeners, l.at)
		l.network.mu.Unlock()
		close(l.closed)
		err = nil
	})
	l.resetWaiting()
	return err
}

func (l *Listener) resetWaiting() {
	for {
		select {
		case c := <-l.conns:
			c.Reset()
		default:
			return
		}
	}
}

// Addr returns the address as a *net.TCPAddr.
func (l *Listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }
