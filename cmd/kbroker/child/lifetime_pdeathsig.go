//go:build linux || freebsd

package child

import "syscall"

// tieToParent makes the command receive SIGTERM if this process is killed.
func tieToParent() (attributes *syscall.SysProcAttr, release func()) {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}, func() {}
}
