package console

import (
	"context"

	"github.com/kbroker/kbroker/internal/lag"
)

// openTransactions returns each partition's open transactions. Partitions whose leader doesn't respond are omitted.
func (k *kafka) openTransactions(ctx context.Context, ids ...partitionID) map[lag.ID][]lag.OpenTransaction {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	converted := make([]lag.ID, len(ids))
	for i, id := range ids {
		converted[i] = lag.ID(id)
	}
	return k.lagSource().OpenTransactions(ctx, converted)
}

// barrierAmong returns the first open transaction that a group at this offset hasn't passed, or nil. Moving the group
// into it wouldn't help a read_committed consumer, and would lose the transaction's first records if it commits.
func barrierAmong(open []lag.OpenTransaction, next int64) (first *lag.Transaction) {
	for _, t := range open {
		if t.Offset >= next && (first == nil || t.Offset < first.Offset) {
			first = &lag.Transaction{Offset: t.Offset}
		}
	}
	return first
}

// barrier is barrierAmong for a partition's open transactions.
func (c *call) barrier(id partitionID, next int64) (*lag.Transaction, error) {
	open, ok := c.openTransactions(c.ctx, id)[lag.ID(id)]
	if !ok {
		return nil, unreachable(id)
	}
	return barrierAmong(open, next), nil
}

// addCrossedBarriers sets Barrier in the moves that skip the start of an open transaction.
func (c *call) addCrossedBarriers(moves []move) error {
	var skipping []partitionID
	for _, m := range moves {
		if m.Skipped > 0 {
			skipping = append(skipping, m.partitionID)
		}
	}
	found := c.openTransactions(c.ctx, skipping...)

	for i, m := range moves {
		if m.Skipped <= 0 {
			continue
		}
		open, responded := found[lag.ID(m.partitionID)]
		if !responded {
			return unreachable(m.partitionID)
		}
		if barrier := barrierAmong(open, m.To-m.Skipped); barrier != nil && barrier.Offset < m.To {
			moves[i].Barrier = barrier
		}
	}
	return nil
}
