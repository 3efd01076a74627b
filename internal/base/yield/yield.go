// Package yield lets a bulk transfer give way to short requests.
//
// A goroutine that copies megabytes to or from a fast socket never blocks, and delays other connections in two ways.
// If its thread was the one that polled the network, Go doesn't start another poller, even with processors idle. And
// the kernel lets the thread finish its time slice before it runs one that has just woken up on the same core.
package yield

import (
	"runtime"
	"sync"
	"time"
)

// EveryBytes is how much a transfer should copy between two calls of Yield. That takes about as long as a small
// request.
const EveryBytes = 128 << 10

const (
	// slowYield is the duration from which a yield must have gone to other bulk work, not to a short request.
	slowYield = time.Millisecond
	// Slow yields may take 1/slowShare of the time, averaged over slowWindow. Without this limit, a transfer on a
	// saturated machine would lose a whole time slice for every EveryBytes.
	slowShare  = 20
	slowWindow = time.Second
)

// Yielder limits the time that a group of transfers gives away. The zero value is ready for concurrent use.
type Yielder struct {
	mu       sync.Mutex
	resumeAt time.Time // no yields before this time
}

// Yield lets waiting goroutines and threads run, unless that has recently taken too long.
func (y *Yielder) Yield() { y.limit(yieldProcessor) }

func yieldProcessor() {
	runtime.Gosched() // also wakes an idle processor, which polls the network
	yieldThread()
}

func (y *Yielder) limit(yield func()) {
	began := time.Now()
	y.mu.Lock()
	suspended := began.Before(y.resumeAt)
	y.mu.Unlock()
	if suspended {
		return
	}
	yield()
	took := time.Since(began)
	if took < slowYield {
		return
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	// The upper bound keeps one pause of the whole process from suspending yields for long.
	debt := max(y.resumeAt.Sub(began), -slowWindow) + slowShare*took
	y.resumeAt = began.Add(min(debt, slowWindow))
}
