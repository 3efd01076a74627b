package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// A transaction that was open at the backup may have ended since. The partitions that come from tiered storage then
// have its outcome, so those that come from the backup must get the same one. Tiered storage knows the outcome if it
// has any of the transaction's records in a partition in which the backup shows the transaction as open.

// txnOutcome is how a transaction has ended, according to tiered storage.
type txnOutcome int8

// If the partitions of a transaction disagree, the larger value applies to those that have no outcome of their own.
const (
	outcomeUnknown txnOutcome = iota
	outcomeCommitted
	outcomeAborted
)

// producer identifies one of the transactions that are open at a backup's consistent point.
type producer struct {
	id    int64
	epoch int16
}

// openTransaction is a transaction that is open at the end of a partition in the backup.
type openTransaction struct {
	producer
	firstOffset int64
	outcome     txnOutcome
}

// openTransactions are the open transactions of one partition, sorted by producer ID.
type openTransactions struct {
	backup *partition
	// overlap is nil unless tiered storage has the partition.
	overlap *overlap
	open    []openTransaction
}

// findOutcomes returns the transactions that are open in the backup and that their coordinators hadn't decided to
// commit, with their outcomes.
func (t *tieredPlanner) findOutcomes(ctx context.Context, overlaps []*overlap) ([]*openTransactions, error) {
	byPartition := map[*partition]*overlap{}
	for _, o := range overlaps {
		byPartition[o.backup] = o
	}
	var all []*openTransactions
	for _, p := range t.plan.partitions {
		// An incomplete partition ends before the consistent point, so other transactions are open at its end.
		if p.Unstable > 0 && p.Missing == "" {
			all = append(all, &openTransactions{backup: p, overlap: byPartition[p]})
		}
	}
	err := forEach(ctx, t.env, Workers, all, func(ctx context.Context, o *openTransactions) error {
		if err := t.scanOpen(ctx, o); err != nil || o.overlap == nil {
			return err
		}
		return o.readOutcomes(ctx)
	})
	shareOutcomes(all)
	return all, err
}

func (t *tieredPlanner) scanOpen(ctx context.Context, o *openTransactions) error {
	p, open := o.backup, map[int64]openTransaction{}
	err := t.runScan(ctx, &scan{chunks: t.plan.chunks(p), skip: func(c chunk) bool { return c.End <= p.LastStable() },
		visit: func(h batch.Header, _ []byte) bool {
			switch _, isOpen := open[h.ProducerID]; {
			case h.NextOffset() <= p.LastStable() || h.NextOffset() > p.End:
			case h.IsControl():
				delete(open, h.ProducerID)
			case h.IsTransactional() && !isOpen:
				open[h.ProducerID] = openTransaction{producer: producer{h.ProducerID, h.ProducerEpoch},
					firstOffset: h.BaseOffset}
			}
			return true
		}})
	for _, id := range slices.Sorted(maps.Keys(open)) {
		if !t.plan.commits(p.TopicPartition(), id, open[id].epoch) {
			o.open = append(o.open, open[id])
		}
	}
	return err
}

func (o *openTransactions) readOutcomes(ctx context.Context) error {
	end, abortedByBase := o.backup.End, map[int64][]storage.AbortedTxn{}
	for i, txn := range o.open {
		s, found := o.overlap.segmentOf(txn.firstOffset, end) // its marker is at end or later
		if !found {
			continue
		}
		aborted, known := abortedByBase[s.Base]
		if !known {
			var err error
			if aborted, err = o.overlap.contents.Aborted(ctx, s); errors.Is(err, tier.ErrUnreadable) {
				continue
			} else if err != nil {
				return fmt.Errorf("reading tiered storage: %w", err)
			}
			abortedByBase[s.Base] = aborted
		}
		o.open[i].outcome = outcomeCommitted
		if slices.ContainsFunc(aborted, func(a storage.AbortedTxn) bool {
			return a.ProducerID == txn.id && a.FirstOffset < end && a.LastOffset >= end
		}) {
			o.open[i].outcome = outcomeAborted
		}
	}
	return nil
}

// shareOutcomes gives each transaction the outcome that any of its partitions has.
func shareOutcomes(all []*openTransactions) {
	known := map[producer]txnOutcome{}
	for _, o := range all {
		for _, txn := range o.open {
			known[txn.producer] = max(known[txn.producer], txn.outcome)
		}
	}
	for _, o := range all {
		for i, txn := range o.open {
			if txn.outcome == outcomeUnknown {
				o.open[i].outcome = known[txn.producer]
			}
		}
	}
}

// applyOutcomes makes the plan commit the committed transactions in the partitions that come from the backup.
func (t *tieredPlanner) applyOutcomes(all []*openTransactions) {
	var unknown []string
	for _, o := range all {
		tp := o.backup.TopicPartition()
		for _, txn := range o.open {
			switch {
			case t.replaced[tp] || t.plan.merges[tp] != nil:
			case txn.outcome == outcomeCommitted:
				t.plan.committedLater[tp] = append(t.plan.committedLater[tp], txn.id)
			case txn.outcome == outcomeUnknown:
				unknown = append(unknown, tp.String())
			}
		}
	}
	if len(unknown) > 0 && len(t.replaced)+len(t.plan.merges) > 0 {
		t.note("Transactions that were open at the backup were aborted in %s, because tiered storage doesn't show how "+
			"they ended. If one was committed, only what it wrote to other partitions after the backup is restored.",
			text.Some(slices.Compact(unknown), 10))
	}
}
