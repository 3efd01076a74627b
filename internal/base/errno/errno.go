// Package errno recognizes the errors of sockets and pipes on every system. On Windows, constants such as
// syscall.ECONNRESET are placeholders that no system call returns, so errors.Is doesn't find them.
package errno

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
)

// Is reports whether err is one of the given Unix errors, or this system's equivalent of one.
func Is(err error, codes ...syscall.Errno) bool {
	return slices.ContainsFunc(codes, func(code syscall.Errno) bool {
		return errors.Is(err, code) || (runtime.GOOS == "windows" && isOnWindows(err, code))
	})
}

func isOnWindows(err error, code syscall.Errno) bool {
	got, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		return false
	}
	unix, known := fromWindows[got]
	return known && unix == code
}

var fromWindows = map[syscall.Errno]syscall.Errno{
	64:    syscall.ECONNRESET,   // ERROR_NETNAME_DELETED
	109:   syscall.EPIPE,        // ERROR_BROKEN_PIPE
	232:   syscall.EPIPE,        // ERROR_NO_DATA
	233:   syscall.EPIPE,        // ERROR_PIPE_NOT_CONNECTED
	10024: syscall.EMFILE,       // WSAEMFILE
	10048: syscall.EADDRINUSE,   // WSAEADDRINUSE
	10053: syscall.ECONNABORTED, // WSAECONNABORTED
	10054: syscall.ECONNRESET,   // WSAECONNRESET
	10055: syscall.ENOBUFS,      // WSAENOBUFS
	10057: syscall.ENOTCONN,     // WSAENOTCONN
	10058: syscall.EPIPE,        // WSAESHUTDOWN
	10060: syscall.ETIMEDOUT,    // WSAETIMEDOUT
	10061: syscall.ECONNREFUSED, // WSAECONNREFUSED
}
