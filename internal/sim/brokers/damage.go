package brokers

import (
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file has the faults of Config.Damage: a broker's storage comes back from a restart as something else. Only one
// broker is damaged at a time, until it has been repaired.

// maxCopies is how many older copies of each disk are kept.
const maxCopies = 4

// diskCopy is an older copy of a node's disk.
type diskCopy struct {
	fs *vfs.Mem
	// brokerEpoch is the broker's latest epoch at the time of the copy.
	brokerEpoch int64
}

func (w *world) damageFaults() []fault {
	faults := []fault{
		{14, "damage", func(l *life) { w.damage(l, []*node{l.n}) }},
		{14, "damage while all are down", func(l *life) { w.damage(l, w.present()) }},
		{8, "damage while two are down", func(l *life) {
			others := w.present()
			w.damage(l, []*node{others[w.Rand.IntN(len(others))], l.n})
		}},
	}
	if slices.Contains(w.cfg.Damage, UnreadableSectors) {
		faults = append(faults, fault{6, "decay", w.decay})
	}
	return faults
}

// copyDisks copies a running broker's disk now and then, as a snapshot of its machine would.
func (w *world) copyDisks() {
	if w.Healing {
		return
	}
	if l := w.nodes[w.Rand.IntN(len(w.nodes))].life; l != nil && !l.Dead {
		l.copyDisk()
	}
	w.After(w.Rand.Int64N(2*events.Second), "copy", w.copyDisks)
}

func (l *life) copyDisk() {
	n := l.n
	// A copy from the time when the node was the only voter would form a cluster of its own.
	if l.ownEpoch == 0 || len(l.member.q.Quorum().Voters) < minVoters {
		return
	}
	if len(n.copies) == maxCopies {
		i := l.w.Rand.IntN(maxCopies)
		n.copies = slices.Delete(n.copies, i, i+1)
	}
	n.copies = append(n.copies, diskCopy{fs: n.fs.Clone(), brokerEpoch: l.ownEpoch})
}

func (w *world) mayDamage(l *life) bool {
	anotherDamaged := w.damaged != nil && w.damaged != l.n
	return !l.n.controllerOnly && l.ownEpoch != 0 && !anotherDamaged && w.Now >= 4*events.Second
}

// loseUnsynced takes a broker's power. Without fsync durability, that counts as damage.
func (w *world) loseUnsynced(l *life) {
	if !w.mayDamage(l) {
		return
	}
	if !w.fsync {
		w.damaged, l.n.unclean = l.n, true
		w.stats.Damages++
	}
	l.Die(true)
}

// damage stops or kills some nodes, and has the disk of l's node damaged before it starts again.
func (w *world) damage(l *life, down []*node) {
	if !w.mayDamage(l) {
		return
	}
	w.damaged, l.n.damageDue = l.n, true
	graceful := w.Chance(0.4)
	for _, n := range down {
		o := n.life
		if o == nil {
			continue
		}
		n.away = 1 + w.Between(0, 3*events.Second)
		if graceful {
			o.Do(o.terminate)
		} else {
			o.Die(w.fsync && w.Chance(0.5))
			o.onExit()
		}
	}
}

// mayRollBackQuorum reports whether the cluster can survive it if a voter's metadata log becomes a copy from the given
// broker epoch. That is the case if the other nodes have all that the voter had, or know that it registered again. If
// neither holds, the voter and a node that has missed the same entries are exactly a majority of an earlier time.
func (w *world) mayRollBackQuorum(n *node, brokerEpoch int64) bool {
	if len(n.quorum.Voters) < minVoters {
		return false
	}
	covered, known := true, true
	for _, o := range w.present() {
		if o == n {
			continue
		}
		q := o.quorum
		covered = covered && q.LeaderID >= 0 && q.LeaderEpoch >= n.quorum.LeaderEpoch &&
			min(q.HighWatermark, q.LogEndOffset) >= n.quorum.LogEndOffset
		known = known && o.unfenced[n.id] > brokerEpoch
	}
	return covered || known
}

// applyDamage changes the disk of a node that is about to start. It reports whether the node must join its cluster
// again.
func (n *node) applyDamage() (rejoin bool) {
	w := n.w
	n.damageDue = false
	d := diskDamage{w: w, n: n}
	if n.aimedDamage != nil {
		n.aimedDamage(d)
		n.aimedDamage = nil
	} else {
		for range 1 + w.Rand.IntN(2) {
			d.applyOne()
		}
	}
	n.fs = settledCopy(n.fs)
	w.stats.Damages++
	stored, err := quorum.ReadStoredQuorum(n.fs, dataDir)
	if err != nil {
		w.Broken("Recovery", "node %d can't read its metadata directory: %v", n.id, err)
	}
	return !stored.Exists
}

// decay makes sectors of a running broker's disk unreadable.
func (w *world) decay(l *life) {
	if l.n.controllerOnly || l.ownEpoch == 0 || w.damaged != nil {
		return
	}
	w.damaged = l.n
	w.stats.Damages++
	for _, r := range l.sorted() {
		diskDamage{w, l.n}.damageLog(UnreadableSectors, diskCopy{}, path.Join(dataDir, r.tp.String()))
	}
}
