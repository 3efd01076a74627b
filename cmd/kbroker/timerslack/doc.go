// Package timerslack lets the kernel delay the end of this process's sleeps and timeouts, so that it wakes up less
// often.
//
// A broker switches between idle and busy thousands of times a second, as requests arrive. Each time, the Go runtime's
// monitor thread (sysmon) wakes up and polls every 20 microseconds for blocked threads. With Linux's default slack,
// this polling takes 10 to 20% of the broker's CPU time. The larger slack doesn't slow down fsync.
//
// Without privileges, a thread can change only its own slack, and the monitor thread starts before main and never runs
// a goroutine. syscall.AllThreadsSyscall would reach it, but fails in a binary that was built with cgo, which is Go's
// default wherever a C compiler is installed. So each thread gets a signal, and its handler makes the system call. The
// handler is written in assembly, because it runs outside the Go runtime.
package timerslack
