package coord

import (
	"cmp"
	"slices"
	"sync"
)

const (
	// parallelOpens limits how many logs are opened concurrently for loading. After a crash, opening includes log
	// recovery.
	parallelOpens = 8
	// parallelLongLoads limits the concurrent loads of logs larger than shortLogBytes. Such loads do not count towards
	// Config.ParallelLoads.
	parallelLongLoads = 2
	// shortLogBytes is the size above which a log counts as large. A log of this size is expected to load within 100 ms.
	shortLogBytes = 16 << 20
)

// loadQueues schedules shard loads. Large logs have a separate queue, ordered by size, so that the many small shards
// don't have to wait for the few that take seconds to load.
type loadQueues struct {
	openings, short chan struct{}
	long            longLoadQueue
}

func newLoadQueues(parallel int) *loadQueues {
	return &loadQueues{openings: make(chan struct{}, parallelOpens), short: make(chan struct{}, parallel),
		long: longLoadQueue{free: parallelLongLoads}}
}

// acquire opens a log, and waits for a slot in the queue for logs of its size. The caller must call release after the
// load. If the channel canceled is closed before a slot is free, acquire returns nil. For a large log, acquire calls
// isLong before it waits.
func (l *loadQueues) acquire(log Log, canceled <-chan struct{}, isLong func()) (release func()) {
	if !acquireSlot(l.openings, canceled) {
		return nil
	}
	bytes := openedSize(log)
	<-l.openings
	if bytes > shortLogBytes {
		isLong()
		return l.long.acquire(bytes, canceled)
	}
	if !acquireSlot(l.short, canceled) {
		return nil
	}
	return func() { <-l.short }
}

// openedSize opens a log and returns its size in bytes. If the log can't be opened, it returns 0 and leaves it to the
// load to report the error.
func openedSize(log Log) int64 {
	if l, ok := log.(interface{ Size() int64 }); ok {
		return l.Size()
	}
	return 0
}

func acquireSlot(slots chan struct{}, canceled <-chan struct{}) bool {
	// A select chooses at random if both channels are ready, and a canceled load would then open its log by chance.
	select {
	case <-canceled:
		return false
	default:
	}
	select {
	case slots <- struct{}{}:
		return true
	case <-canceled:
		return false
	}
}

// longLoadQueue limits the concurrent loads of large logs, and runs the smallest first.
type longLoadQueue struct {
	mu      sync.Mutex
	free    int
	waiting []*longLoad // sorted by size
}

type longLoad struct {
	bytes int64
	ready chan struct{} // closed when the load may begin
}

func (l *longLoadQueue) acquire(bytes int64, canceled <-chan struct{}) (release func()) {
	load := &longLoad{bytes: bytes, ready: make(chan struct{})}
	l.mu.Lock()
	// Insert after loads of the same size.
	at, _ := slices.BinarySearchFunc(l.waiting, bytes+1, func(w *longLoad, n int64) int { return cmp.Compare(w.bytes, n) })
	l.waiting = slices.Insert(l.waiting, at, load)
	l.startWaiting()
	l.mu.Unlock()
	select {
	case <-load.ready:
		return l.release
	case <-canceled:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.waiting, load); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else { // the load was granted a slot in the meantime
		l.free++
		l.startWaiting()
	}
	return nil
}

func (l *longLoadQueue) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free++
	l.startWaiting()
}

// startWaiting starts the first waiting loads, up to the limit. The caller holds l.mu.
func (l *longLoadQueue) startWaiting() {
	for l.free > 0 && len(l.waiting) > 0 {
		close(l.waiting[0].ready)
		l.waiting = slices.Delete(l.waiting, 0, 1)
		l.free--
	}
}
