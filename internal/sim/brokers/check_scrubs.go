package brokers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file checks the alarms and the losses that brokers report against what the simulation has done to their disks.

// hadStorageFault reports whether anything has happened to a disk or to its records that may cause an alarm.
func (w *world) hadStorageFault() bool {
	s := w.stats
	return s.Damages+s.CleanUps+s.PowerCuts+s.FullDisks+s.SlowDisks+s.HangingDisks+s.UncleanElections > 0
}

// mayAlarm reports whether an alarm is justified, or comes from a process that has just crashed.
func (l *life) mayAlarm() bool { return l.Dead || l.alarmExpected || l.w.hadStorageFault() }

// expectAlarmIf calls f. If expected is set, f may log a warning of loss.
func (l *life) expectAlarmIf(expected bool, f func()) {
	before := l.alarmExpected
	l.alarmExpected = before || expected
	f()
	l.alarmExpected = before
}

// alarm is called where a real node would log an error or a warning of loss.
func (l *life) alarm(format string, args ...any) {
	if !l.mayAlarm() {
		l.w.Broken("No false alarm", "node %d %s", l.n.id, fmt.Sprintf(format, args...))
	}
}

// failedWith reports whether the scrubber's description of a failure has an error.
func failedWith(d scrub.Damage, err error) bool { return strings.Contains(d.Error, err.Error()) }

// checkDamage is called around each attempt to repair a replica.
func (l *life) checkDamage(r *hostedReplica) {
	w, info := l.w, l.img.Partition(r.tp.Topic, r.tp.Partition)
	if info == nil || !r.log().Integrity().NeedsRepair() {
		return
	}
	l.alarm("reports damage in %v: %v", r.tp, r.log().Integrity().Damaged())
	r.mustAcceptRepair = l.n == w.damaged && len(info.ISR) == len(info.Replicas) && l.inCurrentHistory(r)

	found, holes := r.log().Integrity().Unresolved(), r.log().Integrity().UnresolvedHoles()
	if !l.scrubber.finalDue || len(found) == 0 {
		return
	}
	onlyAdoptedGaps := len(holes) == 0 && l.mayHaveAdoptedGaps(r.tp, found)
	if !onlyAdoptedGaps && !w.precedesLoweredEpoch(r, found) {
		w.Broken("No false alarm", "%v on node %d is damaged in the end: %v", r.tp, l.n.id, found)
	}
}

// mayHaveAdoptedGaps reports whether gaps may be those of a compacted copy from which a log was repaired. No bound
// records them, so once the topic stops being compacted, the scrubber fills them from less compacted copies.
func (l *life) mayHaveAdoptedGaps(tp storage.TopicPartition, gaps storage.OffsetSet) bool {
	return l.w.stats.Damages > 0 && gaps.End() <= l.n.supersededUpTo[tp]
}

// precedesLoweredEpoch reports whether damage lies right in front of a batch that still has the epoch that the
// simulation gave it, and whose intact copies may have been deleted. No comparison can then outvote that batch. Once
// compaction leaves a single batch of the true epoch in front of it, that one seems to have the wrong epoch.
func (w *world) precedesLoweredEpoch(r *hostedReplica, damage storage.OffsetSet) bool {
	next, err := r.log().Fingerprints(storage.OffsetRange{Start: damage.End(), End: damage.End() + 1})
	if err != nil || len(damage) != 1 || len(next.Batches) == 0 {
		return false
	}
	found := loweredEpoch{tp: r.tp, end: next.Batches[0].Offsets.End, epoch: next.Batches[0].LeaderEpoch}
	return found.end <= w.Expired[r.tp] && slices.Contains(w.loweredEpochs, found)
}

// checkRepairs checks that the damaged broker accepts the batches of intact replicas. A later deletion of the damaged
// offsets would hide that it doesn't.
func (l *life) checkRepairs(damaged []scrub.Damage) {
	for _, d := range damaged {
		if l.replicaNamed(d.Partition).mustAcceptRepair && failedWith(d, storage.ErrBadRepairSource) {
			l.w.Broken("Repair", "node %d can't repair %s: %s", l.n.id, d.Partition, d.Error)
		}
	}
}

// checkVerified checks the first phase of a pass. Only another replica's response may be missing.
func (l *life) checkVerified(progress scrub.Progress) {
	for _, d := range progress.Unknown {
		switch {
		case strings.Contains(d.Error, "couldn't be compared"):
		case l.scrubber.finalDue:
			l.w.Broken("No false alarm", "node %d can't verify %s in the end: %s", l.n.id, d.Partition, d.Error)
		default:
			l.alarm("can't verify %s: %s", d.Partition, d.Error)
		}
	}
}

// finalScrub checks that a scrub of the recovered cluster finds nothing.
func (w *world) finalScrub() {
	for _, n := range w.present() {
		n.life.scrubber.finalDue = !n.controllerOnly
	}
	isScrubbing := func(n *node) bool { return n.life != nil && n.life.scrubber.finalDue }
	for deadline := w.Now + recoveryTimeout; slices.ContainsFunc(w.present(), isScrubbing); {
		if w.Now > deadline {
			w.Broken("Progress", "the last scrub doesn't end")
			return
		}
		w.runUntil(w.Now + 100*events.Millisecond)
	}
}

func (l *life) checkFinalPass(progress scrub.Progress) {
	isDamaged := func(d scrub.Damage) bool { return !d.Skipped && !d.Disputed && len(d.Offsets) > 0 }
	if !progress.Done || slices.ContainsFunc(progress.Damaged, isDamaged) {
		l.w.Broken("No false alarm", "the last scrub of node %d ends with %+v", l.n.id, progress)
	}
}

// checkLoss checks the offsets that a leader wants to record as lost, and remembers them.
func (l *life) checkLoss(r *hostedReplica, lost storage.OffsetSet) {
	w := l.w
	lost = lost.Minus(w.givenUp[r.key])
	if len(lost) == 0 {
		return
	}
	w.Note("node %d gives up %v of %v", l.n.id, lost, r.tp)

	switch {
	case w.mayLose(r.tp, lost):
	case l.hadOnlyCopy(r, lost[0].Start):
		w.unreplicated[r.key] = storage.OffsetSetOf(slices.Concat(w.unreplicated[r.key], lost)...)
	default:
		w.Broken("Lost write", "node %d gives up %v of %v", l.n.id, lost, r.tp)
	}
	w.WithLoss[r.tp] = true
	w.givenUp[r.key] = storage.OffsetSetOf(slices.Concat(w.givenUp[r.key], lost)...)
}

// mayLose reports whether a script, a deletion or an unclean election may have taken offsets from all replicas.
func (w *world) mayLose(tp storage.TopicPartition, lost storage.OffsetSet) bool {
	removedByScript := w.cleanedUp(tp) && len(lost.Minus(storage.OffsetSetOf(w.removed.OffsetRange))) == 0
	deletedByEarlierLeader := lost.End() <= w.Expired[tp]
	return removedByScript || deletedByEarlierLeader || lost.End() <= w.uncheckedBelow(tp)
}

// hadOnlyCopy reports whether a damaged leader's records from an offset on are uncommitted, and no follower has fetched
// them. The history's check still fails if one of them is acknowledged.
func (l *life) hadOnlyCopy(r *hostedReplica, offset int64) bool {
	if _, committed := l.w.committed[r.key][offset]; committed || offset < r.p.HighWatermark() || l.n != l.w.damaged {
		return false
	}
	for _, id := range l.img.Partition(r.tp.Topic, r.tp.Partition).Replicas {
		if id == l.n.id {
			continue
		}
		if other := l.w.counterpart(id, r); other == nil || other.log() == nil || other.log().LogEndOffset() > offset {
			return false
		}
	}
	return true
}

// acceptedLosses returns the partitions in which an operator gives up the holes of an unclean election's damaged
// winner. No leader gives up corrupt batches by itself, or records that a diverged follower has. That follower's copy
// may be unfit for a repair, and in a compacted log, it would discard the records if it truncated.
func (l *life) acceptedLosses(damaged []scrub.Damage) (partitions []string) {
	w := l.w
	overdue := w.Now > w.length+operatorDelay
	for _, d := range damaged {
		r := l.replicaNamed(d.Partition)
		holes := r.log().Integrity().UnresolvedHoles()
		if !w.Healing || len(holes) == 0 || holes.End() > w.uncheckedBelow(r.tp) || r.p.Serving() != nil {
			continue
		}
		diverged := failedWith(d, replica.ErrNotCommittedYet) && r.log().Config().Compact
		withheld := (diverged || failedWith(d, storage.ErrBadRepairSource)) && overdue
		if withheld || failedWith(d, scrub.ErrNoCopy) {
			partitions = append(partitions, d.Partition)
		}
	}
	return partitions
}
