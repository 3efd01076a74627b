package main

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// Windows can't pause a process with a signal. These values only have to differ from the signals that it has.
const sigStop, sigContinue = syscall.Signal(-1), syscall.Signal(-2)

// sendSignal ends a process, because Windows has no other signals for it.
func sendSignal(pid int, sig syscall.Signal) error {
	if sig == sigStop || sig == sigContinue {
		return errors.ErrUnsupported
	}
	p, err := os.FindProcess(max(pid, -pid))
	if err != nil {
		return err
	}
	return p.Kill()
}

func ownProcessGroup() *syscall.SysProcAttr { return nil }

// cpuTime returns 0: kperf measures other processes only on Linux.
func cpuTime(int) time.Duration { return 0 }
