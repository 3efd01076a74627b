package replica

import "github.com/kbroker/kbroker/cluster/metadata"

// Tick runs the leader's periodic checks: it proposes to remove replicas from the ISR if they have lagged for too long,
// and resends ISR changes whose backoff has elapsed. The parameter now is in milliseconds.
func (p *Partition) Tick(now int64) {
	l := p.opened.Load()
	if l == nil {
		return
	}
	var w wakeups
	p.mu.Lock()
	if p.leads {
		before := p.leader.highWatermark
		if p.host.Contacts != nil {
			p.leader.checkContacts(now, p.host.Contacts)
		}
		w.readable = p.leader.tick(now, p.host.eligible)
		p.publishLeaderChanges(l, before, &w)
		// Wake the watchers of the low watermark: a broker may have died, and the low watermark ignores dead replicas.
		p.watchers.starts.collect(&w)
	}
	p.mu.Unlock()
	p.wake(&w)
}

// ISRChange returns the pending ISR change and marks it as sent.
func (p *Partition) ISRChange() (metadata.AlterPartition, bool) {
	s := p.state.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isrQueued = false
	if s.err != nil || !p.leads {
		return metadata.AlterPartition{}, false
	}
	a, ok := p.leader.take()
	if !ok {
		return metadata.AlterPartition{}, false
	}
	a.TopicID, a.Partition = p.key.topic, p.tp.Partition
	for i, m := range a.ISR {
		// If an in-sync replica hasn't fetched yet, use its broker epoch from the metadata. That is safe: if the broker had
		// restarted, the controller would have removed it from the ISR.
		if m.BrokerEpoch < 0 {
			if b := p.host.Metadata.Broker(m.BrokerID); b != nil {
				a.ISR[i].BrokerEpoch = b.Epoch
			}
		}
	}
	return a, true
}

// PendingRemovals returns the followers that the ISR change in flight removes, with the reasons.
func (p *Partition) PendingRemovals() []ISRRemoval {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leader.removals()
}

// OnISRResponse passes the controller's response to an ISR change to the leader state machine. The response is nil if
// none was received. If the change was accepted, call Update with the new metadata before OnISRResponse.
func (p *Partition) OnISRResponse(now int64, a metadata.AlterPartition, response *metadata.AlteredPartition) {
	l := p.opened.Load()
	if l == nil {
		return
	}
	var w wakeups
	p.mu.Lock()
	if p.leads {
		before := p.leader.highWatermark
		w.readable = p.leader.onChangeResponse(now, a.LeaderEpoch, a.PartitionEpoch, changeOutcomeOf(response))
		p.publishLeaderChanges(l, before, &w)
	}
	p.mu.Unlock()
	p.wake(&w)
}
