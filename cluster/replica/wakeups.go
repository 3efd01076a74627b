package replica

// wakeups collects the watchers and waiters to call once no lock is held. It lives on the caller's stack; up to four
// watchers need no allocation.
type wakeups struct {
	readable        int64 // bytes that became readable; 0 means that watchers must check the partition
	epoch           int32 // leader epoch of the append
	propose         bool  // request an ISR change
	abandoned       bool  // report abandoned epochs
	singlePartition bool  // no other partition is part of the same request
	err             error // result for the waiters; nil means committed
	waiters         []*commitWaiter
	n               int
	few             [4]Watcher
	more            []Watcher
}

func (w *wakeups) add(x Watcher) {
	if w.n < len(w.few) {
		w.few[w.n] = x
		w.n++
		return
	}
	w.more = append(w.more, x)
}

// wake calls the collected waiters and watchers. No lock is held.
func (p *Partition) wake(w *wakeups) {
	if len(w.waiters) > 0 {
		err := w.err
		if err == nil {
			err = p.state.Load().afterCommit()
		}
		for _, waiter := range w.waiters {
			waiter.done(err)
		}
	}
	mayServe := w.singlePartition && len(w.more) == 0
	for _, x := range w.few[:w.n] {
		x.Wake(w.readable, mayServe)
	}
	for _, x := range w.more {
		x.Wake(w.readable, mayServe)
	}
	if w.propose && p.host.OnISRChange != nil {
		p.host.OnISRChange(p)
	}
	if w.abandoned && p.host.OnAbandonedEpochs != nil {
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
