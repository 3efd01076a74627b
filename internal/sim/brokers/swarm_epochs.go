package brokers

import (
	"encoding/binary"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// This file has the faults that make a follower want to truncate committed records. It crashes, and its last batch
// comes back with another leader epoch, which no checksum covers. An earlier epoch makes it seem to have diverged below
// its high watermark, so it reports a conflict. One from the future makes it fetch that batch again, so it must resign
// if it is still electable.

const (
	// leaderEpochAt is the position of the leader epoch in a batch.
	leaderEpochAt = 12
	// futureEpoch is higher than any leader epoch of a run.
	futureEpoch = 1 << 20
	// aimingTime limits the wait for a follower that fits.
	aimingTime = 4 * events.Second
)

// loweredEpoch describes a batch that aimAtConflict has given an earlier leader epoch.
type loweredEpoch struct {
	tp    storage.TopicPartition
	end   int64 // the offset after the batch
	epoch int32
}

// falsifyEpochs aims at a conflict or a resignation, and later starts over. The nemesis waits meanwhile, because its
// damage would leave no room for this one.
func (w *world) falsifyEpochs() {
	if w.Healing {
		return
	}
	tp, info := w.target()
	if info == nil || len(info.ISR) < w.replication.MinISR || w.damaged != nil || w.Now < w.absence.until {
		w.After(100*events.Millisecond, "false epoch", w.falsifyEpochs)
		return
	}

	w.absence.until = w.Now + aimingTime
	oneOf(w.Rand, w.aimAtConflict, w.aimAtResignation)(tp, info)
	w.After(aimingTime+3*events.Second+w.Rand.Int64N(10*events.Second), "false epoch", w.falsifyEpochs)
}

// aimAtConflict gives a follower's last batch the epoch of its first. If those are equal, the leader restarts first.
func (w *world) aimAtConflict(tp storage.TopicPartition, info *metadata.PartitionInfo) {
	firstEpoch := func(log *storage.Log) int32 { return log.EpochOf(log.LogStartOffset()) }
	hasTwoEpochs := func(log *storage.Log) bool {
		return firstEpoch(log) >= 0 && firstEpoch(log) < log.EpochOf(log.LogEndOffset()-1)
	}
	if r := w.replicaOn(info.Leader, tp); r != nil && r.log() != nil && !hasTwoEpochs(r.log()) {
		leader := w.nodes[info.Leader-1].life
		leader.n.away = 1
		leader.Do(leader.terminate)
	}
	w.whenFollower(tp, hasTwoEpochs, func(l *life) {
		log := l.replicas[tp].log()
		lowered := loweredEpoch{tp: tp, end: log.LogEndOffset(), epoch: firstEpoch(log)}
		w.loweredEpochs = append(w.loweredEpochs, lowered)
		l.crashWithEpoch(tp, lowered.epoch)
	})
}

// aimAtResignation gives a follower's last batch an epoch from the future. A restarted follower stays electable only
// while the ISR is too small without it, so the spare followers stall first.
func (w *world) aimAtResignation(tp storage.TopicPartition, info *metadata.PartitionInfo) {
	followers := slices.DeleteFunc(slices.Clone(info.ISR), func(id int32) bool { return id == info.Leader })
	for _, id := range followers[w.replication.MinISR-1:] {
		w.stall(id, info.Leader, aimingTime+events.Second)
	}
	isNeeded := func(*storage.Log) bool { return len(w.newestInfo(tp).ISR) <= w.replication.MinISR }
	w.whenFollower(tp, isNeeded, func(l *life) { l.crashWithEpoch(tp, futureEpoch) })
}

// whenFollower calls then with the first in-sync follower that may be damaged, and for whose log a condition holds.
func (w *world) whenFollower(tp storage.TopicPartition, condition func(*storage.Log) bool, then func(*life)) {
	var follower *life
	fits := func(id int32) bool {
		follower = w.nodes[id-1].life
		follows := follower != nil && id != w.newestInfo(tp).Leader
		return follows && follower.mayFalsifyEpoch(tp) && condition(follower.replicas[tp].log())
	}
	w.within(aimingTime, func() bool { return slices.ContainsFunc(w.newestInfo(tp).ISR, fits) }, func() { then(follower) })
}

// mayFalsifyEpoch reports whether a broker may be damaged now, and knows that its last batch is committed.
func (l *life) mayFalsifyEpoch(tp storage.TopicPartition) bool {
	r := l.replicas[tp]
	if r == nil || !l.isSound(r) || l.Paused() || !l.w.mayDamage(l) {
		return false
	}
	return r.p.HighWatermark() == r.p.LogEndOffset() && r.log().LogStartOffset() < r.p.LogEndOffset()
}

// crashWithEpoch kills a broker, which comes back with the given leader epoch in the last batch of a partition.
func (l *life) crashWithEpoch(tp storage.TopicPartition, epoch int32) {
	l.w.damaged, l.n.damageDue = l.n, true
	l.n.aimedDamage = func(d diskDamage) {
		l.w.Note("-- node %d comes back with epoch %d in the last batch of %v", l.n.id, epoch, tp)
		d.setLastEpoch(path.Join(dataDir, tp.String()), epoch)
	}
	l.n.away = 1 + l.w.Between(0, 300*events.Millisecond)
	l.Do(func() {
		_ = l.manager.Checkpoint() // otherwise the high watermark may lie below that batch
		l.Die(false)
	})
}

// setLastEpoch overwrites the leader epoch of the last batch in a directory's last segment.
func (d diskDamage) setLastEpoch(dir string, epoch int32) {
	segments := d.segments(dir)
	if len(segments) == 0 {
		return
	}
	d.edit(segments[len(segments)-1], func(b []byte) []byte {
		last, next := -1, 0
		for h := range batch.EachHeader(b) {
			last, next = next, next+h.Size()
		}
		if last >= 0 {
			binary.BigEndian.PutUint32(b[last+leaderEpochAt:], uint32(epoch))
		}
		return b
	})
}
