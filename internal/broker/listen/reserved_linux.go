package listen

import (
	"net"

	"golang.org/x/sys/unix"
)

// Keep prevents other programs from taking reserved addresses. On Linux, a program that sets SO_REUSEADDR, as
// most servers do, can bind an address that is already bound, as long as no socket listens on it. The first socket to
// listen gets the address.
//
// To prevent that, each reserved socket listens for a few microseconds and then clears SO_REUSEADDR. A client that
// connects at that moment has its connection reset. None of this needs a privilege.
func (reserved Reserved) Keep() error {
	for _, r := range reserved {
		if _, port, err := net.SplitHostPort(r.address); err != nil || port == "0" || r.injected != nil {
			// Skip an ephemeral port. The kernel would release it when the socket stops listening, and no other program is
			// configured to use it anyway.
			continue
		}
		if err := keepAddress(r.socket.fd); err != nil {
			return Error(r.setting, r.address, err, FreeAddressRemedy)
		}
	}
	return nil
}

// keepAddress protects the address of one socket.
func keepAddress(fd int) error {
	if err := unix.Listen(fd, 0); err != nil {
		return err
	}
	// An emulator of Linux may be unable to stop listening. The address is protected then too, and clients wait in the
	// backlog until the broker is ready.
	_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0)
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
