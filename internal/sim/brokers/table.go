package brokers

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// table is a partition with tombstones, which the simulation writes and checks itself. It exists with
// Config.Compaction and Config.CleanUp.
var table = storage.TopicPartition{Topic: "table"}

const tableKeys = 100

// firstKey returns the lowest of the tableKeys keys that are currently written.
func (w *world) firstKey() int {
	if w.cfg.swarm.coldKeys {
		return int(w.Now / (50 * events.Millisecond))
	}
	return 0
}

func (w *world) hasTable() bool { return w.cfg.Compaction || w.cfg.CleanUp }

// writeKeys keeps setting and deleting keys in a partition until the faults end.
func (w *world) writeKeys(tp storage.TopicPartition) {
	if !w.Healing {
		if !w.holdsTable() {
			w.appendKeys(tp)
		}
		w.After(w.Rand.Int64N(150*events.Millisecond), "table", func() { w.writeKeys(tp) })
	}
}

// appendKeys appends a batch on each broker that takes itself for the leader.
func (w *world) appendKeys(tp storage.TopicPartition) {
	for _, n := range w.nodes {
		l := n.life
		if l == nil || l.Paused() || l.replicas[tp] == nil {
			continue
		}
		b := batch.NewBuilder()
		for range 3 {
			var value []byte
			if w.Chance(0.8) || w.cfg.swarm.tableTransaction {
				value = fmt.Appendf(nil, "%40d", w.Now)
			}
			b.Append(n.wall(), fmt.Append(nil, w.firstKey()+w.Rand.IntN(tableKeys)), value)
		}
		l.tryAppend(tp, b)
	}
}

// tryAppend appends a batch if the broker takes itself for the leader. Only what becomes committed counts.
func (l *life) tryAppend(tp storage.TopicPartition, b *batch.Builder) {
	parsed, err := batch.Parse(b.Build())
	if err != nil {
		panic(err)
	}
	p := l.replicas[tp].p
	l.Do(func() { _, _ = p.Append(replica.AppendRequest{Batch: parsed, Acks: -1}) })
}

// finalTable checks that a consumer of any replica ends up with the keys and values that were committed.
func (w *world) finalTable() {
	for _, n := range w.present() {
		if r := n.life.replicas[table]; r != nil {
			n.life.checkTable(r, math.MaxInt64)
		}
	}
}

// checkCaughtUp checks a follower of the table once it has caught up after a fetch from a compacted section. By the end
// of the run, later values or another copy may have hidden a deletion that it has missed.
func (l *life) checkCaughtUp(r *hostedReplica) {
	if !l.w.cfg.Swarm || r.tp != table {
		return
	}
	if highWatermark := r.p.HighWatermark(); highWatermark < l.n.supersededUpTo[table] {
		r.catchingUp = true
	} else if r.catchingUp && l.isSound(r) {
		r.catchingUp = false
		l.checkReplica(r) // records what is committed
		l.checkTable(r, highWatermark)
	}
}

// checkTable checks that a consumer of a replica gets the keys and values that were committed below an offset.
func (l *life) checkTable(r *hostedReplica, end int64) {
	w := l.w
	var committed []record
	for _, offset := range slices.Sorted(maps.Keys(w.committed[table])) {
		if offset >= w.firstKept(table) && offset < end {
			committed = append(committed, w.committed[table][offset])
		}
	}
	want := latestValues(committed)
	got := latestValues(w.contents(l, r, w.firstKept(table), r.p.HighWatermark()))
	for i := range w.firstKey() + tableKeys {
		if key := fmt.Sprint(i); got[key] != want[key] {
			w.Broken("Table", "node %d has %v for key %s, and %v was committed", l.n.id, got[key], key, want[key])
			break
		}
	}
}

func latestValues(records []record) map[string]record {
	latest := map[string]record{}
	for _, r := range records {
		latest[r.key] = r
	}
	maps.DeleteFunc(latest, func(_ string, r record) bool { return r.value == "" })
	return latest
}
