// Package memnet is a network inside the process. Its listeners and connections behave like TCP's, but need no port and
// no system call, so they also work in the bubble of a testing/synctest test: a goroutine that waits for one of these
// connections lets the bubble's time move.
//
// A connection buffers up to maxUnread bytes in each direction, and holds no buffer while there are none.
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
	// maxWaiting is how many connections of a listener may wait for Accept. Further ones wait in Dial.
	maxWaiting = 128
	// firstDialerPort and lastDialerPort are the ports that dialers appear to come from.
	firstDialerPort, lastDialerPort = 32768, 60999
)

// Network has listeners at addresses of its own. Networks don't see each other, nor the machine's. The zero Network is
// empty and ready for use.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*Listener
	dialers   uint16 // how many ports of dialers are in use, or were, up to a full turn
}

// Listen listens at an address: an IP address with a port that nobody else listens at. Port 0 takes the lowest free
// one.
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

// DialContext connects to the listener at an address. Where there is none, the error is that of a port that refuses
// connections. It has the signature of net.Dialer.DialContext; the network's name is ignored.
func (n *Network) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, fmt.Errorf("memnet: there is nobody at %s: %w", address, err)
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
		case <-l.closed: // Close may have emptied the queue before this connection got in
			l.refuseWaiting()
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

// Close frees the address, and resets the connections that nobody has accepted.
func (l *Listener) Close() error {
	err := net.ErrClosed
	l.once.Do(func() {
		l.network.mu.Lock()
		delete(l.network.listeners, l.at)
		l.network.mu.Unlock()
		close(l.closed)
		err = nil
	})
	l.refuseWaiting()
	return err
}

func (l *Listener) refuseWaiting() {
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
