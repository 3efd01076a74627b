//go:build !portable

package yield

import "syscall"

// yieldThread uses Syscall, not RawSyscall, so that Go can give the processor to another thread during a long wait.
func yieldThread() {
	_, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) // it can't fail
}
