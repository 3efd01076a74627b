package brokers

import (
	"path"
	"slices"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
)

// This file has Config.CleanUp: once in a run, all brokers stop, and a script removes segments of the table on each.

// cleanUp chooses committed offsets, and has every replica lose the segments with them before it starts again.
func (w *world) cleanUp(l *life) {
	if w.removed.End > 0 || !w.changeable(l.n) {
		return
	}
	info := w.latestImage().Partition(table.Topic, table.Partition)
	if info == nil || len(info.ISR) < len(info.Replicas) {
		return
	}
	end := int64(len(w.committed[table]))
	target := storage.OffsetRange{End: 1 + w.Rand.Int64N(end/2+1)}
	if w.Chance(0.5) {
		target.Start = target.End - 1
	}
	files, removed := map[*node][]string{}, target
	for _, id := range info.Replicas {
		n := w.nodes[id-1]
		if n.life == nil || n.life.replicas[table] == nil {
			return
		}
		names, covers := n.closedSegmentsWith(target)
		r := n.life.replicas[table]
		if covers.End < target.End || covers.End >= min(r.p.HighWatermark(), r.log().DurableEndOffset()) {
			return
		}
		files[n] = names
		removed = storage.OffsetRange{Start: min(removed.Start, covers.Start), End: max(removed.End, covers.End)}
	}
	w.Note("-- all replicas lose %v of %v, and some %v", target, table, removed)
	w.removed = removed
	w.stats.CleanUps++
	for _, n := range w.present() {
		n.toRemove, n.away = files[n], 6*events.Second+w.Between(0, 3*events.Second)
		n.life.Do(n.life.terminate)
	}
}

// closedSegmentsWith returns the table's closed segments that have some of the offsets, and all that those have.
func (n *node) closedSegmentsWith(offsets storage.OffsetRange) (names []string, covers storage.OffsetRange) {
	base := func(name string) int64 {
		parsed, _ := storage.ParseFileName(path.Base(name))
		return parsed.Base
	}
	covers.Start = offsets.Start
	all := diskDamage{n.w, n}.segments(path.Join(dataDir, table.String()))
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
	for _, name := range n.toRemove {
		diskDamage{n.w, n}.check(n.fs.Remove(name))
	}
	n.fs, n.toRemove = settledCopy(n.fs), nil
}

// cleanedUp reports whether the script has affected a partition.
func (w *world) cleanedUp(tp storage.TopicPartition) bool { return tp == table && w.removed.End > 0 }

// finalLosses checks that a consumer reads the table to its end, and misses only removed records whose loss is
// recorded.
func (w *world) finalLosses() {
	r := w.serving(table).replicas[table]
	read := w.Final(r.p).Uncommitted
	for offset := range r.p.HighWatermark() {
		_, found := slices.BinarySearchFunc(read, offset, func(r history.Read, o int64) int { return int(r.Offset - o) })
		recorded := slices.ContainsFunc(r.log().Losses().Recorded(),
			func(l storage.Loss) bool { return l.Start <= offset && offset < l.End })
		if !found && !recorded {
			w.Broken("Lost write", "%v lacks offset %d, and the losses are %v", table, offset, r.log().Losses().Recorded())
			return
		}
	}
}
