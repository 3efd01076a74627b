package replica

import (
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// Committed reports whether a record is committed, and enough replicas are in sync now. leaderEpoch is the epoch in
// which the record was appended (see AppendInfo) or found in the log.
func (p *Partition) Committed(offset int64, leaderEpoch int32) bool {
	// Load the high watermark before the state. If the state then shows that this node has led without interruption, the
	// high watermark can't have come from another leader.
	highWatermark := p.highWatermark.Load()
	s := p.state.Load()
	return highWatermark > offset && s.ledSince(leaderEpoch) && s.afterCommit() == nil
}

// AwaitCommitted calls done(nil) once the high watermark is above the given offset. It calls done with an error if that
// can no longer happen, or if too few replicas are in sync by then. leaderEpoch is the epoch in which the record was
// appended or found in the log. When this node stops being the leader, done is called with ErrNotLeader immediately,
// although the record may still be committed later.
//
// If the record is already committed, AwaitCommitted returns true and does not call done. Otherwise done may be called
// before AwaitCommitted returns. The returned function cancels the wait.
func (p *Partition) AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func()) {
	if p.Committed(offset, leaderEpoch) {
		return true, func() {}
	}
	w := &commitWaiter{offset: offset, done: done}
	l, err := p.Log()
	p.mu.Lock()
	if err == nil {
		err = l.Err()
	}
	if s := p.state.Load(); s.err != nil {
		err = s.err
	} else if err == nil && (!s.ledSince(leaderEpoch) || !p.host.mayLead()) {
		err = ErrNotLeader
	} else if err == nil {
		// Fail now if the ISR is too small, because the high watermark would not advance.
		err = s.afterCommit()
	}
	if err == nil && p.highWatermark.Load() <= offset {
		p.waiters.add(w)
		// Start an fsync, in case the record was appended with AppendRequest.Lazy and none has been started.
		p.startSync(l)
		p.mu.Unlock()
		return false, func() {
			p.mu.Lock()
			p.waiters.remove(w)
			p.mu.Unlock()
		}
	}
	p.mu.Unlock()
	if err == nil {
		return true, func() {}
	}
	done(err)
	return false, func() {}
}

// publishHighWatermark publishes the leader's high watermark and collects the waiters whose records are now committed.
// mu is held.
func (p *Partition) publishHighWatermark(l *storage.Log, w *wakeups) {
	held.Check(&p.mu)
	p.highWatermark.Store(p.leader.highWatermark)
	l.SetHighWatermark(p.leader.highWatermark)
	if p.waiters.first != nil {
		w.waiters = p.waiters.take(w.waiters, p.leader.highWatermark)
	}
	p.watchers.collect(w)
}

// failWaiters fails all commit waiters with err, and wakes all watchers.
func (p *Partition) failWaiters(err error) {
	p.mu.Lock()
	waiters := p.waiters.takeAll(nil)
	p.mu.Unlock()
	for _, w := range waiters {
		w.done(err)
	}
	p.WakeAll()
}
