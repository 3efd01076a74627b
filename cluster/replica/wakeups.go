package replica

import "cmp"

// unknownBytes stands for a number of newly readable bytes that isn't known. It makes every waiting fetch check the
// partition, regardless of its fetch.min.bytes (see Watcher).
const unknownBytes = 0

// wakeups collects the callbacks that an operation has made due. They may call the partition again, so the operation
// fills a wakeups while it holds its locks, and passes it to Partition.wake once it has released them. It lives on the
// caller's stack; up to four watchers need no allocation.
type wakeups struct {
	waiters []*commitWaiter
	err     error // result for the waiters; nil means committed

	// The watchers are few[:numFew], followed by more.
	few      [4]Watcher
	numFew   int
	more     []Watcher
	readable int64 // bytes that became readable, or unknownBytes
	mayServe bool  // no other partition or sync waits for this goroutine

	isrChangeDue    bool // call Host.OnISRChange
	epochsAbandoned bool // call Host.OnAbandonedEpochs
}

func (w *wakeups) add(watcher Watcher) {
	if w.numFew < len(w.few) {
		w.few[w.numFew] = watcher
		w.numFew++
		return
	}
	w.more = append(w.more, watcher)
}

// wake calls the collected waiters and watchers. No lock is held.
func (p *Partition) wake(w *wakeups) {
	if len(w.waiters) > 0 {
		err := w.err
		if err == nil {
			err = p.state.Load().afterCommit() // acks=all also fails if the ISR has become too small meanwhile
		}
		for _, waiter := range w.waiters {
			waiter.done(cmp.Or(err, p.checkStored(waiter.offset)))
		}
	}

	// Serving a fetch here delays the request that woke it, so that is limited to one partition and few watchers.
	mayServe := w.mayServe && len(w.more) == 0
	for _, watcher := range w.few[:w.numFew] {
		watcher.Wake(w.readable, mayServe)
	}
	for _, watcher := range w.more {
		watcher.Wake(w.readable, mayServe)
	}

	if w.isrChangeDue && p.host.OnISRChange != nil {
		p.host.OnISRChange(p)
	}
	if w.epochsAbandoned && p.host.OnAbandonedEpochs != nil {
		p.host.OnAbandonedEpochs()
	}
}

// WakeAll makes every watcher check the partition again.
func (p *Partition) WakeAll() {
	p.mu.Lock()
	var w wakeups
	p.watchers.collect(&w)
	p.mu.Unlock()
	p.wake(&w)
}

// Watch registers w to be woken whenever there may be more to read, until Unwatch is called. It is idempotent.
func (p *Partition) Watch(w Watcher) {
	p.mu.Lock()
	p.watchers.readers = p.watchers.readers.with(w)
	p.mu.Unlock()
}

// Unwatch removes a watcher. A call of Wake may still be running when Unwatch returns.
func (p *Partition) Unwatch(w Watcher) {
	p.mu.Lock()
	p.watchers.readers.remove(w)
	p.mu.Unlock()
}

// Changes returns a number that differs after each change of the partition's offsets or state that wakes its watchers.
// The end of a download from tiered storage is no such change.
func (p *Partition) Changes() uint32 { return p.watchers.changes.Load() }

// WatchEnd registers w to be woken when a follower's fetch may have a new result, for example because the log has grown
// or the high watermark has moved. The registration lasts until UnwatchEnd is called. WatchEnd is idempotent.
func (p *Partition) WatchEnd(w Watcher) {
	p.mu.Lock()
	p.watchers.followers = p.watchers.followers.with(w)
	p.mu.Unlock()
}

// UnwatchEnd undoes WatchEnd. A call of Wake may still be running when UnwatchEnd returns.
func (p *Partition) UnwatchEnd(w Watcher) {
	p.mu.Lock()
	p.watchers.followers.remove(w)
	p.mu.Unlock()
}
