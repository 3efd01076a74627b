package replica

// LeaseEnded fails all requests that are waiting on this node as the leader, because another node may have become the
// leader without this node's knowledge. Appended records are kept, and may still be committed.
func (p *Partition) LeaseEnded() {
	var w wakeups
	p.mu.Lock()
	if p.leads {
		w.err = ErrNotLeader
		w.waiters = p.waiters.takeAll(w.waiters)
		p.watchers.collect(&w)
	}
	p.mu.Unlock()
	p.wake(&w)
}
