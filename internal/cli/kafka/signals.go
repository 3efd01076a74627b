package kafka

import (
	"os"
	"os/signal"
	"syscall"
)

// watchSignals returns what makes the exit code of the code that a tool ended with, as the JVM does: 130 after Ctrl-C
// and 143 after SIGTERM, so that a script ends with its tool. A reader that goes, as in "kafka-topics --list | grep -q
// orders", is no failure.
func watchSignals() (exitCode func(int) int) {
	signal.Ignore(syscall.SIGPIPE)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	return func(code int) int {
		signal.Stop(signals) // what was on its way has arrived then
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
