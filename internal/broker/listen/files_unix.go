//go:build unix

package listen

import (
	"math"

	"golang.org/x/sys/unix"
)

// MaxOpenFiles returns how many files the process may have open. Go's runtime has already raised the soft limit to the
// hard one.
func MaxOpenFiles() (n int, known bool) {
	var l unix.Rlimit
	//nolint:unconvert // it is signed on some systems
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil || uint64(l.Cur) > math.MaxInt32 {
		return 0, false
	}
	return int(l.Cur), true
}
