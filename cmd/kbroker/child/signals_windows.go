package child

import (
	"os"
	"syscall"
)

var caughtSignals = []os.Signal{os.Interrupt, syscall.SIGTERM}

// reachesCommand is always true, because Windows sends console events to all processes of the console.
func reachesCommand(os.Signal) bool { return true }
