package brokers

import (
	"fmt"
	"maps"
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
		w.appendKeys(tp)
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
			if w.Chance(0.8) {
				value = fmt.Appendf(nil, "%40d", w.Now)
			}
			b.Append(n.wall(), fmt.Append(nil, w.firstKey()+w.Rand.IntN(tableKeys)), value)
		}
		parsed, err := batch.Parse(b.Build())
		if err != nil {
			panic(err)
		}
		// Only what becomes committed counts.
		l.Do(func() { _, _ = l.replicas[tp].p.Append(replica.AppendRequest{Batch: parsed, Acks: -1}) })
	}
}

// finalTable checks that a consumer of any replica ends up with the keys and values that were committed.
func (w *world) finalTable() {
	var committed []record
	for _, offset := range slices.Sorted(maps.Keys(w.committed[table])) {
		if offset >= w.firstKept(table) {
			committed = append(committed, w.committed[table][offset])
		}
	}
	want := latestValues(committed)
	for _, n := range w.present() {
		r := n.life.replicas[table]
		if r == nil {
			continue
		}
		got := latestValues(w.contents(n.life, r, w.firstKept(table), r.p.HighWatermark()))
		for i := range w.firstKey() + tableKeys {
			if key := fmt.Sprint(i); got[key] != want[key] {
				w.Broken("Table", "node %d has %v for key %s, and %v was committed", n.id, got[key], key, want[key])
				break
			}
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
