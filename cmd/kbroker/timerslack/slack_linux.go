//go:build amd64 || arm64

package timerslack

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The signal handler reads these constants through go_asm.h.
const (
	slackNanos    = int64(4 * time.Millisecond)
	sysPrctl      = unix.SYS_PRCTL
	setTimerSlack = unix.PR_SET_TIMERSLACK
)

// slackSignal is a real-time signal that neither Go nor the C library uses.
const slackSignal = unix.Signal(40)

// Raise gives all threads of the process a timer slack of 4 ms. Later threads inherit it. It doesn't wait for the
// threads: each changes its slack before it continues with other work.
func Raise() error {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return fmt.Errorf("listing the threads: %w", err)
	}
	if err := installHandler(); err != nil {
		return fmt.Errorf("installing the signal handler: %w", err)
	}

	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err != nil {
			return fmt.Errorf("listing the threads: %w", err)
		}
		err = unix.Tgkill(os.Getpid(), id, slackSignal)
		hasExited := errors.Is(err, unix.ESRCH)
		if err != nil && !hasExited {
			return fmt.Errorf("signaling thread %d: %w", id, err)
		}
	}
	return nil
}

// signalAction is the kernel's struct sigaction.
type signalAction struct {
	handler  uintptr
	flags    uint64
	restorer uintptr
	mask     uint64
}

// installHandler replaces Go's handler of slackSignal. It keeps the rest of Go's action, so the new handler also runs
// on the thread's signal stack, with other signals blocked, and interrupted system calls are restarted.
func installHandler() error {
	var action signalAction
	if err := sigaction(nil, &action); err != nil {
		return err
	}
	action.handler = handlerAddress()
	return sigaction(&action, nil)
}

// sigaction sets the action of slackSignal to next, and stores the former action in previous. Either may be nil.
func sigaction(next, previous *signalAction) error {
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(slackSignal), uintptr(unsafe.Pointer(next)),
		uintptr(unsafe.Pointer(previous)), unsafe.Sizeof(next.mask), 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// handlerAddress returns the address of the signal handler, which calls prctl(PR_SET_TIMERSLACK, slackNanos).
func handlerAddress() uintptr
