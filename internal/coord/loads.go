package coord

import (
	"cmp"
	"slices"
	"sync"
)

const (
	// parallelOpens is how many logs may be opened at the same time to be loaded. After a crash, that includes their
	// recovery.
	parallelOpens = 8
	// parallelLongLoads is how many shards with more than shortLogBytes may load at the same time, in addition to
	// Config.ParallelLoads others.
	parallelLongLoads = 2
	// shortLogBytes is the size of a log that loads within a tenth of a second.
	shortLogBytes = 16 << 20
)

// loadQueues decide when shards load, so that most groups needn't wait for the few shards that take seconds: these have
// their own queue, ordered by log length.
type loadQueues struct {
	openings, short chan struct{}
	long            longLoadQueue
}

func newLoadQueues(parallel int) *loadQueues {
	return &loadQueues{openings: make(chan struct{}, parallelOpens), short: make(chan struct{}, parallel),
		long: longLoadQueue{free: parallelLongLoads}}
}

// acquire opens a log and waits until it may be loaded. The caller then calls leave. If over is closed first, leave is
// nil. isLong is called before the wait for a long load.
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

// openedSize opens a log and returns its size in bytes. If the log can't be opened, that is 0; the load finds out why.
func openedSize(log Log) int64 {
	if l, ok := log.(interface{ Size() int64 }); ok {
		return l.Size()
	}
	return 0
}

func acquireSlot(slots chan struct{}, canceled <-chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-canceled:
		return false
	}
}

// longLoadQueue lets a few loads of long logs run at a time, the shortest first.
type longLoadQueue struct {
	mu      sync.Mutex
	free    int
	waiting []*longLoad // by size
}

type longLoad struct {
	bytes int64
	ready chan struct{} // closed when the load may begin
}

func (l *longLoadQueue) acquire(bytes int64, canceled <-chan struct{}) (release func()) {
	load := &longLoad{bytes: bytes, ready: make(chan struct{})}
	l.mu.Lock()
	// Behind those of the same size.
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
	} else { // it has reached the front of the queue meanwhile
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

// startWaiting starts the first waiting loads, up to the limit. l.mu is held.
func (l *longLoadQueue) startWaiting() {
	for l.free > 0 && len(l.waiting) > 0 {
		close(l.waiting[0].ready)
		l.waiting = slices.Delete(l.waiting, 0, 1)
		l.free--
	}
}
