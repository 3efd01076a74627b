package brokers

import (
	"math"
	"path"
	"slices"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file has Config.CleanUp: once in a run, all brokers stop, and a script removes segments of one partition on
// each. That is the table, or a partition of the log with its transactions.

// lateProducers is the number of producers that start while the brokers stop.
const lateProducers = 4

// removal describes what the script has removed.
type removal struct {
	tp storage.TopicPartition
	// OffsetRange has the offsets that at least one replica has lost.
	storage.OffsetRange
	// withIndexes is set if the segments' indexes are removed too.
	withIndexes bool
	// active is set if the script also removes each active segment, whichever that is at the shutdown.
	active bool
	// finishedAt is when the script ran on the last node.
	finishedAt int64
	// uncommitted has the records that were on a disk, but not yet committed, when the script removed an active segment.
	// Replicas that have diverged have different ones at the same offset.
	uncommitted map[int64][]record
}

// cleanUp chooses committed offsets, and has every replica lose the segments with them before it starts again.
func (w *world) cleanUp(l *life) {
	if w.removed.End > 0 || !w.changeable(l.n) {
		return
	}
	candidates := w.partitions(topicName, table.Topic)
	tp := candidates[w.Rand.IntN(len(candidates))]
	info := w.latestImage().Partition(tp.Topic, tp.Partition)
	if info == nil || len(info.ISR) < len(info.Replicas) {
		return
	}
	end := int64(len(w.committed[tp]))
	target := storage.OffsetRange{End: 1 + w.Rand.Int64N(end+1)}
	if w.Chance(0.7) {
		target.Start = target.End - 1
	}

	files, removed := map[*node][]string{}, target
	for _, id := range info.Replicas {
		n, r := w.nodes[id-1], w.replicaOn(id, tp)
		if r == nil || r.log() == nil {
			return
		}
		names, covers := n.closedSegmentsWith(tp, target)
		if covers.End < target.End || covers.End >= min(r.p.HighWatermark(), r.log().DurableEndOffset(), end) {
			return
		}
		files[n] = names
		removed = storage.OffsetRange{Start: min(removed.Start, covers.Start), End: max(removed.End, covers.End)}
	}

	w.Note("-- all replicas lose %v of %v, and some %v", target, tp, removed)
	w.removed = removal{tp: tp, OffsetRange: removed, withIndexes: w.Chance(0.5), active: w.cfg.CleanUpActive,
		uncommitted: map[int64][]record{}}
	w.stats.CleanUps++
	if w.removed.active && tp != table {
		// Their batches may still wait for a response when the brokers stop, and are then sent again after the loss.
		for range lateProducers {
			w.startProducer(tp)
		}
	}
	for _, n := range w.present() {
		n.toRemove, n.away = files[n], 6*events.Second+w.Between(0, 3*events.Second)
		n.life.Do(n.life.terminate)
	}
}

// closedSegmentsWith returns a partition's closed segments that have some of the offsets, and all that those have.
func (n *node) closedSegmentsWith(tp storage.TopicPartition, offsets storage.OffsetRange) (names []string,
	covers storage.OffsetRange) {
	base := func(name string) int64 {
		parsed, _ := storage.ParseFileName(path.Base(name))
		return parsed.Base
	}
	covers.Start = offsets.Start
	all := diskDamage{n.w, n}.segments(path.Join(dataDir, tp.String()))
	for i := 1; i < len(all); i++ {
		if start, end := base(all[i-1]), base(all[i]); start < offsets.End && end > offsets.Start {
			names, covers = append(names, all[i-1]), storage.OffsetRange{Start: min(covers.Start, start), End: end}
		}
	}
	return names, covers
}

// runScript removes the files that cleanUp has chosen.
func (n *node) runScript() {
	if n.toRemove == nil {
		return
	}
	if n.w.removed.active {
		n.chooseActiveSegment()
	}
	diskDamage{n.w, n}.removeSegments(n.toRemove, n.w.removed.withIndexes)
	n.fs, n.toRemove = settledCopy(n.fs), nil
	n.w.removed.finishedAt = n.w.Now
}

// chooseActiveSegment adds the active segment to the files to remove, if the node has shut down cleanly. After a crash,
// nothing shows where its log ended.
func (n *node) chooseActiveSegment() {
	if _, err := n.fs.Stat(path.Join(dataDir, ".kafka_cleanshutdown")); err != nil {
		return
	}
	removed := &n.w.removed
	dir := path.Join(dataDir, removed.tp.String())
	entries, _ := n.fs.ReadDir(dir) // the replica may have moved away
	for _, e := range entries {
		name, _ := storage.ParseFileName(e.Name())
		removed.End = max(removed.End, name.Base) // a producer snapshot is named after the log end offset
	}
	if all := (diskDamage{n.w, n}).segments(dir); len(all) > 0 {
		n.toRemove = append(n.toRemove, all[len(all)-1])
		n.rememberUncommitted(all)
	}
}

// rememberUncommitted adds the records of some segments to removal.uncommitted.
func (n *node) rememberUncommitted(segments []string) {
	removed, disk := &n.w.removed, diskDamage{n.w, n}
	for _, name := range segments {
		batches, err := vfs.ReadFile(n.fs, name, math.MaxInt32)
		disk.check(err)
		records, _, err := parseRecords(batches)
		disk.check(err)
		for _, r := range records {
			_, committed := n.w.committed[removed.tp][r.offset]
			if !committed && !slices.Contains(removed.uncommitted[r.offset], r) {
				removed.uncommitted[r.offset] = append(removed.uncommitted[r.offset], r)
			}
		}
	}
}

// recordsBeforeScript returns the records that the partition had up to the end of the removal, by offset.
func (w *world) recordsBeforeScript() (records []record) {
	for offset := range w.removed.End {
		if r, committed := w.committed[w.removed.tp][offset]; committed {
			records = append(records, r)
		} else {
			records = append(records, w.removed.uncommitted[offset]...)
		}
	}
	return records
}

// hasSkippedMarker reports whether a follower's oldest open transaction has ended in a loss. Only a leader asks the
// coordinator for the outcome, so the transaction stays open on the follower, which serves no consumers meanwhile.
func (w *world) hasSkippedMarker(r *hostedReplica) bool {
	at, follows := r.p.Following()
	if !follows || at.ServesFrom < math.MaxInt64 {
		return false
	}
	start, _, lastStable := r.p.Offsets()
	// If the marker was in a hole that is deleted now, the leader's next response ends the transaction.
	if awaitsNextRecord := !w.Over && w.stats.Damages > 0 && lastStable == start; awaitsNextRecord {
		return true
	}
	if w.uncheckedBelow(r.tp) > 0 && w.WithLoss[r.tp] { // the simulation doesn't know which markers the loss had
		return lastStable <= w.givenUp[r.key].End()
	}
	return w.cleanedUp(r.tp) && slices.Contains(w.undecidedOffsets(w.givenUp[r.key]), lastStable)
}

// cleanedUp reports whether the script has affected a partition.
func (w *world) cleanedUp(tp storage.TopicPartition) bool { return tp == w.removed.tp }

// finalLosses adds the recorded losses to the history, which then excuses only their records. It checks the same for
// the table.
func (w *world) finalLosses() {
	tp := w.removed.tp
	r := w.serving(tp).replicas[tp]
	lost := w.givenUp[r.key]
	if tp != table {
		w.excuseLosses(lost)
		return
	}
	read := w.Final(r.p).Uncommitted
	for offset := range r.p.HighWatermark() {
		_, found := slices.BinarySearchFunc(read, offset, func(r history.Read, o int64) int { return int(r.Offset - o) })
		if !found && !hasOffset(lost, offset) {
			w.Broken("Lost write", "%v lacks offset %d, and the losses are %v", table, offset, r.log().Integrity().Losses())
			return
		}
	}
}

// excuseLosses fills in History.Lost, History.MarkerLost and History.LostAt.
func (w *world) excuseLosses(lost storage.OffsetSet) {
	h, partition := &w.History, w.removed.tp.String()
	h.Lost, h.MarkerLost = map[history.Place]bool{}, map[history.Place]bool{}
	h.LostAt = w.removed.finishedAt
	for offset := range w.removed.End {
		if hasOffset(lost, offset) {
			h.Lost[history.Place{Partition: partition, Offset: offset}] = true
		}
	}
	for _, offset := range w.undecidedOffsets(lost) {
		h.MarkerLost[history.Place{Partition: partition, Offset: offset}] = true
	}
	for _, r := range w.recordsBeforeScript() {
		if r.marker && hasOffset(lost, r.offset) {
			w.stats.LostMarkers++
		}
	}
}

// undecidedOffsets returns the offsets of the records whose transaction markers are lost.
func (w *world) undecidedOffsets(lost storage.OffsetSet) (undecided []int64) {
	open := map[int64][]int64{} // the offsets of each producer's open transaction
	for _, r := range w.recordsBeforeScript() {
		switch {
		case !r.transactional:
		case !r.marker:
			open[r.producer] = append(open[r.producer], r.offset)
		case hasOffset(lost, r.offset):
			undecided = append(undecided, open[r.producer]...)
			delete(open, r.producer)
		default:
			delete(open, r.producer)
		}
	}
	return undecided
}

func hasOffset(offsets storage.OffsetSet, offset int64) bool {
	return offsets.Contains(storage.OffsetRange{Start: offset, End: offset + 1})
}
