package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// maxPacketBytes is the largest packet that is read.
	maxPacketBytes = 1 << 16
	// packetBufferBytes is the requested size of the UDP receive buffer.
	packetBufferBytes = 1 << 20
	// portTries is the number of attempts to find a port that is free for both TCP and UDP.
	portTries = 20
	// acceptBackoff is the backoff after a failed accept, for example if file descriptors have run out.
	acceptBackoff = 50 * time.Millisecond
)

// Sockets are the TCP and the UDP socket for gossip. They have the same port number.
type Sockets struct {
	tcp net.Listener
	udp net.PacketConn
}

// Listen binds HOST:PORT for TCP and UDP. An empty host means all interfaces, port 0 any free port.
func Listen(ctx context.Context, address string) (*Sockets, error) {
	var config net.ListenConfig
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	for range portTries {
		tcp, listenErr := config.Listen(ctx, "tcp", address)
		if listenErr != nil {
			return nil, listenErr
		}
		bound := tcp.Addr().(*net.TCPAddr).Port
		udp, listenErr := config.ListenPacket(ctx, "udp", net.JoinHostPort(host, strconv.Itoa(bound)))
		if listenErr == nil {
			if c, ok := udp.(*net.UDPConn); ok {
				_ = c.SetReadBuffer(packetBufferBytes) // best effort: the kernel may have a lower limit
			}
			return &Sockets{tcp, udp}, nil
		}
		tcp.Close()
		err = listenErr
		if port != "0" || !errno.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return nil, err
}

// Port returns the port number.
func (s *Sockets) Port() int { return s.tcp.Addr().(*net.TCPAddr).Port }

// Close closes both sockets.
func (s *Sockets) Close() error { return errors.Join(s.tcp.Close(), s.udp.Close()) }

// transport carries memberlist's packets and streams over the sockets.
type transport struct {
	sockets   *Sockets
	advertise netip.AddrPort
	packets   chan *memberlist.Packet
	streams   chan net.Conn
	open      openStreams
	ctx       context.Context
	stop      context.CancelFunc
	running   sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// newTransport returns a transport. It runs until Shutdown, even if ctx is done, because the leave message is broadcast
// after ctx is done.
func newTransport(ctx context.Context, s *Sockets, advertise netip.AddrPort) *transport {
	t := &transport{sockets: s, advertise: advertise, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	t.ctx, t.stop = context.WithCancel(context.WithoutCancel(ctx))
	return t
}

func (t *transport) start() {
	t.running.Go(t.accept)
	t.running.Go(t.receive)
}

func (t *transport) accept() {
	for {
		conn, err := t.sockets.tcp.Accept()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			wake.Sleep(t.ctx, acceptBackoff)
			continue
		}
		s := newStream(conn, &t.open)
		if excess := t.open.add(s); excess != nil {
			_ = excess.Close()
		}
		select {
		case t.streams <- s:
		case <-t.ctx.Done():
			_ = s.Close()
		}
	}
}

func (t *transport) receive() {
	buffer := make([]byte, maxPacketBytes)
	for {
		n, from, err := t.sockets.udp.ReadFrom(buffer)
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			continue // the error affects only one packet, such as ICMP port unreachable
		}
		if n == 0 {
			continue
		}
		p := &memberlist.Packet{Buf: append([]byte(nil), buffer[:n]...), From: from, Timestamp: time.Now()}
		select {
		case t.packets <- p:
		case <-t.ctx.Done():
			return
		}
	}
}

// FinalAdvertiseAddr returns the advertised address.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.advertise.Addr().Unmap().AsSlice(), int(t.advertise.Port()), nil
}

// WriteTo sends a packet.
func (t *transport) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return time.Time{}, fmt.Errorf("sending gossip to %q: %w", address, err)
	}
	_, err = t.sockets.udp.WriteTo(b, net.UDPAddrFromAddrPort(to))
	return time.Now(), err
}

// WriteToAddress is like WriteTo.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// PacketCh delivers the packets that arrive.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// DialTimeout opens a stream.
func (t *transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	d := net.Dialer{Timeout: min(timeout, dialTimeout)}
	if at, ok := t.sockets.udp.LocalAddr().(*net.UDPAddr); ok && at.IP.IsLoopback() {
		d.LocalAddr = &net.TCPAddr{IP: at.IP} // use the same source address as for packets
	}
	conn, err := d.DialContext(t.ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return newStream(conn, nil), nil
}

// DialAddressTimeout is like DialTimeout.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

// StreamCh delivers inbound streams.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown closes the sockets and waits for the goroutines that read them.
func (t *transport) Shutdown() error {
	t.stop()
	err := t.sockets.Close()
	t.running.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
