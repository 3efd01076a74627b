//go:build unix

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

// overlapTimeout limits the connection attempt of checkOverlap. The kernel responds at once, unless a firewall drops
// the packet.
const overlapTimeout = time.Second

// checkOverlap returns an error for which addressInUse is true if another program accepts connections at an address.
//
// With SO_REUSEADDR, macOS and the BSDs bind 127.0.0.1:9092 beside another program's *:9092, and then send that
// program's local clients to the new socket. Without the option they reject this, but also a restart while connections
// are in TIME_WAIT. A connection attempt tells these two cases apart.
func checkOverlap(a netip.Addr, port int, dual bool) error {
	probe, err := bindSocket(a, port, socketOptions{dual: dual})
	if err == nil {
		probe.close()
		return nil
	}
	if !addressInUse(err) {
		return nil // the real bind reports it
	}

	for _, destination := range destinationsOf(a, dual) {
		if acceptsConnections(netip.AddrPortFrom(destination, uint16(port))) {
			return err
		}
	}
	return nil
}

func listenConfig() *net.ListenConfig {
	if kernelRejectsOverlap {
		return &net.ListenConfig{}
	}
	return &net.ListenConfig{Control: checkOverlapBeforeBind}
}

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

// destinationsOf returns the addresses at which clients on this machine reach a socket that is bound to a.
func destinationsOf(a netip.Addr, dual bool) []netip.Addr {
	v4, v6 := netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()
	switch {
	case !a.IsUnspecified():
		return []netip.Addr{a}
	case a.Is4():
		return []netip.Addr{v4}
	case dual:
		return []netip.Addr{v4, v6}
	}
	return []netip.Addr{v6}
}

func acceptsConnections(address netip.AddrPort) bool {
	conn, err := (&net.Dialer{Timeout: overlapTimeout}).DialContext(context.Background(), "tcp", address.String())
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
