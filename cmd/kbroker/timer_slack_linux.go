package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how long the kernel may delay the end of a sleep or timeout in this process. With a larger slack, the
// process wakes up less often.
const timerSlack = 4 * time.Millisecond

// setTimerSlack applies timerSlack to all threads. Later threads inherit it.
//
// A broker switches between idle and busy thousands of times a second, as requests arrive. Each time, the Go runtime's
// monitor thread (sysmon) wakes up and polls every 20 microseconds for blocked threads. With the default slack, this
// polling takes 10 to 20% of the broker's CPU time. The larger slack doesn't slow down fsync.
//
// The call stops the program until each thread has responded, so it must precede all disk I/O. It fails in a binary
// that was built with cgo, which then keeps the default slack.
func setTimerSlack() {
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}
