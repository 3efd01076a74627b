//go:build unix

package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const sigStop, sigContinue = syscall.SIGSTOP, syscall.SIGCONT

// sendSignal signals a process or, if pid is negative, a process group.
func sendSignal(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }

// ownProcessGroup returns the attributes that make a child the leader of a new process group.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// cpuTime returns how much CPU time a process has used, more exactly than /proc does.
func cpuTime(pid int) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &t) // the process's CPU clock ID, as clock_getcpuclockid computes it
	return time.Duration(t.Nano())
}
