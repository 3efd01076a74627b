package main

import (
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// timerSlack is how long the kernel may delay the end of a sleep or timeout in this process. With a larger slack, the
// process wakes up less often.
const timerSlack = 4 * time.Millisecond

// reexecWithTimerSlack re-executes the program with a larger timer slack.
//
// A broker in a cluster switches between idle and busy thousands of times a second, as records and follower fetches
// arrive. Each time, the Go runtime's monitor thread (sysmon) wakes up and polls every 20 microseconds for blocked
// threads. With the default slack, this polling takes 20% of the broker's CPU time. The larger slack doesn't slow down
// fsync: in a benchmark, three brokers with --durability fsync had 20% more throughput with it.
//
// A thread inherits its slack from the thread that created it, and the Go runtime creates the monitor thread before any
// code of this program runs. The program therefore sets the slack and executes itself again in the same process. If
// that fails, it continues with the default slack.
func reexecWithTimerSlack() {
	runtime.LockOSThread() // Exec keeps the slack of the thread that calls it
	defer runtime.UnlockOSThread()
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(slack) >= timerSlack {
		return
	}
	program, err := os.Executable()
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0) != nil {
		return
	}
	// Restore the default action for SIGINT and SIGTERM during Exec. Otherwise Exec could interrupt the Go runtime's
	// signal handler, and the signal would be lost.
	defaultAction := new([64]byte) // as large as any system's struct sigaction
	handlers := map[syscall.Signal]*[64]byte{syscall.SIGINT: {}, syscall.SIGTERM: {}}
	for s, handler := range handlers {
		sigaction(s, defaultAction, handler)
	}
	_ = syscall.Exec(program, os.Args, os.Environ())
	for s, handler := range handlers {
		sigaction(s, handler, nil)
	}
}

// sigaction sets the kernel's action for a signal, and stores the previous action in *before.
func sigaction(s syscall.Signal, action, before *[64]byte) {
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(action)),
		uintptr(unsafe.Pointer(before)), 8, 0, 0)
}
