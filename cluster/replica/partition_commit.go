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
// can no longer happen, or if by then too few replicas are in sync, or damage has taken the record (see
// storage.Log.CheckStored). leaderEpoch is the epoch in which the record was appended or found in the log. When this
// node stops being the leader, done is called with ErrNotLeader immediately, although the record may still be committed
// later.
//
// If the record is already committed and enough replicas are in sync, AwaitCommitted returns true and does not call
// done. Otherwise done may be called before AwaitCommitted returns. The returned function cancels the wait.
func (p *Partition) AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func()) {
	if p.Committed(offset, leaderEpoch) {
		return true, func() {}
	}
	waiter := &commitWaiter{offset: offset, done: done}
	l, openErr := p.Log()

	// Check again, and add the waiter, without releasing mu. Whatever commits the record or ends the leadership takes the
	// waiters under mu, so it either shows in these checks or finds this waiter.
	p.mu.Lock()
	if err := p.checkMayCommit(l, openErr, leaderEpoch); err != nil {
		p.mu.Unlock()
		done(err)
		return false, func() {}
	}
	if p.highWatermark.Load() > offset {
		p.mu.Unlock()
		return true, func() {}
	}
	p.waiters.add(waiter)
	p.startSync(l) // an append with AppendRequest.Lazy hasn't started one
	p.mu.Unlock()

	return false, func() {
		p.mu.Lock()
		p.waiters.remove(waiter)
		p.mu.Unlock()
	}
}

// checkMayCommit returns an error if it is pointless to wait for the commit of a record from the given leader epoch. l
// and logErr are the results of Partition.Log. mu is held.
func (p *Partition) checkMayCommit(l *storage.Log, logErr error, leaderEpoch int32) error {
	if logErr == nil {
		logErr = l.Err()
	}

	s := p.state.Load()
	switch {
	case s.err != nil:
		return s.err
	case logErr != nil:
		return logErr
	case !s.ledSince(leaderEpoch) || !p.host.mayLead():
		return ErrNotLeader
	}
	// Fail now if the ISR is too small, because the high watermark would not advance.
	return s.afterCommit()
}

// publishHighWatermark makes the leader state machine's high watermark visible to readers. It adds to w the waiters
// whose records are now committed, and all watchers. mu is held.
func (p *Partition) publishHighWatermark(l *storage.Log, w *wakeups) {
	held.Check(&p.mu)
	p.highWatermark.advance(l, p.leader.highWatermark)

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

	for _, waiter := range waiters {
		waiter.done(err)
	}
	p.WakeAll()
}
