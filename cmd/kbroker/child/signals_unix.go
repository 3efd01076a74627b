//go:build unix

package child

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

var caughtSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1,
	syscall.SIGUSR2}

// reachesCommand reports whether the command has presumably received a signal too. A terminal sends Ctrl-C to its
// whole foreground process group, and a second SIGINT would make test runners skip their cleanup.
func reachesCommand(s os.Signal) bool {
	if s != syscall.SIGINT && s != syscall.SIGQUIT {
		return false
	}
	for _, stream := range []int{syscall.Stdin, syscall.Stdout, syscall.Stderr} {
		if foreground, err := unix.IoctlGetInt(stream, unix.TIOCGPGRP); err == nil {
			return foreground == syscall.Getpgrp()
		}
	}
	return false
}
