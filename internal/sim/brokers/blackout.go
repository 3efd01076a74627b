package brokers

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file has the fault that takes the power from all nodes, in a run without fsync durability. By then, their
// operating systems have written back everything but the end of one partition. That end has the marker of a completed
// transaction, and on the preferred replica also the transaction's records. Another replica therefore leads first, and
// hands the partition back as soon as it can.

// blackoutTime is how long before the end of the faults a blackout begins. It is the last of them, because a later
// restart would make any leader doubt its open transactions.
const blackoutTime = 14 * events.Second

// blackout is the state of that fault.
type blackout struct {
	w  *world
	tp storage.TopicPartition
	// job writes one transaction.
	job *clients.Task
	// isAiming is set from the write-back of that transaction's records until the attempt to cut the power.
	isAiming bool
}

// begin keeps starting transactions, one at a time, until the nodes have lost power.
func (b *blackout) begin() {
	w := b.w
	if w.Healing || w.stats.Blackouts > 0 {
		return
	}
	w.absence.until = max(w.absence.until, w.length)
	w.After(200*events.Millisecond, "blackout", b.begin)
	if b.isAiming || (b.job != nil && !b.job.Done) {
		return
	}
	b.tp = oneOf(w.Rand, w.partitions(topicName)...)
	if !b.isHealthy() {
		return
	}

	id, v2 := fmt.Sprint(jobPrefix, "blackout", len(w.Tasks)), w.Chance(0.5)
	habits := clients.Habits{MaxBatches: 2, Commit: 1, CommitsOnce: true, Linger: events.Second}
	to := []storage.TopicPartition{b.tp}
	job := w.Spawn(id, func(t *clients.Task) { habits.TransactionalProducer(t, id, v2, w.txnTimeoutMillis, to) })
	b.job = job
	w.within(blackoutTime, func() bool { return job.Done || b.isInTransaction() }, func() {
		if !job.Done {
			b.syncRecords()
		}
	})
}

// isHealthy reports whether all nodes run, and all replicas of the partition are in sync.
func (b *blackout) isHealthy() bool {
	w, info := b.w, b.w.newestInfo(b.tp)
	isDown := func(n *node) bool { return !n.ready() || n.life.Paused() }
	if info == nil || info.Leader < 0 || w.leaving != nil || slices.ContainsFunc(w.present(), isDown) {
		return false
	}
	lacksLog := func(id int32) bool { r := w.replicaOn(id, b.tp); return r == nil || r.log() == nil }
	return len(info.ISR) == len(info.Replicas) && !slices.ContainsFunc(info.Replicas, lacksLog)
}

// isInTransaction reports whether all replicas have a record of the job's open transaction.
func (b *blackout) isInTransaction() bool {
	if !b.isHealthy() {
		return false
	}
	l := b.w.nodes[b.w.newestInfo(b.tp).Leader-1].life
	leader := markedPartition{l.replicas[b.tp].p, l}
	isOfJob := func(txn storage.OngoingTxn) bool {
		x := leader.lastTransactionOf(txn.ProducerID)
		return x != nil && strings.Contains(x.Name, b.job.Name)
	}
	return slices.ContainsFunc(leader.OpenedLog().TxnsBegunBefore(leader.HighWatermark()), isOfJob)
}

// syncRecords writes the partition back on all replicas but the preferred one.
func (b *blackout) syncRecords() {
	w := b.w
	for _, id := range w.newestInfo(b.tp).Replicas[1:] {
		writeBack(w.nodes[id-1].fs, b.dir(), "")
	}
	b.isAiming = true
	w.within(blackoutTime, func() bool { return b.job.Done }, func() {
		w.After(4*w.Slow+200*events.Millisecond, "blackout", b.cutPower) // the coordinator completes the transaction
	})
}

func (b *blackout) dir() string { return path.Join(dataDir, b.tp.String()) }

func (b *blackout) cutPower() {
	w := b.w
	b.isAiming = false
	if w.Healing || !b.isHealthy() {
		return
	}
	w.Note("-- all nodes lose power, and the end of %v", b.tp)
	w.stats.Blackouts++
	w.stats.Damages++
	info := w.newestInfo(b.tp)
	w.permitLoss(b.tp, info.LeaderEpoch+1)
	for _, n := range w.present() {
		l := n.life
		writeBack(n.fs, dataDir, b.dir())
		n.unclean, n.away = true, 1+w.Between(0, 300*events.Millisecond)
		l.Die(true)
		if w.Chance(0.8) { // otherwise the marker would usually survive on one of the replicas
			n.fs = n.fs.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		}
		l.onExit()
	}

	preferredIsBack := func() bool {
		next := w.newestInfo(b.tp)
		return next.LeaderEpoch > info.LeaderEpoch && next.Leader >= 0 && slices.Contains(next.ISR, next.Replicas[0])
	}
	w.within(blackoutTime, preferredIsBack, func() { w.elect(metadata.PreferredElection, b.tp) })
}

// writeBack makes a directory tree durable, except for the contents of one directory. What it fails to sync stays
// unsynced, like the rest of a write on a failing disk.
func writeBack(fs *vfs.Mem, dir, except string) {
	entries, _ := fs.ReadDir(dir)
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		switch {
		case name == except:
		case entry.IsDir():
			writeBack(fs, name, except)
		default:
			if f, err := fs.Open(name, os.O_RDWR); err == nil {
				_, _ = f.Sync(), f.Close()
			}
		}
	}
	_ = fs.SyncDir(dir)
}
