//go:build amd64 || arm64

package timerslack

import (
	"errors"
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The signal handler reads these constants through go_asm.h.
//
//nolint:unused // the linter doesn't read assembly
const (
	sysPrctl      = unix.SYS_PRCTL
	setTimerSlack = unix.PR_SET_TIMERSLACK
)

// slackSignal is a real-time signal that neither Go nor the C library uses.
const slackSignal = unix.Signal(40)

// signalInfo is the kernel's siginfo_t, for a signal that carries a value.
type signalInfo struct {
	signal, errno, code int32
	_                   [3]int32
	value               int64
	_                   [96]byte
}

// codeQueued is SI_QUEUE.
const codeQueued = -1

// setSlack asks a thread to change its slack, which it does before it continues with other work. It needs
// installHandler. A thread that has exited is no error.
func setSlack(thread int, slack time.Duration) error {
	info := signalInfo{signal: int32(slackSignal), code: codeQueued, value: slack.Nanoseconds()}
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_TGSIGQUEUEINFO, uintptr(os.Getpid()), uintptr(thread),
		uintptr(slackSignal), uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 && !errors.Is(errno, unix.ESRCH) {
		return fmt.Errorf("signaling thread %d: %w", thread, errno)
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

// handlerAddress returns the address of the signal handler, which calls prctl(PR_SET_TIMERSLACK, signalInfo.value).
func handlerAddress() uintptr
