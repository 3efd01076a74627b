package listen

import (
	"errors"
	"math"
	"net"

	"golang.org/x/sys/unix"
)

// Keep prevents other programs from taking reserved addresses. On Linux, a program that sets SO_REUSEADDR, as
// most servers do, can bind an address that is already bound, as long as no socket listens on it. The first socket to
// listen gets the address.
//
// To prevent that, each reserved socket listens briefly and then clears SO_REUSEADDR. While it listens, a socket filter
// drops all packets, so that no connection is accepted. A client that connects at that moment retransmits its SYN, and
// is then refused. Without the filter, the address stays unprotected: a connection that succeeds must be served.
func (reserved Reserved) Keep() error {
	for _, r := range reserved {
		if _, port, err := net.SplitHostPort(r.address); err != nil || port == "0" || r.injected != nil {
			// Skip an ephemeral port. The kernel would release it when the socket stops listening, and no other program is
			// configured to use it anyway.
			continue
		}
		if err := keepAddress(r.socket.fd, attachFilter, detachFilter); err != nil {
			return Error(r.setting, r.address, err, FreeAddressRemedy)
		}
	}
	return nil
}

// keepAddress protects the address of one socket. attach and detach are attachFilter and detachFilter.
func keepAddress(fd int, attach func(fd int, maxBytes uint32) error, detach func(fd int) error) error {
	if attach(fd, 0) != nil {
		return nil // recent kernels require a privilege for a filter on a TCP socket, and some emulators have no filters
	}
	err := errors.Join(unix.Listen(fd, 0), unix.Shutdown(fd, unix.SHUT_RDWR))
	if detach(fd) != nil {
		// qemu-user can't remove a filter, but it can replace it by one that passes everything.
		err = errors.Join(err, attach(fd, math.MaxUint32))
	}
	return errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0))
}

// attachFilter replaces a socket's filter by one that passes at most maxBytes of each packet.
func attachFilter(fd int, maxBytes uint32) error {
	filter := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: maxBytes}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &filter})
}

func detachFilter(fd int) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
}

// allowReuse sets SO_REUSEADDR again, so that listening succeeds even if connections of an earlier process are still in
// TIME_WAIT.
func allowReuse(reserved []reservation) {
	for _, r := range reserved {
		if r.injected != nil {
			continue
		}
		// The error is ignored, because any resulting problem is reported when the socket starts to listen.
		_ = unix.SetsockoptInt(r.socket.fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
}
