package proc

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// start starts a process under a seccomp filter that suspends each of its fsyncs until this process lets it continue.
// That needs Linux 5.19, but no privileges and no tracer, so signals and exit codes work as usual. exited must be
// closed when the process has exited.
func (d *slowDisk) start(cmd *exec.Cmd, exited <-chan struct{}) error {
	started := make(chan error)
	go func() {
		// A filter belongs to a thread and its children, and can't be removed. The thread stays locked, so that it ends
		// with this goroutine.
		runtime.LockOSThread()
		listener, err := interceptSyncs()
		if err != nil {
			started <- fmt.Errorf("installing the seccomp filter that delays fsyncs: %w", err)
			return
		}
		if err := cmd.Start(); err != nil {
			started <- errors.Join(err, unix.Close(listener))
			return
		}
		go d.serve(listener, exited)
		started <- nil
	}()
	return <-started
}

// interceptSyncs installs the filter on the calling thread, and returns the descriptor that reports suspended calls.
func interceptSyncs() (listener int, _ error) {
	const jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the system call's number
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 3},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_SYNCFS, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// As with a real disk, only SIGKILL interrupts the wait.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// suspendedCall is the kernel's struct seccomp_notif.
type suspendedCall struct {
	id uint64
	_  [72]byte
}

// callVerdict is the kernel's struct seccomp_notif_resp.
type callVerdict struct {
	id    uint64
	_     [12]byte
	flags uint32
}

// exitCheckMillis is how often serve checks whether the process has exited.
const exitCheckMillis = 100

// serve lets each suspended call continue after the delay, until the process has exited.
func (d *slowDisk) serve(listener int, exited <-chan struct{}) {
	var waiting sync.WaitGroup
	defer func() {
		waiting.Wait()
		_ = unix.Close(listener) // nothing was written to it
	}()

	for {
		select {
		case <-exited:
			return
		default:
		}
		events := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(events, exitCheckMillis); err != nil || events[0].Revents&unix.POLLIN == 0 {
			continue
		}

		// Both ioctls fail if the call was interrupted meanwhile. It then needs no verdict.
		var call suspendedCall
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) != 0 {
			continue
		}
		delay := time.Duration(d.delay.Load())
		if delay > 0 {
			d.delayed.Add(1)
		}
		waiting.Go(func() {
			time.Sleep(delay)
			verdict := callVerdict{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			for ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&verdict)) == unix.EINTR {
				runtime.Gosched()
			}
		})
	}
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument))
	return errno
}
