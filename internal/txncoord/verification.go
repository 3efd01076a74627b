package txncoord

import "github.com/kbroker/kbroker/storage"

// maxQueries is the maximum number of coordinator queries for one append. The first query may wait for the previous
// transaction's markers. Those markers change the producer's TxnPoint, which makes a second query necessary. The second
// query has nothing to wait for.
const maxQueries = 2

// Verification decides when the transaction coordinator must be queried before an append, and which TxnPoint guards the
// append, like Kafka's VerificationGuard (KIP-890). A TxnPoint is a snapshot of the producer's state in the partition;
// the log rejects the append if that state has changed. ProduceRules and OffsetRules create a Verification for each
// append. The zero value is for appends that need no verification.
//
// The caller calls Decide. As long as Decide returns true, the caller queries the coordinator and, on success, calls
// Decide again. Finally, the caller passes the result of Point to the append.
type Verification struct {
	needed  bool
	point   storage.TxnPoint
	queries int
}

// Decide takes the results of the partition's TxnPoint method, and reports whether the coordinator must be queried.
//
// If the producer has an ongoing transaction in the partition, no query is needed. The TxnPoint still guards the
// append, so that the record cannot start a new transaction if the ongoing one ends first. Otherwise, the coordinator's
// confirmation is valid only for a TxnPoint that was read before the query, because a marker that arrived later may
// have ended the transaction that the coordinator confirmed (rule TXN-20 in kafka-rules.md). If the TxnPoint has
// changed, the coordinator is therefore queried again. After the last query, the TxnPoint is final, and the log rejects
// the append if the producer's state has changed once more (storage.ErrStaleVerification).
func (v *Verification) Decide(point storage.TxnPoint, ongoing bool) (query bool) {
	if !v.needed || v.queries == maxQueries {
		return false
	}
	point.FromZero = v.point.FromZero
	confirmed := v.queries > 0 && point == v.point
	v.point = point
	if ongoing || confirmed {
		return false
	}
	v.queries++
	return true
}

// Point returns the value for AppendRequest.Verified. It is nil if no verification is needed.
func (v *Verification) Point() *storage.TxnPoint {
	if !v.needed {
		return nil
	}
	return &v.point
}
