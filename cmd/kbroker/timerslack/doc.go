// Package timerslack lets the kernel delay the wakeups of the Go runtime's monitor thread (sysmon).
//
// A broker switches between idle and busy thousands of times a second, as requests arrive. Each time, the monitor wakes
// up and polls every 20 microseconds for blocked threads. With Linux's default slack, this polling takes 10 to 20% of
// the broker's CPU time. The larger slack doesn't slow down fsync.
//
// The threads that run goroutines must keep the default. One that looks for work sleeps for 3 microseconds before it
// steals a goroutine that has just become ready. With the slack, that sleep lasts milliseconds, and the runtime wakes
// no other thread in the meantime, so requests wait although a processor is free.
//
// Without privileges, a thread can change only its own slack, and the monitor starts before main and never runs a
// goroutine. So it gets a signal, whose handler makes the system call. The handler is written in assembly, because it
// runs outside the Go runtime. This works in builds with and without cgo.
package timerslack
