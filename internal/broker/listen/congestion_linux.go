package listen

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// chooseCongestionControl makes a socket on a loopback address use reno. BBR paces even loopback traffic, with timers
// that double the CPU time of a large fetch. Every Linux has reno and lets any user choose it. A failure only costs
// speed, so it is ignored.
//
// It must be called before the socket listens: a connection that has started with BBR stays paced.
func chooseCongestionControl(fd uintptr, a netip.Addr) {
	if a.IsLoopback() {
		_ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "reno")
	}
}
