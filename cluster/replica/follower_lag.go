package replica

// FollowerLag is the lag of a follower, as known to the leader.
type FollowerLag struct {
	ID int32
	// Records is the lag in offsets, or -1 if the follower hasn't fetched in this leader epoch.
	Records int64
	InSync  bool
}

// FollowerLags returns the lag of each follower, for metrics. It returns nil if this node doesn't lead the partition.
func (p *Partition) FollowerLags() []FollowerLag {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leads {
		return nil
	}
	lags := make([]FollowerLag, 0, len(p.leader.members))
	for _, m := range p.leader.members {
		lag := FollowerLag{ID: m.id, Records: -1, InSync: m.inISR}
		if m.end >= 0 {
			lag.Records = max(0, p.leader.end-m.end)
		}
		lags = append(lags, lag)
	}
	return lags
}
