//go:build unix

package listen

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// boundSocket is a socket that is bound to its address but doesn't listen yet.
type boundSocket struct {
	fd   int
	name string
}

// addressInUse reports whether the error means that another socket has the address.
func addressInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }

// bind binds a new socket to an address. The zero address means all interfaces, IPv4 and IPv6 where available.
func bind(a netip.Addr, port int) (boundSocket, error) {
	if a.IsValid() {
		return bindFamily(a, port, a.Is6() && a.IsUnspecified())
	}
	if s, err := bindFamily(netip.IPv6Unspecified(), port, true); err == nil || addressInUse(err) {
		return s, err
	}
	return bindFamily(netip.IPv4Unspecified(), port, false)
}

// bindOnlyIPv6 binds a new socket to all IPv6 addresses, to complement a separate socket for all IPv4 addresses.
func bindOnlyIPv6(port int) (boundSocket, error) {
	return bindFamily(netip.IPv6Unspecified(), port, false)
}

// bindFamily binds a new socket to one address. If dual is set, an IPv6 socket accepts IPv4, too.
func bindFamily(a netip.Addr, port int, dual bool) (boundSocket, error) {
	a = a.Unmap()
	if !kernelRejectsOverlap && port != 0 {
		if err := checkOverlap(a, port, dual); err != nil {
			return boundSocket{}, err
		}
	}
	return bindSocket(a, port, socketOptions{dual: dual, reuseAddress: true})
}

type socketOptions struct {
	dual         bool // an IPv6 socket accepts IPv4, too
	reuseAddress bool // SO_REUSEADDR
}

func bindSocket(a netip.Addr, port int, options socketOptions) (s boundSocket, err error) {
	family := unix.AF_INET
	var address unix.Sockaddr
	if a.Is4() {
		address = &unix.SockaddrInet4{Port: port, Addr: a.As4()}
	} else {
		zone, err := zoneIndex(a.Zone())
		if err != nil {
			return boundSocket{}, err
		}
		family, address = unix.AF_INET6, &unix.SockaddrInet6{Port: port, ZoneId: zone, Addr: a.As16()}
	}
	syscall.ForkLock.RLock()
	fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return boundSocket{}, err
	}
	defer func() {
		if err != nil {
			unix.Close(fd)
		}
	}()
	if options.reuseAddress {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			return boundSocket{}, err
		}
	}
	if family == unix.AF_INET6 {
		only := 1
		if options.dual {
			only = 0
		}
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only); err != nil {
			return boundSocket{}, err
		}
	}
	chooseCongestionControl(uintptr(fd), a)
	if err := unix.Bind(fd, address); err != nil {
		return boundSocket{}, err
	}
	return boundSocket{fd: fd, name: netip.AddrPortFrom(a, uint16(port)).String()}, nil
}

// zoneIndex returns the interface index for the zone of a link-local address.
func zoneIndex(zone string) (uint32, error) {
	if zone == "" {
		return 0, nil
	}
	if n, err := strconv.ParseUint(zone, 10, 32); err == nil {
		return uint32(n), nil
	}
	i, err := net.InterfaceByName(zone)
	if err != nil {
		return 0, err
	}
	return uint32(i.Index), nil
}

// port returns the port that the socket is bound to.
func (s boundSocket) port() int {
	address, err := unix.Getsockname(s.fd)
	if err != nil {
		return 0
	}
	switch a := address.(type) {
	case *unix.SockaddrInet4:
		return a.Port
	case *unix.SockaddrInet6:
		return a.Port
	}
	return 0
}

// listen starts to accept connections. It closes s; the listener has a copy of the socket.
func (s boundSocket) listen() (net.Listener, error) {
	defer s.close()
	if err := unix.SetNonblock(s.fd, true); err != nil {
		return nil, err
	}
	if err := unix.Listen(s.fd, unix.SOMAXCONN); err != nil {
		return nil, fmt.Errorf("can't listen on %s: %w", s.name, err)
	}
	dup, err := unix.Dup(s.fd)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(dup), s.name)
	defer f.Close()
	return net.FileListener(f)
}

func (s boundSocket) close() { unix.Close(s.fd) }
