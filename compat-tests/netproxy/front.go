package netproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxStreams is how many connections a front may have at the same time. Further ones are reset.
	maxStreams = 4096
	// dialTimeout bounds how long the backend may take to accept; it is on the same machine.
	dialTimeout = 5 * time.Second
	// pollInterval is how often a front checks whether its backend listens again.
	pollInterval = 10 * time.Millisecond
	// maxPackets is how many packets may be delayed at the same time. Further ones are lost. packetBytes is the largest
	// packet.
	maxPackets  = 1024
	packetBytes = 64 << 10
)

// Front is an address that forwards to a backend.
type Front struct {
	n         *Network
	place     string
	otherwise string
	backend   string
	addr      string
	free      chan struct{} // a token for each connection that may be there
	dropped   atomic.Int64  // how many packets a link has not let pass

	mu       sync.Mutex
	listener net.Listener // nil while the backend is down
	closed   bool
	packets  net.PacketConn // nil where there are none
}

// Front forwards connections to addr (HOST:PORT, port 0 is any free one) to the backend, which is at place. Callers
// that Network.Place doesn't know count as being at otherwise.
func (n *Network) Front(addr, place, backend, otherwise string) (*Front, error) {
	f := &Front{n: n, place: place, otherwise: otherwise, backend: backend, addr: addr,
		free: make(chan struct{}, maxStreams)}
	if err := f.listen(); err != nil {
		return nil, err
	}
	f.addr = f.listener.Addr().String()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fronts[f] = struct{}{}
	return f, nil
}

// Addr is the address to which callers connect.
func (f *Front) Addr() string { return f.addr }

// Packets makes the front forward UDP packets, too.
func (f *Front) Packets() error {
	c, err := (&net.ListenConfig{}).ListenPacket(f.n.ctx, "udp", f.addr)
	if err != nil {
		return err
	}
	backend, err := net.ResolveUDPAddr("udp", f.backend)
	if err != nil {
		return errors.Join(err, c.Close())
	}
	f.mu.Lock()
	f.packets = c
	f.mu.Unlock()
	f.n.running.Go(func() { f.forward(c, backend) })
	return nil
}

// Down refuses new connections until the backend listens again. Open connections stay. Tests call it just before they
// kill the backend.
func (f *Front) Down() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.listener == nil || f.closed {
		return
	}
	_ = f.listener.Close()
	f.listener = nil
	f.n.running.Go(f.awaitBackend)
}

// IsDown reports whether the front refuses connections, because it has not seen the backend listen since Down.
func (f *Front) IsDown() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.listener == nil
}

func (f *Front) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	var err error
	if f.listener != nil {
		err = f.listener.Close()
	}
	if f.packets != nil {
		err = errors.Join(err, f.packets.Close())
	}
	return err
}

func (f *Front) listen() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return net.ErrClosed
	}
	l, err := (&net.ListenConfig{}).Listen(f.n.ctx, "tcp", f.addr)
	if err != nil {
		return fmt.Errorf("a front for %s: %w", f.backend, err)
	}
	f.listener = l
	f.n.running.Go(func() { f.accept(l) })
	return nil
}

// awaitBackend makes the front listen again as soon as the backend does.
func (f *Front) awaitBackend() {
	for wait(f.n.ctx.Done(), nil, pollInterval) {
		c, err := f.dial()
		if err != nil {
			continue
		}
		_ = c.Close()
		if err := f.listen(); err == nil || errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

func (f *Front) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(f.n.ctx, dialTimeout)
	defer cancel()
	return (&net.Dialer{}).DialContext(ctx, "tcp", f.backend)
}

func (f *Front) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		select {
		case f.free <- struct{}{}:
		default:
			abort(c)
			continue
		}
		f.n.running.Go(func() {
			defer func() { <-f.free }()
			f.serve(c)
		})
	}
}

func (f *Front) serve(c net.Conn) {
	caller := f.n.placeOf(addrOf(c.RemoteAddr()), f.otherwise)
	s := &stream{caller: caller, place: f.place, near: c, there: f.n.link(caller, f.place),
		back: f.n.link(f.place, caller), over: make(chan struct{}), ended: make(chan struct{})}
	f.n.mu.Lock()
	f.n.streams[s] = struct{}{}
	f.n.mu.Unlock()
	defer func() {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		delete(f.n.streams, s)
	}()
	there, _ := s.there.now()
	back, _ := s.back.now()
	if there.Mode == Reset || back.Mode == Reset || f.n.ctx.Err() != nil {
		s.reset()
		return
	}
	s.run(func() (net.Conn, error) {
		far, err := f.dial()
		if errors.Is(err, syscall.ECONNREFUSED) {
			f.Down()
		}
		return far, err
	})
}

// forward sends packets on to the backend, which sees the front's address as their sender. A backend that responds must
// identify the sender by other means, as memberlist does.
func (f *Front) forward(c net.PacketConn, backend net.Addr) {
	delayed := make(chan struct{}, maxPackets)
	buf := make([]byte, packetBytes)
	for {
		size, from, err := c.ReadFrom(buf)
		if err != nil {
			if f.n.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			continue // a refused packet shows as an error of a later read
		}
		rule, _ := f.n.link(f.n.placeOf(addrOf(from), f.otherwise), f.place).now()
		if rule.Mode != Pass {
			f.dropped.Add(1)
			continue
		}
		if rule.Delay == 0 {
			_, _ = c.WriteTo(buf[:size], backend) // UDP packets may be lost
			continue
		}
		select {
		case delayed <- struct{}{}:
		default:
			continue
		}
		packet := append([]byte(nil), buf[:size]...)
		f.n.running.Go(func() {
			defer func() { <-delayed }()
			if wait(f.n.ctx.Done(), nil, rule.Delay) {
				_, _ = c.WriteTo(packet, backend)
			}
		})
	}
}

func addrOf(a net.Addr) netip.Addr {
	switch a := a.(type) {
	case *net.TCPAddr:
		return a.AddrPort().Addr().Unmap()
	case *net.UDPAddr:
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
