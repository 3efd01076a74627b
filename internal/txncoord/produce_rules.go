package txncoord

import (
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ProduceRules decide about the transactional batches of a Produce request (KIP-890). They are a core. The handler
// rejects a transactional batch unless this broker serves the partition as its leader. Then its Verification decides
// when to query the transaction's coordinator, and Refusal what the response means.
type ProduceRules struct {
	// V2 reports that the client uses the second protocol: its first record adds the partition to the transaction
	// (TXN-15). So the coordinator is asked to add it. In the first protocol, the client has added it before, and the
	// coordinator verifies that (TXN-16).
	V2 bool
	// Verify is transaction.partition.verification.enable. It only matters for the first protocol.
	Verify bool
	// KnowsAbortable reports that the client knows TRANSACTION_ABORTABLE.
	KnowsAbortable bool
}

// Apply reports whether there is anything to decide. If not, batches are appended without a point.
func (r ProduceRules) Apply() bool { return r.V2 || r.Verify }

// Verification returns the Verification of one batch.
func (r ProduceRules) Verification() Verification {
	return Verification{needed: r.Apply(), point: storage.TxnPoint{FromZero: r.V2}}
}

// Refusal translates the coordinator's response into the error that Produce returns for the batch, and a message for
// the client, which may be empty (TXN-17; ReplicaManager.handleProduceAppend). The error is nil if the batch may be
// appended.
func (r ProduceRules) Refusal(code int16) (message string, err error) {
	if code == 0 {
		return "", nil
	}
	cause := kerr.TypedErrorForCode(code)
	switch code {
	case kerr.ProducerFenced.Code, kerr.InvalidProducerEpoch.Code:
		return "", kerr.InvalidProducerEpoch
	case kerr.TransactionAbortable.Code:
		if !r.KnowsAbortable {
			return "The transaction doesn't have this partition", kerr.InvalidTxnState
		}
	case kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code,
		kerr.NotCoordinator.Code:
		return "Unable to verify the partition has been added to the transaction. Underlying error: " + cause.Message,
			kerr.NotEnoughReplicas
	}
	return "", cause
}
