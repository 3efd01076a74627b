package peers

import (
	"errors"
	"syscall"
)

// Winsock error numbers for connections. On Windows, the corresponding constants in package syscall are placeholders
// that no system call returns. On other systems, no error has these numbers.
const (
	winsockReset   = syscall.Errno(10054)
	winsockRefused = syscall.Errno(10061)
)

// connectionRefused reports whether err means that nothing is listening on the port.
func connectionRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, winsockRefused)
}

// connectionReset reports whether the other process dropped a connection that it had accepted.
func connectionReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, winsockReset)
}
