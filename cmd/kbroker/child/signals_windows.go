package child

import (
	"os"
	"os/signal"
	"syscall"
)

// relay passes nothing on, because Windows sends console events to all processes of the console.
type relay struct{}

// catchSignals makes this process outlive Ctrl-C, which it does only if some channel receives the signal.
func catchSignals() relay {
	signal.Reset(os.Interrupt, syscall.SIGTERM)
	signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM)
	return relay{}
}

func (relay) receivedEarly() (exit Exit, ok bool) { return Exit{}, false }
func (relay) relayTo(*os.Process)                 {}
func (relay) close()                              {}

// DieOfInterrupt does nothing, because the command's exit code already tells the caller about Ctrl-C.
func DieOfInterrupt() {}
