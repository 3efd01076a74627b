package replica

import (
	"errors"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// A follower that ends before a tombstone or marker that its leader has removed may have records whose deletion it
// can't fetch any more. It then copies the log again. That isn't necessary if its records were already compacted that
// far when it fetched them, so an interrupted copy resumes, from any leader.

// The tagged fields for Compaction, each an int64, in a partition of a Fetch response. Only followers receive them, and
// Kafka's own tags are far lower.
const (
	DeletionsRemovedTag = 10_000
	CleanedTag          = 10_001
)

// Compaction tells a follower how far the leader's log is compacted: see the methods of storage.Log with these names.
// An offset is 0 if the follower has passed it.
//
// Beside a diverging epoch, CleanedBelow is that epoch's end offset if a gap in front of it may hide the follower's
// last epoch, and otherwise 0. Brokers before format version 15 neither send nor read it there.
type Compaction struct {
	DeletionsRemovedBelow, CleanedBelow int64
}

// copyStart describes the fetch that gave an empty log its first records. A leader's DeletionsRemovedBelow can exceed
// its CleanedBelow: it may have adopted another replica's, a repair may have restarted its compaction, and older
// leaders send no CleanedBelow. A copy of such a log is complete only if that leader removes nothing meanwhile.
type copyStart struct {
	leaderEpoch int32
	leader      Compaction
}

// in returns the leader's compaction if the copy started in the given epoch, and otherwise the zero value.
// c may be nil.
func (c *copyStart) in(leaderEpoch int32) Compaction {
	if c == nil || c.leaderEpoch != leaderEpoch {
		return Compaction{}
	}
	return c.leader
}

// markerCheck finds the one deletion that a resumed copy can miss: the marker of a committed transaction whose records
// the leader has compacted since they were copied. The transaction would stay open forever.
type markerCheck struct {
	// done is set once the follower has caught up, and cleared by a fetch below removed deletions. It starts cleared,
	// because the previous process may have made such a fetch.
	done atomic.Bool
	// notBefore is the first leader epoch in which the check may fail again, so that no log is copied endlessly.
	notBefore atomic.Int32
}

// ErrMissedMarker means that a follower's copy has caught up, but has an open transaction that has ended on the leader.
// Its next fetch would make it join the ISR.
var ErrMissedMarker = errors.New("compaction has removed a transaction's marker before it was copied")

// resignForMarkerCheck is called before a response is applied. Only a replica that can't be elected may fail
// checkMarkers, and one that has caught up can't resign, because its next fetch makes it join the ISR. So a follower
// that may fail resigns while it is still behind. It lacks committed records then, as after a rollback of its disk.
func (p *Partition) resignForMarkerCheck(leaderEpoch int32, f Fetched) error {
	l, err := p.Log()
	if err != nil || !p.mayHaveMissedMarker(l, l.LogEndOffset(), f) {
		return err
	}
	_, err = p.resign(leaderEpoch)
	return err
}

// checkMarkers is called after the response to a fetch from fetchOffset has been applied, and may return
// ErrMissedMarker. The leadership lock is held for reading.
func (p *Partition) checkMarkers(l *storage.Log, fetchOffset int64, f Fetched) error {
	c, info := &p.markers, p.state.Load().info
	if f.DeletionsRemovedBelow > 0 {
		c.done.Store(false)
	}
	caughtUp := l.LogEndOffset() >= f.committedEnd()
	if !caughtUp || c.done.Swap(true) || info.Electable(p.host.NodeID) || !p.mayHaveMissedMarker(l, fetchOffset, f) {
		return nil
	}
	c.notBefore.Store(info.LeaderEpoch + 1)
	return ErrMissedMarker
}

// mayHaveMissedMarker reports whether the log has an open transaction whose marker the leader may have removed, given
// the response to a fetch from fetchOffset.
func (p *Partition) mayHaveMissedMarker(l *storage.Log, fetchOffset int64, f Fetched) bool {
	// A follower that had all committed records may be about to join the ISR, where it must keep them.
	wasBehind := fetchOffset < f.committedEnd()
	if !wasBehind {
		return false
	}
	leaderEpoch := p.state.Load().info.LeaderEpoch
	if leaderEpoch < p.markers.notBefore.Load() {
		return false
	}
	// A crash can lose an inherited DeletionsRemovedBelow, but a copy resumes only below its CleanedBelow.
	first, open := l.FirstOpenTxnOffset()
	if !open || first >= min(f.LastStable, l.KnownCompactedBelow()) {
		return false
	}
	// The marker may still lie ahead: after a crash, the leader's high watermark and last stable offset can be within a
	// transaction that has ended. If this copy comes from a single leader, that leader has reported every removal.
	start := p.copyStart.Load()
	fromOneLeader := start != nil && start.leaderEpoch == leaderEpoch
	return !fromOneLeader || max(l.DeletionsRemovedBelow(), f.DeletionsRemovedBelow) > first
}

// DiscardOutdated drops a log that has missed tombstones or markers, and restarts it at the leader's log start offset.
// A copy is kept if no second replica is in sync. It returns ErrResigning, or the same errors as Replicated.
func (p *Partition) DiscardOutdated(leaderEpoch int32, leaderStart int64) error {
	l, err := p.Log()
	if err != nil {
		return err
	}
	stillElectable, err := p.resign(leaderEpoch)
	if err != nil {
		return err
	}

	unfinishedCopy := l.DeletionsRemovedBelow() == l.LogEndOffset()
	mayBeSecondCopy := !unfinishedCopy && len(p.state.Load().info.ISR) < 2
	if (stillElectable || mayBeSecondCopy) && p.host.KeepOutdated != nil {
		p.host.KeepOutdated(l)
	}
	return p.resetAsFollower(leaderEpoch, leaderStart, leadersStart)
}
