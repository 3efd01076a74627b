package brokers

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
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
	return []fault{
		{14, "damage", func(l *life) { w.damage(l, []*node{l.n}) }},
		{14, "damage while all are down", func(l *life) { w.damage(l, w.present()) }},
		{8, "damage while two are down", func(l *life) {
			others := w.present()
			w.damage(l, []*node{others[w.Rand.IntN(len(others))], l.n})
		}},
	}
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
	if l.ownEpoch == 0 || len(l.member.q.Quorum().Voters) < numNodes {
		return
	}
	if len(n.copies) == maxCopies {
		i := l.w.Rand.IntN(maxCopies)
		n.copies = slices.Delete(n.copies, i, i+1)
	}
	n.copies = append(n.copies, diskCopy{fs: n.fs.Clone(), brokerEpoch: l.ownEpoch})
}

// damage stops or kills some nodes, and has the disk of l's node damaged before it starts again.
func (w *world) damage(l *life, down []*node) {
	if l.n.controllerOnly || l.ownEpoch == 0 || w.damaged != nil && w.damaged != l.n || w.Now < 4*events.Second {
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
	if len(n.quorum.Voters) < numNodes {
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
	for range 1 + w.Rand.IntN(2) {
		d.applyOne()
	}
	n.fs = settledCopy(n.fs)
	w.stats.Damages++
	stored, err := quorum.ReadStoredQuorum(n.fs, dataDir)
	if err != nil {
		w.Broken("Recovery", "node %d can't read its metadata directory: %v", n.id, err)
	}
	return !stored.Exists
}

// scrub stands in for the scrubber's goroutine on a damaged broker, and ends the damage once everything is repaired. A
// leader isn't repaired while another replica could take over, so that the run shows whether one does. Suspect
// segments are verified at once, the others only after a while, so that the broker meets their corruption first.
func (l *life) scrub() {
	w := l.w
	if w.damaged != l.n || l.n.damageDue || l.ownEpoch == 0 {
		return
	}
	defer w.endDead()
	q := l.member.q.Quorum()
	whole := l.n.ready() && len(l.missing) == 0 && q.LeaderID >= 0 && len(q.Voters)%2 == 1
	for _, r := range l.sorted() {
		info := l.img.Partition(r.tp.Topic, r.tp.Partition)
		if r.log == nil {
			whole = false
			continue
		}
		request := storage.VerifyRequest{NowMillis: l.n.wall()}
		fullPass := !r.verified && w.Chance(0.1)
		if fullPass {
			request.VerifiedBeforeMillis = l.n.wall() + 1
		}
		r.verified = r.log.Verify(request) == nil && (r.verified || fullPass)
		if fullPass && r.verified {
			l.compare(r, info)
		}
		replaceable := info.Leader == l.n.id && len(info.ISR) > 1 && len(r.log.Damaged()) > 0
		if r.log.NeedsRepair() && !replaceable && w.Chance(0.2) {
			l.repair(r, info)
		}
		whole = whole && r.verified && !r.log.NeedsRepair() && r.log.StartVerified() &&
			slices.Contains(info.ISR, l.n.id) && len(info.ISR) >= minISR
	}
	if whole && !l.Dead {
		w.Note("-- node %d is repaired", l.n.id)
		w.damaged = nil
	}
}

// endDead ends the processes that have crashed while another node's scrub was reading their logs.
func (w *world) endDead() {
	for _, n := range w.nodes {
		if n != w.damaged && n.life != nil && n.life.Dead {
			n.life.onExit()
		}
	}
}

// compare compares an in-sync replica with those that it can reach.
func (l *life) compare(r *hostedReplica, info *metadata.PartitionInfo) {
	if !slices.Contains(info.ISR, l.n.id) {
		return
	}
	c := scrub.Comparison{Log: r.log, NowMillis: l.n.wall()}
	for _, id := range info.ISR {
		if other := l.reachableReplica(id, r.tp); other != nil {
			c.Peers = append(c.Peers, scrub.Peer{
				Fingerprints: func(_ context.Context, wanted storage.OffsetRange) (storage.Fingerprints, error) {
					return other.p.Fingerprints(wanted)
				},
				FingerprintSum: func(_ context.Context, wanted storage.OffsetRange) (storage.Fingerprints, error) {
					return other.p.FingerprintSum(wanted)
				}})
		}
	}
	if rejected, err := c.Run(context.Background(), storage.OffsetRange{End: r.p.HighWatermark()}); rejected {
		l.w.Note("node %d is outvoted in %v: %v; %v is damaged", l.n.id, r.tp, err, r.log.Damaged())
	}
}

// reachableReplica returns another node's replica, or nil if this node can't reach it.
func (l *life) reachableReplica(id int32, tp storage.TopicPartition) *hostedReplica {
	o := l.w.nodes[id-1].life
	if o == nil || o == l || o.Dead || !l.w.reachable(id, l.n.id) {
		return nil
	}
	return o.replicas[tp]
}

// repair fills a log's holes from the committed records of the replicas that it can reach.
func (l *life) repair(r *hostedReplica, info *metadata.PartitionInfo) {
	w := l.w
	for _, id := range info.Replicas {
		source := l.reachableReplica(id, r.tp)
		if source == nil {
			continue
		}
		err := r.log.Repair(storage.RepairRequest{NowMillis: l.n.wall(), InSync: slices.Contains(info.ISR, id),
			Fetch: func(wanted storage.OffsetRange) (storage.IntactRecords, error) {
				wanted.End = min(wanted.End, source.p.HighWatermark())
				return source.log.ReadIntact(wanted, 1<<20)
			}})
		r.p.WakeAll()
		w.Note("node %d repairs %v from node %d: %v; %v is left", l.n.id, r.tp, id, err, r.log.Damaged())
	}
}
