package replica

import "errors"

// SkipTo moves the start and end of an empty log forward to the given offset. It is used when a test broker is reset,
// and is called on the leader before clients are served. Followers restart their logs when they next fetch.
func (p *Partition) SkipTo(offset int64) error {
	l, err := p.logNoWait()
	if err != nil {
		return err
	}
	w := wakeups{err: ErrNotLeader}
	p.leadership.Lock()
	s, err := p.usable()
	if err == nil {
		err = errors.Join(l.Reset(offset), l.AssignEpoch(s.info.LeaderEpoch))
		p.mu.Lock()
		w.waiters = p.waiters.takeAll(nil)
		p.highWatermark.advance(l, l.LogStartOffset())
		p.leads = false // the positions that the followers have reported are no longer valid
		p.applyRole(l, s, &w)
		p.publishHighWatermark(l, &w)
		p.mu.Unlock()
	}
	p.leadership.Unlock()
	p.wake(&w)
	return p.Reason(l, err)
}
