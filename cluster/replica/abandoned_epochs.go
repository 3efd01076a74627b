package replica

import "slices"

// A follower may have to truncate records of a later epoch than the leader's last inherited one. Copies of its disk
// would then win a comparison of logs, so the leader reports these epochs (see metadata.AbandonedEpochs).

// diverged records that a follower has diverged, if it has a last epoch that the leader's log doesn't reach. inherited
// is the epoch of the last record in front of this leader's own.
func (l *leader) diverged(id, lastEpoch, inherited int32) {
	ahead := inherited >= 0 && inherited < lastEpoch && lastEpoch < l.epoch
	if m := l.member(id); m != nil && ahead {
		m.divergedAhead, m.truncated = true, false
	}
}

// abandonsEpochs reports whether a follower may have had records of such an epoch, and no replica that could be elected
// has them anymore. A follower that reports a conflict never gets that far.
//
// A follower that copies inherited records may have lost its own together with its storage, or have truncated them for
// an earlier leader. That only matters until this epoch has records.
func (l *leader) abandonsEpochs() bool {
	recopied := l.copiedInherited && l.end == l.epochStart && l.isrSize > 1
	replaced := recopied || slices.ContainsFunc(l.members, func(m member) bool { return m.truncated })
	if !replaced || l.belowMinISR() {
		return false
	}
	lacksInherited := func(m member) bool { return m.inISR && m.end < l.epochStart }
	return !slices.ContainsFunc(l.members, lacksInherited)
}
