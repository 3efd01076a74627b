package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// stallSessions is how long one disk operation must hang before the disk counts as stalled, as a multiple of the
	// session timeout.
	stallSessions = 3
	// stallSettleMillis is how long a stalled disk must have been responsive again before its broker is unfenced. It
	// doubles with each further stall within recentWindowMillis, up to maxStallSettleMillis.
	stallSettleMillis    = 1_000
	maxStallSettleMillis = 60_000
)

// StallMillis returns how long one disk operation may take before the disk counts as stalled.
func StallMillis(static *config.Static) int64 { return stallSessions * SessionMillis(static) }

// stalledBrokers returns the running brokers that report a stalled disk, in order.
func (s *supervisor) stalledBrokers() (ids []int32) {
	for id, b := range s.brokers {
		if b.stalled && s.alive(b) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// mustFenceForStall reports whether a broker must be fenced because its disk is stalled. It returns false if most
// brokers have a stalled disk, as on shared storage, because the remaining brokers could not take over.
func (s *supervisor) mustFenceForStall(img *metadata.Image, id int32) bool {
	return s.brokers[id].stalled && s.othersCanLead(img, id) && 2*len(s.stalledBrokers()) <= len(s.brokers)
}

// diskRecovered reports whether a broker's disk has been responsive for long enough to unfence the broker. If no other
// broker can lead, the broker is unfenced whatever the state of its disk.
func (s *supervisor) diskRecovered(img *metadata.Image, id int32) bool {
	b := s.brokers[id]
	if b.stalledAt == 0 {
		return true
	}
	settleMillis := exponentialBackoff(stallSettleMillis, b.stalls.recent(s.at), maxStallSettleMillis)
	settled := !b.stalled && s.at-b.stalledAt >= settleMillis
	return settled || !s.othersCanLead(img, id)
}

// SetDiskStalled records whether one of this node's disks is stalled.
func (m *Member) SetDiskStalled(stalled bool) { m.diskStalled = stalled }

// resignIfStalled transfers quorum leadership to a voter whose disk works. A leader with a stalled disk would keep
// sending heartbeats but could not commit any change, including its own fencing.
func (m *Member) resignIfStalled(now int64) bool {
	stalled := m.diskStalled || m.DiskBusyMillis() >= m.stallMillis
	if !stalled || m.leader != m.cfg.NodeID || now < m.resignAgainAt {
		return false
	}

	var alsoStalled []int32
	if m.sup != nil {
		alsoStalled = m.sup.stalledBrokers()
	}
	progress := m.core.progress(m.heard)
	for _, id := range m.core.quorum().Voters {
		p := progress[id]
		caughtUp := p.Match >= m.core.lastIndex
		live := now-p.LastContactMillis < voterLiveMillis
		if id == m.cfg.NodeID || !caughtUp || !live || slices.Contains(alsoStalled, id) {
			continue
		}

		m.cfg.Logger.Warn("transferring the active controller role to another voter because this node's disk is stalled",
			"successor", id)
		m.core.transferLeadership(id)
		m.resignAgainAt = now + m.stallMillis/2
		// Pause the supervisor, because Raft drops proposals during a leadership transfer.
		m.pausedTo = now + supervisorBackoff.Milliseconds()
		return true
	}
	return false
}
