package txncoord

import "github.com/twmb/franz-go/pkg/kerr"

// OffsetRules decide about a TxnOffsetCommit, as ProduceRules do about a Produce (KIP-890). The offsets become records
// in the group's partition of __consumer_offsets. The shells reject the request with NOT_COORDINATOR unless this broker
// serves that partition as its leader. Then Verification decides when to query the transaction's coordinator.
type OffsetRules struct {
	// Version is the request's.
	Version int16
	// Verify is transaction.partition.verification.enable. It only matters for the first protocol.
	Verify bool
}

// Adds reports whether the transaction's coordinator is to add the partition to the transaction (TXN-15), rather than
// verify that the client has added it (TXN-16).
func (r OffsetRules) Adds() bool { return r.Version >= 5 }

// Verification returns the Verification of the request. Offsets have no sequence numbers, so none has to be the first.
func (r OffsetRules) Verification() Verification { return Verification{needed: r.Adds() || r.Verify} }

// Refusal translates the coordinator's response into the error code for the client. It is 0 if the offsets may be
// appended.
func (r OffsetRules) Refusal(code int16) int16 {
	switch code {
	case kerr.ProducerFenced.Code: // TXN-07
		return kerr.InvalidProducerEpoch.Code
	case kerr.TransactionAbortable.Code:
		if r.Version < 4 {
			return kerr.InvalidTxnState.Code
		}
	case kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code, kerr.ConcurrentTransactions.Code:
		// Only the transaction's coordinator may have moved. The group's is this broker: clients must not look for another.
		return kerr.CoordinatorLoadInProgress.Code
	}
	return code
}
