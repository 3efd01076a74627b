package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file has the fault that restarts all replicas of the table with high watermarks that lie within a committed and
// compacted transaction. That transaction then looks open on the followers, and ended on the leader. Random kills don't
// reach this state: the next roll or checkpoint ends it.

// staleCheckpoints is the state of that fault.
type staleCheckpoints struct {
	w *world
	// job writes the latest transaction, and first is that transaction's first offset.
	job   *clients.Task
	first int64
}

// stepLimit is how long the fault waits for each of its steps, and keeps other faults away.
const stepLimit = 3 * events.Second

// begin keeps starting transactions in the table, one at a time, until the brokers have crashed.
func (s *staleCheckpoints) begin() {
	w := s.w
	if w.Healing || w.absence.completed {
		return
	}
	w.After(200*events.Millisecond, "stale checkpoints", s.begin)
	isBusy := w.Now < w.absence.until || (s.job != nil && !s.job.Done)
	if isBusy || !s.onAllInSync(func(log *storage.Log) bool { return log.Config().Compact })() {
		return
	}

	w.absence = absence{until: w.Now + stepLimit}
	s.job = w.spawnTableJob(len(w.Tasks))
	w.within(stepLimit, s.onAllInSync(s.hasCommittedPart), s.checkpoint)
}

// holdsTable reports whether the table gets no new keys, and no broker writes checkpoints.
func (w *world) holdsTable() bool { return w.absence.holdsTable && w.Now < w.absence.until }

// onAllInSync returns the condition that the table has enough in-sync replicas, and that holds is true of their logs.
func (s *staleCheckpoints) onAllInSync(holds func(*storage.Log) bool) func() bool {
	w := s.w
	fails := func(id int32) bool {
		l, r := w.nodes[id-1].life, w.replicaOn(id, table)
		return r == nil || l.Paused() || !l.isSound(r) || !holds(r.log())
	}
	return func() bool {
		info := w.newestInfo(table)
		return w.tableLeader() != nil && w.hasMinISR(info) && !slices.ContainsFunc(info.ISR, fails)
	}
}

// hasCommittedPart reports whether a log has a transaction without a marker, which begins below the high watermark.
func (s *staleCheckpoints) hasCommittedPart(log *storage.Log) bool {
	open := log.TxnsBegunBefore(log.HighWatermark())
	if len(open) == 0 {
		return false
	}
	s.first = open[0].FirstOffset
	return true
}

// checkpoint rolls the logs within the transaction, and writes the last checkpoints.
func (s *staleCheckpoints) checkpoint() {
	w := s.w
	w.Note("-- the checkpoints of %v stay within the transaction at %d", table, s.first)
	w.absence = absence{until: w.Now + stepLimit, holdsTable: true}
	s.eachInSync(func(l *life) {
		r := l.replicas[table]
		r.p.RollEarly(r.log(), l.n.wall(), 0)
		_ = l.manager.Checkpoint() // without it, the attempt only misses its aim
	})
	hasEnded := func(log *storage.Log) bool {
		first, isOpen := log.FirstUnstableOffset()
		return !isOpen || first > s.first
	}
	w.within(stepLimit, s.onAllInSync(hasEnded), s.compact)
}

// compact compacts the segments with the transaction's first records.
func (s *staleCheckpoints) compact() {
	s.eachInSync(func(l *life) {
		if l.cleaning != nil {
			l.cleaning.finish()
		}
		if r := l.replicas[table]; l.mayCompact(r) {
			l.compact(r, func() {})
		}
	})
	isCompacted := func(log *storage.Log) bool { return log.CleanedBelow() > s.first }
	s.w.within(s.w.absence.until-s.w.Now, s.onAllInSync(isCompacted), s.crash)
}

// crash lets the leader alone append and roll, and kills all brokers. The leader is the first to return.
func (s *staleCheckpoints) crash() {
	w, leader := s.w, s.w.tableLeader()
	w.Note("-- all nodes are killed with stale checkpoints")
	w.absence = absence{until: w.Now + stepLimit, completed: true}

	w.isolate(leader.n, w.Now+1) // before the append completes a fetch
	w.appendKeys(table)
	leader.Do(func() { leader.replicas[table].p.RollEarly(leader.replicas[table].log(), leader.n.wall(), 0) })
	s.eachInSync(func(l *life) {
		_ = l.replicas[table].log().SyncClosed() // the manifest then shows the compaction
	})
	for _, n := range w.nodes {
		if l := n.life; l != nil {
			n.away = 100*events.Millisecond + w.Between(0, 300*events.Millisecond)
			if l == leader {
				n.away = 1
			}
			l.Die(false)
			l.onExit()
		}
	}
}

func (s *staleCheckpoints) eachInSync(f func(*life)) {
	for _, id := range s.w.newestInfo(table).ISR {
		if l := s.w.nodes[id-1].life; l != nil {
			l.Do(func() { f(l) })
		}
	}
}

// countStaleTransaction is called after a follower has applied a response. It counts appends in that state.
func (w *world) countStaleTransaction(r *hostedReplica, endBefore int64) {
	log := r.log()
	if !w.cfg.swarm.staleCheckpoints || log == nil || log.LogEndOffset() == endBefore {
		return
	}
	first, unstable := log.FirstUnstableOffset()
	hasMarker := len(log.TxnsBegunBefore(first+1)) == 0
	if unstable && hasMarker && first < log.CleanedBelow() && endBefore >= w.committedEnd[r.key] {
		w.stats.StaleTransactions++
	}
}
