package kafka

import (
	"os"
	"os/signal"
	"syscall"
)

// watchSignals returns a function that adjusts a tool's exit code to match the JVM's: 130 after Ctrl-C, and 143 after
// SIGTERM. With these codes, interrupting the tool also stops the calling script. A closed pipe, as in "kafka-topics
// --list | grep -q orders", is not a failure.
func watchSignals() (exitCode func(int) int) {
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	return func(code int) int {
		// When Stop returns, all pending signals have been delivered to the channel.
		signal.Stop(signals)
		select {
		case s := <-signals:
			if n, ok := s.(syscall.Signal); ok {
				return 128 + int(n)
			}
		default:
		}
		return code
	}
}
