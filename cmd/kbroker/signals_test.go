package main

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestSignals_of_one_second_are_one_wish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals, insisted := make(chan os.Signal, 2), make(chan os.Signal, 1)
		go func() { insisted <- awaitSecondSignal(signals) }()
		for _, after := range []time.Duration{0, 100 * time.Millisecond, 600 * time.Millisecond, 300 * time.Millisecond} {
			// The delays of the timeout command, of Ctrl-C under make, and of a slow machine.
			time.Sleep(after)
			signals <- syscall.SIGTERM
			synctest.Wait()
			if len(insisted) > 0 {
				t.Fatal("a signal that was told twice ended the process")
			}
		}
		time.Sleep(time.Millisecond)
		signals <- os.Interrupt
		if s := <-insisted; s != os.Interrupt {
			t.Errorf("%v", s)
		}
	})
}
