package replica

import "github.com/kbroker/kbroker/cluster/metadata"

// An ISR change takes these steps. After a fetch, a Tick or new metadata, leader.propose marks the followers that join
// or leave, and Host.OnISRChange queues the partition. ISRChanges then takes the change with ISRChange, sends it to the
// controller, and passes the response to OnISRResponse. The ISR itself changes only when Update applies the metadata.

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
		oldHighWatermark := p.leader.highWatermark
		if p.host.Contacts != nil {
			p.leader.checkContacts(now, p.host.Contacts)
		}
		w.readable = p.leader.tick(now, p.host.eligible)
		p.publishLeaderChanges(l, oldHighWatermark, &w)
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
	change, due := p.leader.take()
	if !due {
		return metadata.AlterPartition{}, false
	}
	change.TopicID, change.Partition = p.key.topic, p.tp.Partition

	// If an in-sync replica hasn't fetched yet, use its broker epoch from the metadata. That is safe: if the broker had
	// restarted, the controller would have removed it from the ISR.
	for i, m := range change.ISR {
		if m.BrokerEpoch >= 0 {
			continue
		}
		if broker := p.host.Metadata.Broker(m.BrokerID); broker != nil {
			change.ISR[i].BrokerEpoch = broker.Epoch
		}
	}
	return change, true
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
		oldHighWatermark := p.leader.highWatermark
		w.readable = p.leader.onChangeResponse(now, a.LeaderEpoch, a.PartitionEpoch, changeOutcomeOf(response))
		p.publishLeaderChanges(l, oldHighWatermark, &w)
	}
	p.mu.Unlock()
	p.wake(&w)
}
