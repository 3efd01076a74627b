package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// ApplyDiverging truncates the log to the prefix that it shares with the leader's log. The parameter end is the
// diverging epoch from the fetch response, with its end offset (KIP-595). If the leader's log ends below this log's
// start offset, this log restarts at the leader's end offset, as in Kafka (UnifiedLog.truncateTo). It returns
// ErrConflict, ErrResigning, or the same errors as Replicated.
//
// What a follower may truncate, here and wherever else it shortens its log:
//
//  1. Where the logs diverge follows from leader epochs (truncationOffset), not from the high watermark. A follower's
//     lags behind the leader's, so acknowledged records may lie above it. Only if compaction has hidden where an epoch
//     ended does it limit the truncation (divergenceInGap).
//  2. A cleanly elected leader has every committed record, so what it lacks was never committed, and may go.
//  3. If it lacks records below this replica's high watermark, either an unclean election has given them up, or its
//     storage has lost them. Only the election permits the truncation, and a copy of the records is kept. Otherwise
//     this log may be the last that has them: it stays as it is, and the controller compares the logs (ErrConflict).
//  4. Records above the high watermark may have been committed too, if they precede an unclean election or a leader's
//     unexplained loss. They are truncated, and a copy is kept (truncationGuard.mayCutCommitted).
//  5. Elections trust every replica in the ISR, the ELR and the last known ELR to have all committed offsets. If such a
//     follower removed some and the leader then failed, its shorter log could win. So it resigns first (ErrResigning),
//     and truncates only if the leader still says so once the metadata shows that it can't be elected.
//
// A mirror's truncation causes no conflict and no resignation: it removes committed records when its source does.
func (p *Partition) ApplyDiverging(leaderEpoch int32, end storage.EpochEnd, leader Fetched) error {
	l, err := p.Log()
	if err != nil {
		return err
	}

	s := p.state.Load()
	to := max(truncationOffset(end, l.LogEndOffset(), l.EndOffsetForEpoch), 0)
	if p.guard.cutByUncleanElection(s, l, to) {
		// The records that are cut off may have superseded earlier ones, which count again, and which only the leader has.
		to = l.FirstCompacted(to)
	}

	// If compaction removed all records of an epoch before the leader fetched them, the leader doesn't know that epoch. It
	// then seems to diverge early, although it has all committed offsets. The gap outlasts a change of cleanup.policy.
	epochMayBeCompacted := (l.Config().Compact || leader.CleanedBelow > 0) && end.EndOffset >= p.highWatermark.Load()
	if epochMayBeCompacted {
		err = p.resignAndKeep(l, leaderEpoch, to, p.guard.mayCutCommitted(s, l, to))
	} else {
		err = p.PrepareTruncation(leaderEpoch, to)
	}
	if err != nil {
		return err
	}

	if to == leader.LogStart && to < l.LogStartOffset() && !p.mayBeTiered(l) {
		return p.resetAsFollower(leaderEpoch, to, leadersStart)
	}

	var w wakeups
	err = p.asFollower(leaderEpoch, func(l *storage.Log) error {
		return p.truncateTo(l, to, &w)
	})
	p.wake(&w)
	p.WakeAll() // the reloaded producer state may have a later last stable offset
	return err
}

// truncateTo truncates a follower's log, and keeps the high watermark within it.
func (p *Partition) truncateTo(l *storage.Log, offset int64, w *wakeups) error {
	p.lowerHighWatermark(l, offset, w)
	err := l.TruncateWithProgress(offset, func() { p.io.recordProgress(p.host.NowMillis()) })
	p.lowerHighWatermark(l, l.LogEndOffset(), w) // a gap in front of offset is removed too
	return err
}

// checkCommonPrefix delays the first fetch of a follower that may have diverged, if the leader can't read the last
// batch that they seem to share. Only the leader epoch checkpoint vouches for it then, which has no checksum. The
// follower would take its own records for committed, and repair the leader with them.
func (p *Partition) checkCommonPrefix(l *storage.Log, s *partitionState, r ReplicaRead,
	diverging *storage.EpochEnd) error {
	end := r.Offset
	if diverging != nil {
		end = min(end, diverging.EndOffset)
	}
	lastShared := storage.OffsetRange{Start: end - 1, End: end}

	switch {
	case slices.Contains(s.info.ISR, r.ReplicaID):
		return nil
	case r.LastFetchedEpoch < 0 || end <= l.LogStartOffset(): // the logs share no batch
		return nil
	case !p.mayRepair(l, s.betterWitnesses(p.host, r.ReplicaID), lastShared.Start):
		return nil
	case p.hasFetched(r.ReplicaID):
		return nil
	case l.Integrity().IsLost(lastShared): // no copy has the batch
		return nil
	}

	intact, err := l.ReadIntact(storage.OffsetRange{Start: lastShared.Start, End: l.LogEndOffset()}, 1)
	if err != nil {
		return err
	}
	if intact.Covers.Start != lastShared.Start || intact.Covers.End < lastShared.End {
		return fmt.Errorf("%w: offset %d of %v can't be compared with a follower's", storage.ErrDamaged, lastShared.Start,
			p.tp)
	}
	return nil
}

// mayRepair reports whether one of the followers may have records for the leader's hole at the given offset. That is
// assumed until its fetches show that its log ends before the hole, or that its own damage reaches the offset or the
// end of its log.
func (p *Partition) mayRepair(l *storage.Log, followers []int32, offset int64) bool {
	holeStart := int64(0) // while the hole isn't known, it may start anywhere
	for _, hole := range l.Integrity().UnresolvedHoles() {
		if hole.Start <= offset && offset < hole.End {
			holeStart = hole.Start
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(followers, func(id int32) bool {
		m := p.leader.member(id)
		if m == nil || m.end <= 0 {
			return true
		}
		return m.end > holeStart && m.servesFrom <= min(offset, m.end-1)
	})
}

// hasFetched reports whether the leader has accepted a follower's position in this epoch.
func (p *Partition) hasFetched(follower int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.leader.member(follower)
	return m != nil && m.end >= 0
}

// StartAt drops the whole log and restarts it at offset, although the leader may have earlier records. Errors are
// those of ApplyDiverging.
func (p *Partition) StartAt(leaderEpoch int32, offset int64) error {
	if err := p.PrepareTruncation(leaderEpoch, offset); err != nil {
		return err
	}
	return p.resetAsFollower(leaderEpoch, offset, unexplainedStart)
}

// SkipDeleted is StartAt for the leader's log start offset.
func (p *Partition) SkipDeleted(leaderEpoch int32, leaderStart int64) error {
	if err := p.PrepareTruncation(leaderEpoch, leaderStart); err != nil {
		return err
	}
	return p.resetAsFollower(leaderEpoch, leaderStart, leadersStart)
}

// startKind says why a follower's log restarts at an offset.
type startKind int8

const (
	// unexplainedStart stays unverified until it is compared with another replica's.
	unexplainedStart startKind = iota
	// leadersStart is a leader's log start offset. It counts as a deletion, as it does in followLogStart, even if the next
	// leader hasn't learned of it.
	leadersStart
)

func (p *Partition) resetAsFollower(leaderEpoch int32, offset int64, kind startKind) error {
	var w wakeups
	err := p.asFollower(leaderEpoch, func(l *storage.Log) error {
		p.lowerHighWatermark(l, min(offset, l.LogStartOffset()), &w)
		reset := l.ResetAsFollower
		if kind == leadersStart && !p.mayBeTiered(l) && !followsLoss(l, offset) {
			reset = l.Reset
		}
		if err := reset(offset); err != nil {
			return err
		}
		p.advanceHighWatermark(l, offset, &w)
		return nil
	})
	p.wake(&w)
	return err
}

// TruncateCorruptEpochs removes the records whose leader epoch is above the current one. No checksum covers an epoch,
// and the leader rejects every fetch that names such a one. The caller must have seen that the leader's log is at least
// as long as this one. It returns ErrResigning, or the same errors as Replicated.
func (p *Partition) TruncateCorruptEpochs(leaderEpoch int32) error {
	l, err := p.Log()
	if err != nil {
		return err
	}
	if p.state.Load().mirrorState.IsMirror() { // its records have the source's epochs
		return storage.ErrOffsetOutOfRange
	}
	to := l.EndOffsetForEpoch(leaderEpoch).EndOffset
	if to < 0 {
		return nil
	}
	for _, damaged := range l.Integrity().Damaged() {
		if damaged.Start < to && to < damaged.End { // the offset may lie within a missing batch
			to = damaged.Start
		}
	}
	if err := p.resignAndKeep(l, leaderEpoch, to, to < p.highWatermark.Load()); err != nil {
		return err
	}

	var w wakeups
	err = p.asFollower(leaderEpoch, func(l *storage.Log) error {
		return p.truncateTo(l, to, &w)
	})
	p.wake(&w)
	return err
}

// PrepareTruncation must succeed before a follower makes its log end at the given offset. If that would remove
// committed records, it returns ErrConflict, or, after an unclean election, has a copy of the records kept. It
// can also return ErrResigning.
func (p *Partition) PrepareTruncation(leaderEpoch int32, end int64) error {
	var log *storage.Log
	var keepCopy bool
	err := p.asFollower(leaderEpoch, func(l *storage.Log) (err error) {
		log = l
		keepCopy, err = p.guard.check(p.state.Load(), l, end, p.highWatermark.Load())
		return err
	})
	if errors.Is(err, ErrConflict) && p.host.OnConflict != nil {
		p.host.OnConflict()
	}
	if err != nil {
		return err
	}

	if err := p.resignAndKeep(log, leaderEpoch, end, keepCopy); err != nil {
		return err
	}
	p.guard.endConflict()
	return nil
}

// resignAndKeep is the last step before a follower makes its log end at the given offset. The follower resigns if that
// removes committed offsets. Then a copy of the records is kept, if the caller or the resignation requires one.
func (p *Partition) resignAndKeep(l *storage.Log, leaderEpoch int32, end int64, keepCopy bool) error {
	// A mirror's leader removes committed records too, when its source does.
	if end < min(p.committedEnd(l), l.LogEndOffset()) && !p.state.Load().mirrorState.IsMirror() {
		stillElectable, err := p.resign(leaderEpoch)
		if err != nil {
			return err
		}
		hasRecords := l.LogStartOffset() < l.LogEndOffset()
		keepCopy = keepCopy || stillElectable && hasRecords
	}

	if keepCopy && p.host.KeepTruncated != nil {
		p.host.KeepTruncated(l, end) // this may take long, so no lock is held
	}
	return nil
}
