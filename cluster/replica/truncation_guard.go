package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// ErrConflict means that a follower has not truncated its log, because it would have lost committed records. The
// Reporter tells the controller, which then compares the replicas' logs.
var ErrConflict = errors.New("the leader is missing committed records, and no unclean election explains that")

// truncationGuard decides from a partition's past elections whether a follower may truncate records, and whether it
// must keep a copy. It changes no log, and is safe for concurrent use.
type truncationGuard struct {
	host  *Host
	key   replicaKey
	found *foundLog
	// conflict is set while this follower refuses to truncate its log.
	conflict atomic.Pointer[conflict]
	// agreedBelow is the leader epoch after the latest one whose leader has found no divergence in this log.
	agreedBelow atomic.Int32
}

// conflict records that a follower has refused to truncate its log.
type conflict struct {
	// leaderEpoch is the epoch of the leader that was missing records.
	leaderEpoch int32
}

// check reports whether a copy must be kept before the log ends at the given offset. It returns ErrConflict if the log
// must stay as it is.
func (g *truncationGuard) check(s *partitionState, l *storage.Log, end, highWatermark int64) (keep bool, err error) {
	first := max(end, l.LogStartOffset())
	// A mirror truncates committed records when its source does.
	if first >= highWatermark || s.mirrorState.IsMirror() {
		return g.mayCutCommitted(s, l, end), nil
	}
	if !g.uncleanElectionSince(s, l.EpochOf(highWatermark-1)) {
		g.conflict.Store(&conflict{leaderEpoch: s.info.LeaderEpoch})
		return false, fmt.Errorf("%w: offsets %d to %d", ErrConflict, first, highWatermark-1)
	}
	return true, nil
}

// endConflict records that the log agrees with its leader's.
func (g *truncationGuard) endConflict() {
	if g.conflict.Load() != nil { // every fetch response gets here
		g.conflict.Store(nil)
	}
}

// recordAgreement records that the log is a prefix of its leader's. It stays one for the rest of that epoch.
func (g *truncationGuard) recordAgreement(leaderEpoch int32) {
	g.endConflict()
	g.agreedBelow.Store(leaderEpoch + 1)
}

// agreesWithLeader reports whether the log is known to be a prefix of the current leader's.
func (g *truncationGuard) agreesWithLeader(s *partitionState) bool {
	return s.info.LeaderEpoch < g.agreedBelow.Load()
}

// confirmedEnd returns the offset below which the current leader is known to have had this follower's records.
func (g *truncationGuard) confirmedEnd(s *partitionState, at FollowerPosition, committed int64) int64 {
	switch {
	case g.agreesWithLeader(s) || s.mirrorState.IsMirror(): // a mirror's epochs and gaps are those of its source
		return at.Offset
	case g.uncleanElectionSince(s, at.LastFetchedEpoch):
		return at.LogStart
	}
	return min(max(committed, at.LogStart), at.Offset)
}

// mayCutCommitted reports whether a truncation may remove committed records although the high watermark doesn't show
// it. A copy of them is kept.
func (g *truncationGuard) mayCutCommitted(s *partitionState, l *storage.Log, end int64) bool {
	return g.cutByUncleanElection(s, l, end) || g.found.cutsUnexplained(l, end) || g.cutsUncompared(l, end)
}

// cutByUncleanElection reports whether a truncation removes records from before an unclean election. They may be
// committed even above this replica's high watermark, which lags, and comes from a checkpoint after a crash.
func (g *truncationGuard) cutByUncleanElection(s *partitionState, l *storage.Log, end int64) bool {
	first := max(end, l.LogStartOffset())
	return first < l.LogEndOffset() && !s.mirrorState.IsMirror() && g.uncleanElectionSince(s, l.EpochOf(first))
}

// cutsUncompared reports whether a truncation removes records that a leader may have lost before it was elected alone.
func (g *truncationGuard) cutsUncompared(l *storage.Log, end int64) bool {
	first := max(end, l.LogStartOffset())
	return first < l.LogEndOffset() &&
		g.host.Metadata.UncomparedEpochs(g.key.topic, g.key.partition).Contains(l.EpochOf(first))
}

// uncleanElectionSince reports whether an unclean election came after the given leader epoch, or after the conflict
// that this follower has reported.
func (g *truncationGuard) uncleanElectionSince(s *partitionState, epoch int32) bool {
	if epoch > s.info.LeaderEpoch { // it is corrupt, and no comparison would count this log or end its conflict
		epoch = -1
	}
	if c := g.conflict.Load(); c != nil {
		epoch = min(epoch, c.leaderEpoch)
	}
	unclean := g.host.Metadata.UncleanEpoch(g.key.topic, g.key.partition)
	return unclean >= 0 && unclean > epoch
}

// mayAnnounceDivergence returns an error while a leader needs a follower's records for a repair, and the follower
// may truncate those too.
func (g *truncationGuard) mayAnnounceDivergence(s *partitionState, l *storage.Log, end storage.EpochEnd) error {
	unresolved := l.Integrity().Unresolved()
	needsRecords := len(unresolved) > 0 && unresolved[0].Start < end.EndOffset
	if needsRecords && l.Config().Compact && g.uncleanElectionSince(s, end.Epoch) {
		return storage.ErrDamaged
	}
	return nil
}

// mayStartInAbandonedHistory reports whether a follower may have deleted offsets that an unclean election has since
// given to other records. If its log is empty, no leader epoch shows that.
func (g *truncationGuard) mayStartInAbandonedHistory(s *partitionState, v view, r ReplicaRead) bool {
	if r.Offset != r.LogStart || r.LogStart <= v.start || s.remote() != nil {
		return false
	}
	// Such a replica has been in sync since the election. It can lead at any time, so it must keep its log end offset.
	eligible := slices.Contains(s.info.ISR, r.ReplicaID) || slices.Contains(s.info.ELR, r.ReplicaID)
	return !eligible && g.host.Metadata.UncleanEpoch(g.key.topic, g.key.partition) >= 0
}
