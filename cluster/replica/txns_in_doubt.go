package replica

import "github.com/kbroker/kbroker/storage"

// TxnInDoubt is an open transaction whose marker may be lost.
type TxnInDoubt struct {
	storage.OngoingTxn
	// AfterUncleanElection is set if there has been an unclean election since the transaction's first record.
	AfterUncleanElection bool
}

// TxnWait describes a transaction whose marker is lost, and which its leader can't end yet. Brokers send it to each
// other from format version 15 on.
type TxnWait struct {
	Topic       string `json:"txnTopic"`
	Partition   int32  `json:"txnPartition"`
	FirstOffset int64  `json:"txnFirstOffset"`
	// AwaitsUpgrade is set if the coordinator's build is too old to report the outcome. Otherwise the leader waits for
	// the producer, and aborts the transaction in RemainingMillis.
	AwaitsUpgrade   bool  `json:"awaitsUpgrade,omitempty"`
	RemainingMillis int64 `json:"remainingMillis,omitempty"`
}

// TxnsInDoubt returns a leader's open transactions whose markers may be lost, and its leader epoch. A marker may have
// been in a recorded loss, or at an end of the log that was lost without a trace: before this process opened the log,
// or before an earlier leader did. That leader's doubts don't reach this one, so every inherited transaction is in
// doubt. A later record proves nothing: the log accepts it without asking the coordinator, even from a producer that
// the lost marker had fenced.
func (p *Partition) TxnsInDoubt() (txns []TxnInDoubt, leaderEpoch int32) {
	l, s := p.opened.Load(), p.state.Load()
	if l == nil || !s.isLeader() || s.mirrorState.IsMirror() { // a mirror's coordinators are in another cluster
		return nil, -1
	}
	if _, anyOpen := l.FirstUnstableOffset(); !anyOpen {
		return nil, -1
	}
	inheritedEnd := l.EndOffsetForEpoch(s.info.LeaderEpoch - 1).EndOffset
	ongoing := l.TxnsBegunBefore(max(p.found.end, l.Integrity().CompleteFrom(), inheritedEnd))
	if len(ongoing) == 0 || p.Serving() != nil {
		return nil, -1
	}

	electedAt := p.uncleanElectionOffset(l)
	for _, txn := range ongoing {
		txns = append(txns, TxnInDoubt{OngoingTxn: txn, AfterUncleanElection: txn.FirstOffset < electedAt})
	}
	return txns, s.info.LeaderEpoch
}

// uncleanElectionOffset returns the offset at which the winner of the latest unclean election continued the log, or -1.
func (p *Partition) uncleanElectionOffset(l *storage.Log) int64 {
	epoch := p.host.Metadata.UncleanEpoch(p.key.topic, p.key.partition)
	if epoch <= 0 {
		return -1
	}
	return l.EndOffsetForEpoch(epoch - 1).EndOffset
}
