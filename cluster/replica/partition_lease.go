package replica

// LeaseEnded fails all requests that are waiting on this node as the leader: another node may lead the partition by
// now, and this one may be the last to learn it. Appended records stay, and may still be committed.
func (p *Partition) LeaseEnded() {
	var w wakeups
	p.mu.Lock()
	if p.leads {
		w.err = ErrNotLeader
		w.waiters = p.waiters.takeAll(w.waiters)
		p.collectWatchers(&w)
	}
	p.mu.Unlock()
	p.wake(&w)
}
