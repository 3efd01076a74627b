package replica

import "slices"

// SyncFollower is an in-sync follower that a consumer may fetch from.
type SyncFollower struct {
	ID int32
	// End is the follower's log end offset, as known to the leader.
	End int64
}

// SyncFollowers lists the in-sync followers whose log is complete from the given offset on, or ends at it (KIP-392).
// Any other follower would delay the consumer. The list is empty if this node isn't the leader.
func (p *Partition) SyncFollowers(offset int64) []SyncFollower {
	isr := p.state.Load().info.ISR
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leads {
		return nil
	}
	var found []SyncFollower
	for i := range p.leader.members {
		m := &p.leader.members[i]
		serves := m.start >= 0 && max(m.start, m.servesFrom) <= offset && offset <= m.end
		if serves && slices.Contains(isr, m.id) {
			found = append(found, SyncFollower{m.id, m.end})
		}
	}
	return found
}
