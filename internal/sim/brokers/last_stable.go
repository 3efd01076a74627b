package brokers

import (
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// A leader knows where a transaction in a hole began only if a producer snapshot has it. Otherwise its last stable
// offset may pass the transaction, and the next leader reports a lower one.

// marksWithHoles is an element of History.Marks from a leader that had holes.
type marksWithHoles struct {
	index int
	tp    storage.TopicPartition
	holes storage.OffsetSet
}

// mayHaveHoles reports whether the simulation has done anything that can leave a broker's log with holes.
func (l *life) mayHaveHoles(tp storage.TopicPartition) bool {
	return l.n == l.w.damaged || l.w.cleanedUp(tp) || l.w.losses[tp] != nil
}

// transaction has the offsets of a transaction's first record and of its marker, which is math.MaxInt64 if missing.
type transaction struct{ first, marker int64 }

// excuseMissedTransactions removes from the history the last stable offsets that have passed an open transaction which
// began in a hole. Only at the end of the run are all committed records known.
func (w *world) excuseMissedTransactions() {
	done := map[storage.TopicPartition]bool{}
	for _, m := range w.marksWithHoles {
		if !done[m.tp] {
			done[m.tp] = true
			w.excuseMissedTransactionsFrom(m.tp, 0)
		}
	}
}

// excuseMissedTransactionsFrom does that for a partition's transactions that began at or after an offset. It can't wait
// for the end of the run if an unclean election makes the simulation forget their records.
func (w *world) excuseMissedTransactionsFrom(tp storage.TopicPartition, from int64) {
	transactions := transactionsIn(w.knownRecords(tp))
	for _, m := range w.marksWithHoles {
		marks := &w.History.Marks[m.index]
		isMissed := func(t transaction) bool {
			open := t.marker >= marks.HighWatermark
			return open && from <= t.first && t.first < marks.LastStable && hasOffset(m.holes, t.first)
		}
		if m.tp == tp && slices.ContainsFunc(transactions, isMissed) {
			marks.LastStable = -1
		}
	}
}

// knownRecords returns a partition's committed records, and those that a clean-up script has found, by offset.
func (w *world) knownRecords(tp storage.TopicPartition) (records []record) {
	from := int64(0)
	if w.cleanedUp(tp) {
		records, from = w.recordsBeforeScript(), w.removed.End
	}
	for _, offset := range slices.Sorted(maps.Keys(w.committed[tp])) {
		if offset >= from {
			records = append(records, w.committed[tp][offset])
		}
	}
	return records
}

func transactionsIn(records []record) (all []transaction) {
	open := map[int64]int{} // each producer's open transaction, as an index of all
	for _, r := range records {
		switch i, isOpen := open[r.producer]; {
		case r.marker && isOpen:
			all[i].marker = r.offset
			delete(open, r.producer)
		case r.transactional && !r.marker && !isOpen:
			open[r.producer] = len(all)
			all = append(all, transaction{first: r.offset, marker: math.MaxInt64})
		}
	}
	return all
}
