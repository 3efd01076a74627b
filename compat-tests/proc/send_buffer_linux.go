package proc

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// LimitSendBuffers sets SO_SNDBUF for the Kafka connections that the process accepts from now on. On loopback, Linux
// otherwise lets each buffer grow to megabytes, so that a broker hardly waits for a slow client. It needs no root, but
// a container's seccomp profile may forbid pidfd_getfd.
func (b *Broker) LimitSendBuffers(bytes int) error {
	process, err := unix.PidfdOpen(b.Pid(), 0)
	if err != nil {
		return fmt.Errorf("pidfd_open: %w", err)
	}
	defer unix.Close(process)

	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", b.Pid()))
	if err != nil {
		return err
	}
	for _, entry := range open {
		number, _ := strconv.Atoi(entry.Name())
		fd, err := unix.PidfdGetfd(process, number, 0)
		if errors.Is(err, unix.EBADF) {
			continue // closed since it was listed
		}
		if err != nil {
			return fmt.Errorf("pidfd_getfd: %w", err)
		}

		if listensOn(fd, b.listen) {
			return errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, bytes), unix.Close(fd))
		}
		unix.Close(fd)
	}
	return fmt.Errorf("the broker has no socket that listens on %s", b.listen)
}

// listensOn reports whether a descriptor is a socket that listens on an IPv4 address.
func listensOn(fd int, addr string) bool {
	if listens, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err != nil || listens == 0 {
		return false
	}
	name, _ := unix.Getsockname(fd)
	local, ok := name.(*unix.SockaddrInet4)
	return ok && netip.AddrPortFrom(netip.AddrFrom4(local.Addr), uint16(local.Port)).String() == addr
}
