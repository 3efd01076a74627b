package txncoord

import (
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ProduceRules decides how the transactional batches of a Produce request are verified (KIP-890). It does no I/O. The
// handler rejects a transactional batch unless this broker is the active leader of the partition. The handler then uses
// Verification to decide when to contact the transaction coordinator, and BatchError to interpret the response.
type ProduceRules struct {
	// V2 is set if the client uses transaction version 2, in which the first record implicitly adds the partition to the
	// transaction (rule TXN-15 in kafka-rules.md). In version 1, the client adds the partition beforehand, and the
	// coordinator only verifies that it did (TXN-16).
	V2 bool
	// Verify is transaction.partition.verification.enable. It applies only to transaction version 1.
	Verify bool
	// SupportsAbortable is set if the client supports the TRANSACTION_ABORTABLE error.
	SupportsAbortable bool
	// AnyFirstSequence lets a producer's first batch in a partition have any sequence number even in transaction
	// version 2, as in Kafka 4.0.
	AnyFirstSequence bool
}

// Enabled reports whether batches need verification. If not, they are appended without a storage.TxnPoint.
func (r ProduceRules) Enabled() bool { return r.V2 || r.Verify }

// Verification returns the Verification of one batch.
func (r ProduceRules) Verification() Verification {
	return Verification{needed: r.Enabled(), point: storage.TxnPoint{FromZero: r.V2 && !r.AnyFirstSequence}}
}

// BatchError maps the coordinator's error code to the Produce error for the batch, with an optional message for the
// client (see TXN-17, and ReplicaManager.handleProduceAppend in Kafka). The error is nil if the batch may be appended.
func (r ProduceRules) BatchError(code int16) (message string, err error) {
	if code == 0 {
		return "", nil
	}
	cause := kerr.TypedErrorForCode(code)
	switch code {
	case kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code:
		return "", kerr.InvalidProducerEpoch
	case kerr.TransactionAbortable.Code:
		if !r.SupportsAbortable {
			return "Partition was not added to the transaction", kerr.InvalidTxnState
		}
	case kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code,
		kerr.NotCoordinator.Code:
		return "Unable to verify the partition has been added to the transaction. Underlying error: " + cause.Message,
			kerr.NotEnoughReplicas
	}
	return "", cause
}
