package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/config"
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

// exitHangup is the exit code after a clean stop by SIGHUP: 128 plus the signal's number, as Kafka's.
const exitHangup exitCode = 129

// errHangup is the cause of a context that SIGHUP has canceled.
var errHangup = errors.New("received SIGHUP")

// outliveTerminal runs a broker so that the loss of its terminal, or of its log's reader, is no crash. SIGPIPE has no
// effect. SIGHUP cancels the context, unless it is ignored, as under nohup. It never counts as a second signal, because
// a closing terminal and its shell both send it.
func outliveTerminal(run brokerFunc) brokerFunc {
	return func(ctx context.Context, cfg *config.Config, log *slog.Logger) error {
		// Both stay in effect until the process exits, because main may still print an error.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		hangups := make(chan os.Signal, 1)
		if !signal.Ignored(syscall.SIGHUP) {
			signal.Notify(hangups, syscall.SIGHUP)
		}

		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		go func() {
			select {
			case <-hangups:
				cancel(errHangup)
			case <-ctx.Done():
			}
		}()

		err := run(ctx, cfg, log)
		if err == nil && errors.Is(context.Cause(ctx), errHangup) {
			return exitHangup
		}
		return err
	}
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
