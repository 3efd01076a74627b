package listen

import (
	"context"
	"net"
	"net/netip"
	"runtime"
	"syscall"
	"time"
)

const kernelRejectsOverlap = runtime.GOOS == "linux"

// overlapTimeout limits a connection attempt of isServed. The kernel responds at once, unless a firewall drops
// the packet.
const overlapTimeout = time.Second

// checkOverlapBeforeBind is checkOverlap for a net.ListenConfig, which has resolved the address by then.
func checkOverlapBeforeBind(network, address string, _ syscall.RawConn) error {
	local, err := net.ResolveTCPAddr("tcp", address)
	if err != nil || local.Port == 0 {
		return err
	}

	isWildcard := local.IP == nil || local.IP.IsUnspecified()
	switch {
	case !isWildcard:
		return checkOverlap(local.AddrPort().Addr().Unmap(), local.Port, false)
	case network == "tcp6": // Go binds both address families, also for 0.0.0.0
		return checkOverlap(netip.IPv6Unspecified(), local.Port, true)
	}
	return checkOverlap(netip.IPv4Unspecified(), local.Port, false)
}

// isServed reports whether another program accepts the local clients that a socket at this address would get. It only
// connects, because listening on a wildcard would make a firewall ask the user.
func isServed(a netip.Addr, port int, dual bool) bool {
	accepts := func(a netip.Addr) bool { return acceptsConnections(netip.AddrPortFrom(a, uint16(port))) }
	v4, loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()
	if a.Is4() {
		loopback = v4
	}

	switch {
	case a.IsLoopback():
		return accepts(a)
	case !a.IsUnspecified():
		// Only a wildcard can overlap, and that includes loopback, the only place where Windows rejects without delay.
		return accepts(loopback) && accepts(a)
	case dual && a.Is6():
		return accepts(v4) || accepts(loopback)
	}
	return accepts(loopback)
}

func acceptsConnections(address netip.AddrPort) bool {
	conn, err := (&net.Dialer{Timeout: overlapTimeout}).DialContext(context.Background(), "tcp", address.String())
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
