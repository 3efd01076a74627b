package replica

import (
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

// missesMarker is called after each fetch response has been applied. It reports whether the log has caught up, and
// has an open transaction that has ended on the leader. The follower's next fetch would make it join the ISR.
func (c *markerCheck) missesMarker(l *storage.Log, leaderEpoch int32, f Fetched) bool {
	if f.DeletionsRemovedBelow > 0 {
		c.done.Store(false)
	}
	caughtUp := l.LogEndOffset() >= f.HighWatermark
	if !caughtUp || c.done.Swap(true) {
		return false
	}
	// A follower that had nothing to fetch may be in the ISR already, where it must keep its records.
	if len(f.Records) == 0 || leaderEpoch < c.notBefore.Load() {
		return false
	}
	// A crash can lose an inherited DeletionsRemovedBelow, but a copy resumes only below its CleanedBelow.
	first, open := l.FirstUnstableOffset()
	if !open || first >= min(f.LastStable, l.KnownCompactedBelow()) {
		return false
	}
	c.notBefore.Store(leaderEpoch + 1)
	return true
}

// DiscardOutdated drops a log that ends below the leader's DeletionsRemovedBelow, and restarts it at the leader's log
// start offset. A copy is kept if no second replica is in sync. Errors are those of Replicated.
func (p *Partition) DiscardOutdated(leaderEpoch int32, leaderStart int64) error {
	l, err := p.Log()
	if err != nil {
		return err
	}
	unfinishedCopy := l.DeletionsRemovedBelow() == l.LogEndOffset()
	if !unfinishedCopy && len(p.state.Load().info.ISR) < 2 && p.host.KeepOutdated != nil {
		p.host.KeepOutdated(l)
	}
	return p.resetAsFollower(leaderEpoch, leaderStart, leadersStart)
}
