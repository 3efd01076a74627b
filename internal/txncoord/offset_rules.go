package txncoord

import "github.com/twmb/franz-go/pkg/kerr"

// OffsetRules is the equivalent of ProduceRules for a TxnOffsetCommit request (KIP-890), whose offsets are appended to
// the group's __consumer_offsets partition. The caller rejects the request with NOT_COORDINATOR unless this broker is
// the active leader of that partition. The caller then uses Verification to decide when to contact the transaction
// coordinator.
type OffsetRules struct {
	// Version is the request version.
	Version int16
	// Verify is transaction.partition.verification.enable. It applies only to transaction version 1.
	Verify bool
}

// Adds reports whether the coordinator must add the partition to the transaction (rule TXN-15 in kafka-rules.md),
// rather than verify that the client has added it (TXN-16).
func (r OffsetRules) Adds() bool { return r.Version >= 5 }

// Verification returns the Verification for the request. Unlike the one for Produce, it doesn't require an unknown
// producer to start at sequence number 0, because offset commits have no sequence numbers.
func (r OffsetRules) Verification() Verification { return Verification{needed: r.Adds() || r.Verify} }

// ErrorCode maps the transaction coordinator's error code to the error code for the client. It returns 0 if the offsets
// may be appended.
func (r OffsetRules) ErrorCode(code int16) int16 {
	switch code {
	case kerr.ProducerFenced.Code: // see rule TXN-07 in kafka-rules.md
		return kerr.InvalidProducerEpoch.Code
	case kerr.TransactionAbortable.Code:
		if r.Version < 4 {
			return kerr.InvalidTxnState.Code
		}
	case kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code, kerr.ConcurrentTransactions.Code:
		// The error concerns the transaction coordinator. This broker is still the group coordinator, so the client must not
		// look for a new one.
		return kerr.CoordinatorLoadInProgress.Code
	}
	return code
}
