package peers

import (
	"syscall"

	"github.com/kbroker/kbroker/internal/base/errno"
)

// connectionRefused reports whether err means that nothing is listening on the port.
func connectionRefused(err error) bool { return errno.Is(err, syscall.ECONNREFUSED) }

// connectionReset reports whether the other process dropped a connection that it had accepted.
func connectionReset(err error) bool { return errno.Is(err, syscall.ECONNRESET, syscall.EPIPE) }
