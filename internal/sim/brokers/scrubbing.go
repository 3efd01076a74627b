package brokers

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/storage"
)

// This file stands in for the scrubber's goroutines.

var errUnreachable = errors.New("the broker can't be reached")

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

// scrub verifies and repairs the broker's logs.
func (l *life) scrub() {
	w := l.w
	if l.n.damageDue || l.ownEpoch == 0 {
		return
	}
	defer l.endDeadPeers()
	if w.damaged == l.n {
		l.scrubDamaged()
		return
	}
	for _, r := range l.sorted() {
		if r.log() == nil {
			continue
		}
		if w.hasTable() && w.Chance(0.02) {
			l.verifyAll(r)
		}
		if verified := r.p.AwaitsScrub(); verified != nil && l.verifyAll(r) {
			verified() // a reassignment may now remove the other replicas
		}
		if r.log().Integrity().NeedsRepair() && !l.Dead {
			l.alarm("reports damage in %v: %v", r.tp, r.log().Integrity().Damaged())
			l.repair(r)
		}
	}
}

// scrubDamaged ends the damage once everything is repaired. A leader isn't repaired while another replica could take
// over, so that the run shows whether one does. Suspect segments are verified at once, the others only after a while,
// so that the broker meets their corruption first.
func (l *life) scrubDamaged() {
	w := l.w
	l.n.nearlyFull = l.n.nearlyFull && !l.consumersAreDone()
	q := l.member.q.Quorum()
	whole := l.n.ready() && q.LeaderID >= 0 && len(q.Voters)%2 == 1
	for _, r := range l.sorted() {
		info := l.img.Partition(r.tp.Topic, r.tp.Partition)
		if r.log() == nil {
			whole = false
			continue
		}
		w.forgetDeleted(r.tp)
		if !r.verified && w.Chance(0.1) {
			r.verified = l.verifyAll(r)
		} else if r.log().Verify(storage.VerifyRequest{NowMillis: l.n.wall()}) != nil {
			r.verified = false
		}
		replaceable := info.Leader == l.n.id && len(info.ISR) > 1 && len(r.log().Integrity().Unresolved()) > 0
		if r.log().Integrity().NeedsRepair() && !replaceable && w.Chance(0.2) {
			l.repair(r)
		}
		whole = whole && r.verified && !awaitsRepair(r.log()) && r.log().StartVerified() &&
			slices.Contains(info.ISR, l.n.id) && len(info.ISR) >= info.EffectiveMinISR(w.replication.MinISR)
	}
	// The sync keeps a power failure from bringing back a damaged log that was removed instead of repaired.
	if whole && !slices.ContainsFunc(l.sorted(), l.mayDiffer) && l.n.fs.SyncDir(dataDir) == nil && !l.Dead {
		w.Note("-- node %d is repaired", l.n.id)
		w.damaged, l.n.nearlyFull = nil, false
	}
}

// mayDiffer compares a replica with the others, and reports whether it may still have a valid but wrong batch. A
// verification while it was out of sync hasn't looked for one, so the scrubber's pass would return to it.
func (l *life) mayDiffer(r *hostedReplica) bool {
	err := l.compare(r)
	if _, disputed := errors.AsType[*scrub.DisputeError](err); disputed {
		info := l.img.Partition(r.tp.Topic, r.tp.Partition)
		return len(info.ISR) < len(info.Replicas) // another replica may still decide
	}
	return err != nil || awaitsRepair(r.log())
}

// awaitsRepair reports whether a log needs a repair, other than that of a loss which no operator acknowledges.
func awaitsRepair(log *storage.Log) bool {
	onlyLost := len(log.Integrity().Damaged()) > 0 && len(log.Integrity().Unresolved()) == 0
	return log.Integrity().NeedsRepair() && !onlyLost
}

// consumersAreDone reports whether the faults have ended, and the consumers have read this broker's partitions. A
// deferred repair waits for that, so that the run shows whether they get by without it.
func (l *life) consumersAreDone() bool {
	return l.w.Healing && !slices.ContainsFunc(l.sorted(), func(r *hostedReplica) bool { return l.w.Unread(r.p) != "" })
}

// endDeadPeers ends the processes that have crashed while this one was reading their logs.
func (l *life) endDeadPeers() {
	for _, n := range l.w.nodes {
		if n != l.n && n.life != nil && n.life.Dead {
			n.life.onExit()
		}
	}
}

// verifyAll reads a whole log and compares it with the other replicas. It reports whether the log could be read.
func (l *life) verifyAll(r *hostedReplica) bool {
	err := r.log().Verify(storage.VerifyRequest{NowMillis: l.n.wall(), VerifiedBeforeMillis: math.MaxInt64,
		IsMissing: func(gap storage.OffsetRange) bool {
			missing, _ := scrub.IsMissing(context.Background(), l.sources(r), gap)
			if missing && gap.End <= l.n.supersededUpTo[r.tp] {
				r.forgottenGaps.Add(gap)
			}
			return missing
		}})
	if err != nil {
		l.alarm("can't verify %v: %v", r.tp, err)
		return false
	}
	if dispute, ok := errors.AsType[*scrub.DisputeError](l.compare(r)); ok {
		l.alarm("differs at %v of %v: %v", dispute.Offsets, r.tp, dispute)
	}
	return true
}

// finalScrub checks that a scrub of the recovered cluster finds nothing.
func (w *world) finalScrub() {
	for _, n := range w.present() {
		for _, r := range n.life.sorted() {
			verified := n.life.verifyAll(r)
			// A repair of a compacted topic adopts its source's gaps, and no bound records them. If the topic then stops being
			// compacted, the scrubber fills those from less compacted copies.
			found := r.log().Integrity().Unresolved()
			if w.stats.Damages > 0 && len(found) > 0 && len(found.Minus(r.forgottenGaps)) == 0 {
				n.life.repair(r)
			}
			if !verified || len(r.log().Integrity().Unresolved()) > 0 {
				w.Broken("No false alarm", "%v on node %d is damaged in the end: %v", r.tp, n.id, r.log().Integrity().Damaged())
			}
		}
	}
}

// remotely returns a function that calls another broker's replica.
func remotely[T any](l *life, id int32, r *hostedReplica,
	call func(*replica.Partition, storage.OffsetRange) (T, error)) func(context.Context, storage.OffsetRange) (T, error) {
	return func(_ context.Context, wanted storage.OffsetRange) (none T, err error) {
		o, other := l.w.nodes[id-1].life, l.w.counterpart(id, r)
		if other == nil || o.Dead || o.ownEpoch == 0 || !l.w.reachable(id, l.n.id) {
			return none, errUnreachable
		}
		return call(other.p, wanted)
	}
}

// compare compares an in-sync replica with the others.
func (l *life) compare(r *hostedReplica) error {
	isr := l.img.Partition(r.tp.Topic, r.tp.Partition).ISR
	if !slices.Contains(isr, l.n.id) || len(isr) == 1 {
		return scrub.ErrNotInSync
	}
	c := scrub.Comparison{Log: r.log(), NowMillis: l.n.wall()}
	for _, id := range isr {
		if id != l.n.id {
			c.Peers = append(c.Peers, scrub.Peer{Name: fmt.Sprint("node ", id),
				Fingerprints:   remotely(l, id, r, (*replica.Partition).Fingerprints),
				FingerprintSum: remotely(l, id, r, (*replica.Partition).FingerprintSum)})
		}
	}
	rejected, err := c.Run(context.Background(), storage.OffsetRange{End: r.p.HighWatermark()})
	if rejected {
		l.w.Note("node %d is outvoted in %v: %v; %v is damaged", l.n.id, r.tp, err, r.log().Integrity().Damaged())
	}
	return err
}

// sources returns the other replicas, those in sync first.
func (l *life) sources(r *hostedReplica) (sources []scrub.Source) {
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	readFrom := func(id int32) func(*replica.Partition, storage.OffsetRange) (storage.IntactRecords, error) {
		return func(p *replica.Partition, wanted storage.OffsetRange) (storage.IntactRecords, error) {
			if r.log().Integrity().NeedsRepair() { // even a response without records can make a hole a gap
				l.n.inheritSuperseded(l.w.nodes[id-1], r.tp)
			}
			return p.ReadIntact(info.LeaderEpoch, wanted, 1<<20)
		}
	}
	for _, inSync := range []bool{true, false} {
		for _, id := range info.Replicas {
			if id != l.n.id && slices.Contains(info.ISR, id) == inSync {
				sources = append(sources, scrub.Source{Name: fmt.Sprint("node ", id), InSync: inSync,
					Read: remotely(l, id, r, readFrom(id))})
			}
		}
	}
	return sources
}

// repair fills a log's holes from the other replicas. A leader records the loss of what none of them has.
func (l *life) repair(r *hostedReplica) {
	l.awaitCleaning(r)
	w, asked := l.w, r.log().Integrity().Damaged()
	attempt := scrub.Attempt{Log: r.log(), Sources: l.sources(r), NowMillis: l.n.wall(),
		Deferred: l.n.nearlyFull && r.p.Serving() != nil}
	if attempt.Deferred {
		w.stats.DeferredRepairs++
	}
	err := attempt.Run(context.Background())
	r.p.DamageChanged()
	w.Note("node %d repairs %v of %v: %v; %v is left", l.n.id, asked, r.tp, err, r.log().Integrity().Damaged())
	l.checkRepair(r, err)
	operatorAccepts := l.operatorAcceptsLoss(r, err)
	if (!errors.Is(err, scrub.ErrNoCopy) && !operatorAccepts) || r.p.Serving() != nil || w.cfg.Faulty.StopOnLoss {
		return
	}

	lost, undecided := attempt.Lost(context.Background(), asked)
	if undecided != nil {
		w.Note("node %d can't tell yet what is lost of %v: %v", l.n.id, r.tp, undecided)
	}
	if operatorAccepts {
		lost = r.log().Integrity().UnresolvedHoles()
	}
	if len(lost) == 0 {
		return
	}
	removedByScript := w.cleanedUp(r.tp) && len(lost.Minus(storage.OffsetSetOf(w.removed.OffsetRange))) == 0
	deletedByEarlierLeader := lost.End() <= w.Expired[r.tp]
	switch {
	case removedByScript, deletedByEarlierLeader, lost.End() <= w.uncheckedBelow(r.tp):
	case l.hadOnlyCopy(r, lost[0].Start):
		all := w.unreplicated[r.key]
		for _, offsets := range lost {
			all.Add(offsets)
		}
		w.unreplicated[r.key] = all
	default:
		w.Broken("Lost write", "node %d gives up %v of %v", l.n.id, lost, r.tp)
	}
	w.WithLoss[r.tp] = true
	givenUp := w.givenUp[r.key]
	for _, offsets := range lost {
		givenUp.Add(offsets)
	}
	w.givenUp[r.key] = givenUp
	op := metadata.ChangeLosses{TopicID: r.p.TopicID(), Partition: r.tp.Partition}
	for _, loss := range r.log().DescribeLosses(lost, false) {
		op.Add = append(op.Add, metadata.Loss{Loss: loss})
	}
	l.Decide(op, func(any, error) {}) // the next attempt repeats it
}

// operatorAcceptsLoss reports whether an operator gives up the holes of an unclean election's damaged winner, after a
// repair has failed. No leader gives up corrupt batches by itself, or records that a diverged follower has. That
// follower's copy may be unfit for a repair, and in a compacted log, it would discard the records if it truncated.
func (l *life) operatorAcceptsLoss(r *hostedReplica, repairErr error) bool {
	w := l.w
	overdue := w.Now > w.length+operatorDelay
	diverged := errors.Is(repairErr, replica.ErrNotCommittedYet) && r.log().Config().Compact
	withheld := (diverged || errors.Is(repairErr, storage.ErrBadRepairSource)) && overdue
	isExcused := w.uncheckedBelow(r.tp) >= max(r.log().Integrity().UnresolvedHoles().End(), 1)
	return w.Healing && isExcused && (withheld || errors.Is(repairErr, scrub.ErrNoCopy))
}

// checkRepair checks that the damaged broker accepts the batches of intact replicas. A later deletion of the damaged
// offsets would hide that it doesn't.
func (l *life) checkRepair(r *hostedReplica, err error) {
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	allInSync := len(info.ISR) == len(info.Replicas) && l.inCurrentHistory(r)
	if errors.Is(err, storage.ErrBadRepairSource) && allInSync && l.n == l.w.damaged {
		l.w.Broken("Repair", "node %d can't repair %v: %v", l.n.id, r.tp, err)
	}
}

// hadOnlyCopy reports whether a leader's records from an offset on are uncommitted, and no follower has fetched them.
// Damage to its disk then loses them. The history's check still fails if one of them is acknowledged.
func (l *life) hadOnlyCopy(r *hostedReplica, offset int64) bool {
	if _, committed := l.w.committed[r.key][offset]; committed || offset < r.p.HighWatermark() {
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
