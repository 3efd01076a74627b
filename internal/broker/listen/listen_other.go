//go:build !unix

package listen

import (
	"context"
	"net"
	"net/netip"
	"syscall"

	"github.com/kbroker/kbroker/internal/base/errno"
)

// boundSocket is an address to listen on later. On these systems, Go can't bind a socket without listening on it, so
// the address is only checked, and another program may take it before the broker listens.
type boundSocket struct {
	network string
	address netip.AddrPort
}

// addressInUse reports whether the error means that another socket has the address.
func addressInUse(err error) bool { return errno.Is(err, syscall.EADDRINUSE) }

// checkOverlap returns an error for which addressInUse is true if another program accepts connections at an address.
// Windows binds 127.0.0.1:9092 beside another program's *:9092, and sends that program's local clients to the new
// socket.
func checkOverlap(a netip.Addr, port int, dual bool) error {
	if isServed(a, port, dual) {
		return syscall.EADDRINUSE
	}
	return nil
}

// bind checks that an address is free. If port is 0, it chooses a free port. The zero address means all interfaces,
// IPv4 and IPv6.
func bind(a netip.Addr, port int) (boundSocket, error) {
	if !a.IsValid() {
		a = netip.IPv6Unspecified()
	}
	if a.Unmap().Is4() {
		// With "tcp", Go would take the IPv6 port too for 0.0.0.0, although another listener may have it.
		return bindFamily("tcp4", a.Unmap(), port)
	}
	return bindFamily("tcp", a, port)
}

// bindOnlyIPv6 checks a port on all IPv6 addresses, to complement a separate socket for all IPv4 addresses.
func bindOnlyIPv6(port int) (boundSocket, error) {
	return bindFamily("tcp6", netip.IPv6Unspecified(), port)
}

func bindFamily(network string, a netip.Addr, port int) (boundSocket, error) {
	if port != 0 {
		if err := checkOverlap(a, port, network == "tcp"); err != nil {
			return boundSocket{}, err
		}
	}

	s := boundSocket{network: network, address: netip.AddrPortFrom(a, uint16(port))}
	l, err := s.listen()
	if err != nil {
		return boundSocket{}, err
	}
	defer l.Close()
	s.address = netip.AddrPortFrom(a, l.Addr().(*net.TCPAddr).AddrPort().Port())
	return s, nil
}

func (s boundSocket) port() int { return int(s.address.Port()) }
func (s boundSocket) close()    {}

func (s boundSocket) listen() (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(context.Background(), s.network, s.address.String())
}
