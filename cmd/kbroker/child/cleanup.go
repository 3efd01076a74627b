package child

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

// cleanupTimeout is how long a cleanup may go on once the user has asked for the end.
const cleanupTimeout = 5 * time.Second

// CleanUp calls cleanup after the command has exited. After Run, signals have no effect, so a cleanup that hangs would
// need SIGKILL. If SIGINT has ended the command, or SIGINT or SIGTERM arrives, CleanUp waits only for cleanupTimeout.
// It then returns how this process should exit, and otherwise nil.
func CleanUp(exit Exit, cleanup func()) (abandoned *Exit) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	return awaitCleanup(exit, cleanup, signals)
}

func awaitCleanup(exit Exit, cleanup func(), signals <-chan os.Signal) (abandoned *Exit) {
	done := make(chan struct{})
	go func() {
		cleanup()
		close(done)
	}()

	if !exit.Interrupted {
		select {
		case <-done:
			return nil
		case s := <-signals:
			exit = killedBy(s.(syscall.Signal))
		}
	}
	select {
	case <-done:
		return nil
	case <-time.After(cleanupTimeout):
		return &exit
	}
}
