package txncoord

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/coord"
)

// lostMarkerInterval is how often a leader looks for transactions whose marker may be lost.
const lostMarkerInterval = time.Second

// LostMarkers ends the transactions whose markers were lost with a segment, in a power failure or in an unclean
// election. A coordinator writes each marker once, so such a transaction would hold back the last stable offset
// forever. The log can't tell it from one that is still open, but its coordinator can. A LostMarkers isn't safe for
// concurrent use.
type LostMarkers struct {
	// Partitions iterates over the partitions that this broker hosts.
	Partitions iter.Seq[*replica.Partition]
	// Find is Finder.Find.
	Find    func(ctx context.Context, producerIDs []int64) (found map[int64]Description, complete bool)
	Markers MarkerWriter
	Logger  *slog.Logger
	// NowMillis is the monotonic clock of transaction timeouts.
	NowMillis func() int64

	doubts map[txnInDoubt]*doubt
}

// txnInDoubt is one of a partition's replica.Partition.TxnsInDoubt.
type txnInDoubt struct {
	tp          TopicPartition
	leaderEpoch int32
	replica.TxnInDoubt
}

// doubt is what a leader remembers about a txnInDoubt.
type doubt struct {
	sinceMillis int64
	// stillOpen is set if the coordinator is going to end the transaction.
	stillOpen bool
}

// Run looks for lost markers until ctx is done. It passes each result of Resolve to report.
func (m *LostMarkers) Run(ctx context.Context, report func([]replica.TxnWait)) {
	for wake.Sleep(ctx, lostMarkerInterval) {
		report(m.Resolve(ctx))
	}
}

// Resolve asks the coordinators about the transactions in doubt, and ends those that they have completed. It returns
// the completed ones that must stay open for the time being.
func (m *LostMarkers) Resolve(ctx context.Context) (waits []replica.TxnWait) {
	unresolved := m.refreshDoubts()
	if len(unresolved) == 0 {
		return nil
	}
	producerIDs := make([]int64, len(unresolved))
	for i, t := range unresolved {
		producerIDs[i] = t.ProducerID
	}

	found, complete := m.Find(ctx, producerIDs)
	for _, t := range unresolved {
		switch d, known := found[t.ProducerID]; {
		case known:
			if wait, mustWait := m.resolve(t, d); mustWait {
				waits = append(waits, wait)
			}
		case complete: // the transactional ID has expired
			m.end(t, false)
		}
	}
	return waits
}

// refreshDoubts updates m.doubts from the partitions, and returns the transactions to ask the coordinators about.
func (m *LostMarkers) refreshDoubts() (unresolved []txnInDoubt) {
	doubts := map[txnInDoubt]*doubt{}
	for p := range m.Partitions {
		txns, leaderEpoch := p.TxnsInDoubt()
		for _, txn := range txns {
			t := txnInDoubt{p.Name(), leaderEpoch, txn}
			doubts[t] = cmp.Or(m.doubts[t], &doubt{sinceMillis: m.NowMillis()})
			if !doubts[t].stillOpen {
				unresolved = append(unresolved, t)
			}
		}
	}
	m.doubts = doubts
	return unresolved
}

// resolve acts on a coordinator's description of a transaction's producer.
func (m *LostMarkers) resolve(t txnInDoubt, d Description) (wait replica.TxnWait, mustWait bool) {
	wait = replica.TxnWait{Topic: t.tp.Topic, Partition: t.tp.Partition, FirstOffset: t.FirstOffset}
	switch d.outcomeIn(t.tp, t.ProducerEpoch) {
	case outcomePending:
		// After the decision, this partition's marker may already be written and lost. The next call asks again.
		m.doubts[t].stillOpen = d.State == Ongoing
	case outcomeCommitted:
		m.end(t, true)
	case outcomeAborted:
		m.end(t, false)
	case outcomeUnproven:
		wait.AwaitsUpgrade = true
		return wait, true
	case outcomeUnknown:
		// Kafka leaves the transaction open, so that the producer's next commit in this partition includes its records.
		wait.RemainingMillis = m.doubts[t].sinceMillis + int64(d.TimeoutMillis) - m.NowMillis()
		if t.AfterUncleanElection && wait.RemainingMillis > 0 {
			return wait, true
		}
		m.end(t, false)
	}
	return replica.TxnWait{}, false
}

// end writes a transaction's marker. If that fails, the transaction is still in doubt at the next call of Resolve.
func (m *LostMarkers) end(t txnInDoubt, commit bool) {
	marker := coord.Marker{ProducerID: t.ProducerID, Epoch: t.ProducerEpoch, Commit: commit,
		CoordinatorEpoch: max(t.CoordinatorEpoch, 0), LeaderEpoch: &t.leaderEpoch, Verified: &t.Unchanged}
	m.Markers.WriteMarker(t.tp, marker, func(err error) {
		if err == nil {
			m.Logger.Warn("ended a transaction whose marker is lost", "partition", t.tp.String(),
				"producer", t.ProducerID, "offset", t.FirstOffset, "committed", commit)
		}
	})
}
