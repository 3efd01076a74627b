//go:build !cgo

package main

import (
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSetTimerSlack_reaches_a_thread_that_already_runs(t *testing.T) {
	steps := make(chan int)
	go func() {
		runtime.LockOSThread()
		steps <- 0
		<-steps
		slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		steps <- slack
	}()
	<-steps
	setTimerSlack()
	steps <- 0
	if got := time.Duration(<-steps); got != timerSlack {
		t.Errorf("the other thread's slack is %v, want %v", got, timerSlack)
	}
}
