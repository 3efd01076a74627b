package replica

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// A mirror's leader records each removal of its records (storage.Rewinds). A follower names its latest rewind in each
// fetch. If that isn't the leader's, the fetch acknowledges nothing, and the response has the leader's list. The
// follower then removes what the two histories don't share, and adopts the list. That continues after a promotion, for
// a replica that was away. Brokers before format version 19 name no rewind and send no list, so only their epochs are
// compared.

// RewindsTag is the tagged field for ReadResult.Rewinds in a partition of a Fetch response (see DeletionsRemovedTag).
const RewindsTag = 10_002

// DecodeRewindID returns ReplicaRead's RewindID and NamesRewind, given the HighWatermark of a follower's Fetch request.
// In Kafka only the metadata quorum uses that field (see EncodeOwnFields), and older followers leave it at its default.
func DecodeRewindID(field int64) (id int64, named bool) { return field, field != math.MaxInt64 }

// otherHistory returns the result for a follower whose latest rewind isn't this log's.
func (p *Partition) otherHistory(l *storage.Log, r ReplicaRead) (result ReadResult, differs bool) {
	history := l.Rewinds()
	// A damaged log may have lost its list too, and needs the follower's records for the repair.
	if !r.NamesRewind || r.RewindID == history.Latest().ID || len(l.Integrity().Unresolved()) > 0 {
		return ReadResult{}, false
	}
	v := p.view(l)
	return ReadResult{
		Records: noRecords(r.Offset), HighWatermark: v.highWatermark, LastStableOffset: v.lastStable,
		LogStartOffset: v.startForFollowers(), LogEndOffset: v.end,
		Diverging: &storage.EpochEnd{Epoch: -1, EndOffset: v.end}, Rewinds: &history,
	}, true
}

// ApplyRewinds makes a follower's log part of the leader's history. Errors are those of DiscardOutdated.
func (p *Partition) ApplyRewinds(leaderEpoch int32, history storage.Rewinds, leader Fetched) error {
	l, err := p.Log()
	if err != nil {
		return err
	}
	defer l.SuspendCompaction()()

	s, end := p.state.Load(), l.LogEndOffset()
	cut := p.followerCut(l, s, history, leader.LogStart)
	// An electable replica may remove only what a mirror's leader has removed, and hasn't committed again.
	belowCommitted := cut.Offset < leader.HighWatermark || !s.mirrorState.IsMirror()
	if cut.Offset < end && belowCommitted {
		stillElectable, err := p.resign(leaderEpoch)
		if err != nil {
			return err
		}
		mayBeSecondCopy := l.LogStartOffset() < end && (stillElectable || len(s.info.ISR) < 2)
		if mayBeSecondCopy && p.host.KeepOutdated != nil {
			p.host.KeepOutdated(l)
		}
	}

	var w wakeups
	err = p.asFollower(leaderEpoch, func(l *storage.Log) error {
		p.lowerHighWatermark(l, cut.Offset, &w)
		err := l.Rewind(history, cut)
		p.lowerHighWatermark(l, l.LogEndOffset(), &w) // a gap in front of the offset is removed too
		return err
	})
	p.wake(&w)
	p.WakeAll() // the reloaded producer state may have a later last stable offset
	return err
}

// followerCut returns what a follower must remove in order to adopt its leader's history.
func (p *Partition) followerCut(l *storage.Log, s *partitionState, history storage.Rewinds,
	leaderStart int64) storage.Cut {
	own, start, end := l.Rewinds(), l.LogStartOffset(), l.LogEndOffset()
	common := own.CommonEnd(history)
	// Committed records from after the promotion show that only the list is outdated, as after an upgrade. Uncommitted
	// ones can follow a history that no other replica has seen.
	hasLaterRecords := l.EpochOf(p.committedEnd(l)-1) > max(own.Latest().LeaderEpoch(), history.Latest().LeaderEpoch())
	switch {
	case hasLaterRecords && !s.mirrorState.IsMirror():
		return storage.Cut{Offset: end}
	case start < end && (common <= leaderStart || l.CompactedFor(common)):
		return storage.Cut{Offset: min(common, start, leaderStart), All: true}
	}
	return storage.Cut{Offset: min(common, end)}
}

// RewindReplicated reports whether this node leads, and every replica that may succeed it has acknowledged its history.
func (p *Partition) RewindReplicated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leads && p.successorsHaveFetched()
}

// rewindUncertain reports whether this mirror's next leader could bring back records that this one has removed. A
// promotion must not take its end offset for final then. mu is held.
func (p *Partition) rewindUncertain() bool {
	l := p.opened.Load()
	if l == nil || !p.state.Load().mirrorState.IsMirror() {
		return false
	}
	latest := l.Rewinds().Latest()
	hasRemovedRecords := latest.ID != 0 && !latest.Initial
	hasCommittedSince := p.leader.highWatermark > latest.Offset
	return hasRemovedRecords && !hasCommittedSince && !p.successorsHaveFetched()
}

// successorsHaveFetched reports whether each follower that may be elected has made a valid fetch since this node became
// the leader or removed records. mu is held.
func (p *Partition) successorsHaveFetched() bool {
	info := p.state.Load().info
	return !slices.ContainsFunc(p.leader.members, func(m member) bool { return m.end < 0 && info.Electable(m.id) })
}
