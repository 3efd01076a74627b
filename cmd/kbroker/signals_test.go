package main

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestSignals_within_one_second_count_as_one(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals, insisted := make(chan os.Signal, 2), make(chan os.Signal, 1)
		go func() { insisted <- awaitSecondSignal(signals) }()
		for _, after := range []time.Duration{0, 100 * time.Millisecond, 600 * time.Millisecond, 300 * time.Millisecond} {
			// Typical delays of a duplicate signal: from timeout(1), from Ctrl-C under make, and on a slow machine.
			time.Sleep(after)
			signals <- syscall.SIGTERM
			synctest.Wait()
			if len(insisted) > 0 {
				t.Fatal("a signal that was repeated within a second counts as a second signal, want it ignored")
			}
		}
		time.Sleep(time.Millisecond)
		signals <- os.Interrupt
		if s := <-insisted; s != os.Interrupt {
			t.Errorf("the second signal: got %v, want an interrupt", s)
		}
	})
}
