package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// duplicateSignalWindow is the period after the first signal during which further signals count as duplicates.
// Duplicates are common: timeout(1) signals both the process and its group, and Ctrl-C arrives from both the terminal
// and make(1). On a busy machine the duplicate may be late.
const duplicateSignalWindow = time.Second

// signalContext returns a context that is canceled by SIGINT or SIGTERM. If a second signal arrives after
// duplicateSignalWindow, the process exits immediately.
func signalContext() context.Context {
	ctx, stop := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		stop()
		again := awaitSecondSignal(signals)
		fmt.Fprintf(os.Stderr, "kbroker: received a second signal (%v), exiting immediately; the next start will run recovery\n", again)
		os.Exit(1)
	}()
	return ctx
}

// ignoreInterrupts makes Ctrl-C have no effect. signal.Ignore only disconnects signalContext: Windows terminates a
// process unless some channel receives the signal.
func ignoreInterrupts() {
	signal.Ignore(os.Interrupt)
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
}

// awaitSecondSignal waits for a signal that comes more than duplicateSignalWindow after the first one.
func awaitSecondSignal(signals <-chan os.Signal) os.Signal {
	first := time.Now()
	for {
		if again := <-signals; time.Since(first) > duplicateSignalWindow {
			return again
		}
	}
}
