package replica

import (
	"errors"
	"fmt"
	"math"

	"github.com/kbroker/kbroker/storage"
)

// This file applies a log's damage and losses (storage.Integrity) to the choice of a read replica, to open
// transactions, to the earliest offset, and to acknowledgements.

// servesFrom returns the first offset for which a leader may send consumers to this follower.
func servesFrom(l *storage.Log) int64 {
	if mayLackMarker(l) {
		return math.MaxInt64
	}
	return l.Integrity().CompleteFrom()
}

// mayLackMarker reports whether the transaction that holds back the last stable offset may have ended in damaged or
// lost offsets. If its first records are deleted, so may be a hole that was never repaired.
func mayLackMarker(l *storage.Log) bool {
	first, open := l.FirstUnstableOffset()
	if !open {
		return false
	}
	beganInDeleted := first > 0 && first <= l.LogStartOffset()
	return beganInDeleted || first < l.Integrity().CompleteFrom()
}

// followLastStable ends a follower's transactions from deleted offsets once the leader shows that they have ended.
// Their markers were in a hole that retention has deleted before its repair.
func followLastStable(l *storage.Log, f Fetched) {
	// A transaction that is open on the leader would hold its last stable offset at the log start.
	endedOnLeader := f.LastStable > max(f.LogStart, l.LogStartOffset())
	if endedOnLeader && l.LogEndOffset() >= f.LastStable {
		l.ForgetDeletedTxns()
	}
}

// stallsAtDamage reports whether damage in a follower's log keeps a consumer from making progress, given the error of
// its read. The leader knows of that damage, or soon will, and then doesn't send the consumer back.
func stallsAtDamage(l *storage.Log, v view, r *ReadRequest, err error) bool {
	if err != nil {
		return errors.Is(err, storage.ErrDamaged) && r.Offset < servesFrom(l)
	}
	waitsForMarker := r.Isolation == ReadCommitted && v.lastStable <= r.Offset && r.Offset < v.highWatermark
	return waitsForMarker && mayLackMarker(l)
}

// mayFillHole reports whether a follower with the given log end offset waits at one of the leader's holes, and may have
// records for that hole or an earlier one.
func mayFillHole(leader *storage.Log, followerEnd int64) bool {
	holes := leader.Integrity().UnresolvedHoles()
	return holes.Contains(storage.OffsetRange{Start: followerEnd, End: followerEnd + 1}) && holes[0].Start < followerEnd
}

// EarliestOffset returns the offset at which a consumer starts. It returns a retriable error while that may be the
// result of damage (StartKnown), or while it is undecided whether missing oldest records are repaired or lost. The
// offset would then move, and a consumer that had started there would apply its auto.offset.reset, which may skip all
// surviving records.
func (p *Partition) EarliestOffset() (int64, error) {
	if err := p.StartKnown(); err != nil {
		return -1, err
	}
	if missing := p.missingOldest(); !missing.Empty() {
		return -1, fmt.Errorf("%w: the oldest offsets of %v, %v, are missing", storage.ErrDamaged, p.tp, missing)
	}

	start, _, _ := p.OffsetsNoSync() // last, because the loss may have been recorded just now
	return start, nil
}

// missingOldest returns the unresolved absent offsets with which an untiered log starts, or an empty range.
func (p *Partition) missingOldest() storage.OffsetRange {
	l := p.opened.Load()
	if l == nil || !l.Integrity().NeedsRepair() || p.RemoteLog() != nil {
		return storage.OffsetRange{}
	}
	if absent, _ := l.Integrity().Absent(); len(absent) > 0 && absent[0].Start <= l.Integrity().FirstSurvivingOffset() {
		return absent[0]
	}
	return storage.OffsetRange{}
}

// checkStored returns an error if damage has taken a record while it was waiting for its commit. The high watermark
// doesn't show that: followers skip lost offsets, and a leader that is alone in the ISR needs no follower.
func (p *Partition) checkStored(offset int64) error {
	l := p.opened.Load()
	if l == nil {
		return nil
	}
	return l.CheckStored(offset)
}

// DamageChanged must be called after damage was found, repaired or given up. Waiting fetches read again, and a follower
// tells its leader which offsets it can serve. A replay that has failed is repeated.
func (p *Partition) DamageChanged() {
	if l := p.opened.Load(); l != nil {
		p.startReplay(l)
	}
	p.OldestDeleted()
}
