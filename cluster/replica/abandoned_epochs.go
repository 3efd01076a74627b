package replica

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// A follower may have to truncate records of a later epoch than the leader's last inherited one. Copies of its disk
// would then win a comparison of logs, so the leader reports these epochs (see metadata.AbandonedEpochs).

// divergedAhead records that a follower has diverged, with a last epoch that the leader's log doesn't reach.
func (l *leader) divergedAhead(id int32) {
	if m := l.member(id); m != nil {
		m.divergedAhead, m.truncated = true, false
	}
}

// abandonsEpochs reports whether a follower may have had records of such an epoch, and no replica that could be elected
// has them anymore. A follower that reports a conflict never gets that far.
//
// A follower that copies inherited records may have lost its own together with its storage, or have truncated them for
// an earlier leader. That only matters until this epoch has records.
func (l *leader) abandonsEpochs() bool {
	replaced := l.copiedInherited && l.end == l.epochStart && l.isrSize > 1 ||
		slices.ContainsFunc(l.members, func(m member) bool { return m.truncated })
	return replaced && !l.belowMinISR() &&
		!slices.ContainsFunc(l.members, func(m member) bool { return m.inISR && m.end < l.epochStart })
}

// noteDivergence is called when a follower's log has diverged from the leader's. mu is held.
func (p *Partition) noteDivergence(l *storage.Log, r ReplicaRead) {
	held.Check(&p.mu)
	inherited := l.EpochOf(p.leader.epochStart - 1)
	if inherited >= 0 && inherited < r.LastFetchedEpoch && r.LastFetchedEpoch < p.leader.epoch {
		p.leader.divergedAhead(r.ReplicaID)
	}
}

// publishAbandonedEpochs passes the abandoned epochs to the Reporter, once they are certain. mu is held.
func (p *Partition) publishAbandonedEpochs(l *storage.Log, w *wakeups) {
	held.Check(&p.mu)
	if !p.leader.abandonsEpochs() || p.abandonedIn(p.leader.epoch) != (metadata.AbandonedEpochs{}) ||
		p.state.Load().mirrorState.IsMirror() {
		return
	}
	if inherited := l.EpochOf(p.leader.epochStart - 1); inherited >= 0 && inherited+1 < p.leader.epoch {
		p.abandoned.Store(&metadata.AbandonedEpochs{After: inherited, Before: p.leader.epoch, End: p.leader.epochStart})
		w.abandoned = true
	}
}

// abandonedIn returns what this replica has abandoned as the leader of an epoch, or the zero value.
func (p *Partition) abandonedIn(leaderEpoch int32) metadata.AbandonedEpochs {
	if a := p.abandoned.Load(); a != nil && a.Before == leaderEpoch {
		return *a
	}
	return metadata.AbandonedEpochs{}
}
