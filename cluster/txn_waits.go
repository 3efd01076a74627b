package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
)

// SetTxnWaits replaces this broker's part of TxnWaits, and keeps the first scrub.MaxListed. It retains the slice.
func (n *Node) SetTxnWaits(waits []replica.TxnWait) {
	slices.SortFunc(waits, func(a, b replica.TxnWait) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.FirstOffset, b.FirstOffset))
	})
	n.txnWaits.Store(new(waits[:min(len(waits), scrub.MaxListed)]))
}

func (n *Node) ownTxnWaits() []replica.TxnWait {
	if waits := n.txnWaits.Load(); waits != nil {
		return *waits
	}
	return nil
}

// TxnWaits returns the transactions that stay open although their markers are lost, of all brokers that respond.
func (n *Node) TxnWaits(ctx context.Context) (waits []replica.TxnWait) {
	for _, broker := range callAllScrubbers[[]replica.TxnWait](ctx, n, scrubCall{TxnWaits: true}) {
		waits = append(waits, broker.Result...)
	}
	// An older broker responds with its damaged replicas instead, which have none of these fields.
	return slices.DeleteFunc(waits, func(w replica.TxnWait) bool { return w.Topic == "" })
}
