package status

import (
	"context"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
)

// txnWaitsShown is how many transactions with lost markers the cluster status describes.
const txnWaitsShown = 3

// txnWaitWarnings asks all brokers for the transactions that stay open although their markers are lost.
func txnWaitWarnings(ctx context.Context, n *cluster.Node) []string {
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	return describeTxnWaits(n.TxnWaits(ctx))
}

func describeTxnWaits(waits []replica.TxnWait) (warnings []string) {
	for _, w := range waits[:min(len(waits), txnWaitsShown)] {
		warnings = append(warnings, fmt.Sprintf(
			"read_committed consumers of %s-%d wait at offset %d for a transaction whose marker is lost: %s",
			w.Topic, w.Partition, w.FirstOffset, endOfTxnWait(w)))
	}
	if more := len(waits) - txnWaitsShown; more > 0 {
		warnings = append(warnings, "they also wait for at least "+text.Counted(more, "other transaction"))
	}
	return warnings
}

// endOfTxnWait says what ends a wait.
func endOfTxnWait(w replica.TxnWait) string {
	if w.AwaitsUpgrade {
		return "upgrade all brokers, so that its coordinator can report whether it was committed"
	}
	remaining := max(time.Duration(w.RemainingMillis)*time.Millisecond, time.Second).Round(time.Second)
	return fmt.Sprintf("it is aborted in %s, unless its producer continues; to discard its records now, run "+
		"kbroker kafka-transactions --bootstrap-server HOST:PORT abort --topic %s --partition %d --start-offset %d",
		remaining, w.Topic, w.Partition, w.FirstOffset)
}
