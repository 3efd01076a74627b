package txncoord

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

// lostMarkerInterval is how often a leader looks for transactions whose marker may be lost.
const lostMarkerInterval = time.Second

// LostMarkers ends the transactions whose markers were lost with a segment or in an unclean election. A coordinator
// writes each marker once, so such a transaction would hold back the last stable offset forever. The log can't tell it
// from one that is still open, but its coordinator can. A LostMarkers isn't safe for concurrent use.
type LostMarkers struct {
	// Partitions iterates over the partitions that this broker hosts.
	Partitions iter.Seq[*replica.Partition]
	// Find is Finder.Find.
	Find    func(ctx context.Context, producerIDs []int64) (found map[int64]Description, complete bool)
	Markers MarkerWriter
	Logger  *slog.Logger

	// stillOpen has the transactions in doubt that their coordinators are going to end.
	stillOpen map[txnInDoubt]bool
}

// txnInDoubt is one of a partition's replica.Partition.TxnsInDoubt.
type txnInDoubt struct {
	tp          TopicPartition
	leaderEpoch int32
	storage.IdleTxn
}

// Run looks for lost markers until ctx is done.
func (m *LostMarkers) Run(ctx context.Context) {
	for wake.Sleep(ctx, lostMarkerInterval) {
		m.Resolve(ctx)
	}
}

// Resolve asks the coordinators about the transactions in doubt, and ends those that they have completed.
func (m *LostMarkers) Resolve(ctx context.Context) {
	var unknown []txnInDoubt
	var producerIDs []int64
	stillOpen := map[txnInDoubt]bool{}
	for p := range m.Partitions {
		idle, leaderEpoch := p.TxnsInDoubt()
		for _, txn := range idle {
			if t := (txnInDoubt{p.Name(), leaderEpoch, txn}); m.stillOpen[t] {
				stillOpen[t] = true
			} else {
				unknown, producerIDs = append(unknown, t), append(producerIDs, t.ProducerID)
			}
		}
	}
	m.stillOpen = stillOpen
	if len(unknown) == 0 {
		return
	}

	found, complete := m.Find(ctx, producerIDs)
	for _, t := range unknown {
		switch d, known := found[t.ProducerID]; {
		case known && d.isInProgressIn(t.tp):
			// After the decision, this partition's marker may already be written and lost. The next call asks again.
			m.stillOpen[t] = d.State == Ongoing
		case known:
			m.end(t, d.hasCommitted(t.ProducerEpoch))
		case complete: // the transactional ID has expired
			m.end(t, false)
		}
	}
}

// isInProgressIn reports whether a partition belongs to a transaction that isn't complete yet.
func (d Description) isInProgressIn(tp TopicPartition) bool {
	inProgress := d.State == Ongoing || d.State == PrepareCommit || d.State == PrepareAbort || d.State == PrepareEpochFence
	return inProgress && slices.Contains(d.Partitions, tp)
}

// hasCommitted reports whether the transaction whose records have this producer epoch is known to be committed. A
// coordinator remembers only the latest outcome, and only transaction version 2 shows whose outcome that is.
func (d Description) hasCommitted(epoch int16) bool {
	return d.State == CompleteCommit && d.Producer.Epoch == epoch+1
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
