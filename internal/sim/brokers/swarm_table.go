package brokers

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// This file has the faults that keep a replica of the table away while compaction removes what it needs on its return.

// maxAbsence limits how long these faults isolate a broker.
const maxAbsence = 10 * events.Second

// absence is the state of these faults.
type absence struct {
	// until is when the broker returns at the latest. The nemesis waits, because with a second fault the table would
	// rarely commit and compact.
	until int64
	// completed is set once a broker has been away for long enough. Another copy could replace its log unchecked.
	completed bool
	// holdsTable is set while staleCheckpoints must keep the logs of the table as they are.
	holdsTable bool
}

// tableLeader returns the process that leads the table, or nil.
func (w *world) tableLeader() *life {
	info := w.newestInfo(table)
	if info == nil || info.Leader < 0 {
		return nil
	}
	l, r := w.nodes[info.Leader-1].life, w.replicaOn(info.Leader, table)
	if r == nil || l.Dead || !l.leads(r) {
		return nil
	}
	return l
}

// supersede writes a value for the keys of the table's committed records that match. A nil value deletes the keys.
func (w *world) supersede(matches func(record) bool, value []byte) {
	w.when(func() bool { return w.tableLeader() != nil }, func() {
		l := w.tableLeader()
		records := slices.DeleteFunc(w.knownRecords(table), func(r record) bool { return r.marker || !matches(r) })
		for some := range slices.Chunk(records, 20) { // a batch must fit into a segment
			b := batch.NewBuilder()
			for _, r := range some {
				b.Append(l.n.wall(), []byte(r.key), value)
			}
			l.tryAppend(table, b)
		}
	})
}

// moveTable hands the table to a new replica, and keeps the given replicas.
func (w *world) moveTable(kept ...int32) {
	var others []int32 // those without a replica come first
	for _, n := range w.brokers() {
		switch {
		case slices.Contains(kept, n.id):
		case slices.Contains(w.newestInfo(table).Replicas, n.id):
			others = append(others, n.id)
		default:
			others = slices.Insert(others, 0, n.id)
		}
	}
	if len(others) == 0 || len(others)+len(kept) < w.replication.Replicas || w.leaving != nil {
		return
	}
	replicas := slices.Insert(others, 1, kept...)[:w.replication.Replicas]
	w.onController(func(c *life) { w.moveTo(c, table, replicas) })
}

// copyTable keeps starting copies of the compacted table, for outdateCopy to interrupt.
func (w *world) copyTable() {
	if w.Healing || w.absence.completed {
		return
	}
	next := 200 * events.Millisecond
	if l := w.tableLeader(); l != nil && w.Now > w.absence.until && w.mayOutdate(l.replicas[table]) {
		w.moveTable(l.n.id)
		next = 2 * events.Second
	}
	w.After(next, "copy the table", w.copyTable)
}

// mayOutdate reports whether a replica of the table has been compacted, and beyond the marker if the run has one.
func (w *world) mayOutdate(r *hostedReplica) bool {
	if w.cfg.swarm.tableTransaction {
		return r.log().CleanedBelow() > w.tableMarker()
	}
	return r.log().CleanedBelow() > 0
}

// tableMarker returns the offset of the marker that commits the table's transaction, or math.MaxInt64.
func (w *world) tableMarker() int64 {
	last := int64(-1) // the coordinator may have sent it twice
	for offset, r := range w.committed[table] {
		if r.marker && r.commits() {
			last = max(last, offset)
		}
	}
	if last < 0 {
		return math.MaxInt64
	}
	return last
}

// outdateCopy is called after a follower has appended. In some runs, it isolates a broker that is partway through
// copying the compacted table. The copied keys are then deleted, or those of its open transaction overwritten. The
// broker returns once the leader has removed those tombstones, or that transaction's marker.
func (l *life) outdateCopy(r *hostedReplica) {
	w, end := l.w, r.p.LogEndOffset()
	if !w.cfg.swarm.outdatedCopies || r.tp != table || w.Healing || w.absence.completed || w.Now < w.absence.until {
		return
	}
	partway := l.isSound(r) && end < r.log().CleanedBelow()
	if !partway || !w.mayOutdate(r) || !w.hasMinISR(w.newestInfo(table)) {
		return
	}

	switch _, inTransaction := r.log().FirstUnstableOffset(); {
	case !w.cfg.swarm.tableTransaction:
		tombstones := w.committedEnd[table]
		w.supersede(func(r record) bool { return r.offset < end }, nil)
		w.isolateUntil(l.n, func(log *storage.Log) bool { return log.DeletionsRemovedBelow() > tombstones })
	case inTransaction:
		w.supersede(func(r record) bool { return r.transactional }, []byte("later"))
		w.isolateUntil(l.n, hasGapAt(w.tableMarker()))
	default:
		return
	}
	w.Note("-- outdate the copy of %v on node %d", table, l.n.id)
	w.keepSkippingAbsence()
}

// keepSkippingAbsence makes the clocks jump until the broker returns. Its fencing or a new leader starts the wait over.
func (w *world) keepSkippingAbsence() {
	w.After(3*events.Second, "clocks jump", func() {
		if !w.Healing && w.Now < w.absence.until {
			w.skipAbsence()
			w.keepSkippingAbsence()
		}
	})
}

// divergeTable kills the table's leader after an append that no follower gets. The next leader's records at those
// offsets are overwritten. Once they are compacted away, the table moves to a new replica, which can't tell where the
// next epoch began. Only then does the former leader return.
func (w *world) divergeTable() {
	canFailOver := func(*storage.Log) bool { return len(w.newestInfo(table).ISR) > w.replication.MinISR }
	w.whenTable(canFailOver, func(former *life) {
		w.Note("-- %v diverges on node %d", table, former.n.id)
		p := former.replicas[table].p
		w.isolate(former.n, w.Now+maxAbsence) // before the append completes a fetch
		w.appendKeys(table)
		from, end, epoch := p.HighWatermark(), p.LogEndOffset(), p.LeaderEpoch()
		former.Do(func() { former.Die(false) })

		w.whenTable(func(*storage.Log) bool { return w.committedEnd[table] >= end }, func(*life) {
			w.supersede(func(r record) bool { return r.offset >= from && r.offset < end }, []byte("later"))
		})
		w.whenTable(hasGapAt(end-1), func(leader *life) {
			if leader.n != former.n {
				w.moveTable(former.n.id, leader.n.id)
			}
		})
		w.isolateUntil(former.n, func(log *storage.Log) bool {
			return log.LatestEpoch() > epoch && log.EndOffsetForEpoch(epoch).EndOffset >= end
		})
	})
}

// hasGapAt returns the condition that compaction has removed the batch with an offset.
func hasGapAt(offset int64) func(*storage.Log) bool {
	return func(log *storage.Log) bool {
		isGap, err := log.IsGap(storage.OffsetRange{Start: offset, End: offset + 1})
		return err == nil && isGap
	}
}

// isolateUntil isolates a node until a condition holds for the log of the table's leader.
func (w *world) isolateUntil(n *node, condition func(*storage.Log) bool) {
	w.absence.until = w.Now + maxAbsence
	w.isolate(n, w.absence.until)
	w.whenTable(condition, func(*life) {
		w.Note("-- node %d returns", n.id)
		w.isolate(n, w.Now)
		w.absence = absence{until: w.Now, completed: true}
	})
}

// whenTable calls then as soon as a condition holds for the log of the table's leader. It gives up after maxAbsence.
func (w *world) whenTable(condition func(*storage.Log) bool, then func(leader *life)) {
	holds := func() bool {
		l := w.tableLeader()
		return l != nil && condition(l.replicas[table].log())
	}
	w.within(maxAbsence, holds, func() { then(w.tableLeader()) })
}
