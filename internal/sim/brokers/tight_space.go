package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file has swarm.tightSpace, which stands in for a node that has little room. It rolls segments early, which
// leaves few producer snapshots, and followers often have no space to catch up with a compacted log.

// rollEarly sometimes rolls a replica's active segment.
func (l *life) rollEarly(r *hostedReplica) {
	w := l.w
	if w.cfg.swarm.tightSpace && !w.Healing && l.isSound(r) && r.log().ActiveBytes() > 0 && w.Chance(0.15) {
		w.stats.EarlyRolls++
		r.p.RollEarly(r.log(), l.n.wall(), 1)
	}
}

// tightDisk implements replica.DiskSpace.
type tightDisk struct {
	l *life
	// fullUntil is when the followers of a new process have space.
	fullUntil int64
}

func (l *life) newDiskSpace() replica.DiskSpace {
	if !l.w.cfg.swarm.tightSpace {
		return nil
	}
	return tightDisk{l: l, fullUntil: l.w.Now + l.w.Between(0, 4*events.Second)}
}

func (d tightDisk) Admit(log *storage.Log, by replica.Writer, _ int) error {
	w := d.l.w
	if by != replica.ByFollower || !log.Config().Compact || w.Healing {
		return nil
	}
	// A brief shortage also meets followers that have uncommitted records, which are mostly in the ISR.
	if d.keepsOutOfISR(log) || w.Chance(0.05) {
		return storage.ErrNoSpace
	}
	return nil
}

// keepsOutOfISR reports whether a restarted follower still has no space to catch up with a compacted log.
func (d tightDisk) keepsOutOfISR(log *storage.Log) bool {
	return d.l.w.Now < d.fullUntil && !d.l.w.Healing && !d.l.isInISR(log.Partition())
}

func (tightDisk) RecordNoSpace(*storage.Log, error) {}

func (l *life) isInISR(tp storage.TopicPartition) bool {
	info := l.img.Partition(tp.Topic, tp.Partition)
	return info != nil && slices.Contains(info.ISR, l.n.id)
}

// countFullFollower counts the compaction of a restarted follower that has no space to catch up.
func (l *life) countFullFollower(r *hostedReplica) {
	if disk, isTight := l.diskSpace.(tightDisk); isTight && disk.keepsOutOfISR(r.log()) {
		l.w.stats.FullFollowerCleanings++
	}
}
