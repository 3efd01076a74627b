package coord

import (
	"cmp"
	"slices"
	"sync"
)

const (
	// parallelOpenings is how many logs may be opened at the same time to be loaded. After a crash, that includes their
	// recovery.
	parallelOpenings = 8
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
	return &loadQueues{openings: make(chan struct{}, parallelOpenings), short: make(chan struct{}, parallel),
		long: longLoadQueue{free: parallelLongLoads}}
}

// enter opens a log and waits until it may be loaded. The caller then calls leave. If over is closed first, leave is
// nil. isLong is called before the wait for a long load.
func (l *loadQueues) enter(log Log, over <-chan struct{}, isLong func()) (leave func()) {
	if !enterSlot(l.openings, over) {
		return nil
	}
	bytes := openedSize(log)
	<-l.openings
	if bytes > shortLogBytes {
		isLong()
		return l.long.enter(bytes, over)
	}
	if !enterSlot(l.short, over) {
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

func enterSlot(slots chan struct{}, over <-chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-over:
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
	turn  chan struct{} // closed when the load may begin
}

func (l *longLoadQueue) enter(bytes int64, over <-chan struct{}) (leave func()) {
	load := &longLoad{bytes: bytes, turn: make(chan struct{})}
	l.mu.Lock()
	// Behind those of the same size.
	at, _ := slices.BinarySearchFunc(l.waiting, bytes+1, func(w *longLoad, n int64) int { return cmp.Compare(w.bytes, n) })
	l.waiting = slices.Insert(l.waiting, at, load)
	l.next()
	l.mu.Unlock()
	select {
	case <-load.turn:
		return l.leave
	case <-over:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.waiting, load); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else { // it has reached the front of the queue meanwhile
		l.free++
		l.next()
	}
	return nil
}

func (l *longLoadQueue) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free++
	l.next()
}

// next starts the first waiting loads, up to the limit. l.mu is held.
func (l *longLoadQueue) next() {
	for l.free > 0 && len(l.waiting) > 0 {
		close(l.waiting[0].turn)
		l.waiting = slices.Delete(l.waiting, 0, 1)
		l.free--
	}
}
