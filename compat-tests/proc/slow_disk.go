package proc

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// SlowDisk adds a delay to every fsync of the processes that are started afterwards. Later calls change the delay, also
// for such a process that is already running. SlowDisk skips the test on systems other than Linux.
func (b *Broker) SlowDisk(t testing.TB, delay time.Duration) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can delay the system calls of a process")
	}
	if b.disk == nil {
		b.disk = &slowDisk{}
	}
	b.disk.delay.Store(int64(delay))
}

// DelayedSyncs returns how many fsyncs SlowDisk has delayed, in all of the broker's processes.
func (b *Broker) DelayedSyncs() int64 {
	if b.disk == nil {
		return 0
	}
	return b.disk.delayed.Load()
}

// slowDisk delays the fsyncs of a broker's processes. Concurrent fsyncs wait concurrently.
type slowDisk struct {
	delay   atomic.Int64 // a time.Duration
	delayed atomic.Int64
}
