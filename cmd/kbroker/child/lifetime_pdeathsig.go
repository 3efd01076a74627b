//go:build linux || freebsd

package child

import (
	"os/exec"
	"syscall"
)

// tieToParent makes the command receive SIGTERM if this process is killed.
func tieToParent(cmd *exec.Cmd) (release func()) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return func() {}
}
