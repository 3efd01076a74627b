package txncoord

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/interbroker"
)

// outcome is what a coordinator's state says about a transaction that a partition has open.
type outcome int8

const (
	outcomeUnknown outcome = iota
	// outcomePending means that the coordinator has yet to complete the transaction.
	outcomePending
	outcomeCommitted
	outcomeAborted
	// outcomeUnproven is a commit from an older broker, which doesn't show whose commit it is.
	outcomeUnproven
)

// outcomeIn returns the outcome of the transaction whose records in a partition have this producer epoch.
func (d Description) outcomeIn(tp TopicPartition, epoch int16) outcome {
	// A coordinator remembers only the latest outcome. In transaction version 2, a commit has the epoch after that of its
	// records. In version 1, a commit in that epoch belongs to a later transaction, of a producer that has restarted.
	committedInNextEpoch := d.State == CompleteCommit && d.Producer.Epoch == epoch+1
	switch {
	case d.isInProgressIn(tp):
		return outcomePending
	case d.State == CompleteAbort:
		return outcomeAborted
	case committedInNextEpoch && d.Version >= ProtocolV2:
		return outcomeCommitted
	case committedInNextEpoch && d.Version == interbroker.UnknownTxnVersion:
		return outcomeUnproven
	}
	return outcomeUnknown
}

// isInProgressIn reports whether a partition belongs to a transaction that isn't complete yet.
func (d Description) isInProgressIn(tp TopicPartition) bool {
	inProgress := d.State == Ongoing || d.State == PrepareCommit || d.State == PrepareAbort || d.State == PrepareEpochFence
	return inProgress && slices.Contains(d.Partitions, tp)
}
