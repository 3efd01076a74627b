package txncoord

import "github.com/kbroker/kbroker/storage"

// maxQueries is how often a coordinator is queried about one append. The first query may wait for the markers of the
// last transaction, which move the producer's TxnPoint. The second one returns immediately.
const maxQueries = 2

// Verification decides when a transaction's coordinator has to be queried before an append, and which point the append
// gets (KIP-890). ProduceRules and OffsetRules create one for each append. The zero Verification is for appends that
// need neither.
//
// The shells call Decide. While it returns true, they query the coordinator, and call Decide again after each
// confirmation. Then they append with Point.
type Verification struct {
	needed  bool
	point   storage.TxnPoint
	queries int
}

// Decide takes the results of the partition's TxnPoint, and reports whether the coordinator has to be queried.
//
// If the producer has an open transaction in the partition, only the point matters: if that transaction ends before the
// append, the record must not open another one. If it has none, a confirmation by the coordinator counts only for a
// point that was read before the query: a marker that arrived later may have ended this very transaction (TXN-20). So
// if the point has moved, the coordinator is queried again. After the last query the point stays, and the log rejects
// the append if the producer has moved once more (storage.ErrTxnMoved).
func (v *Verification) Decide(point storage.TxnPoint, ongoing bool) (ask bool) {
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

// Point returns what the append gets as AppendRequest.Verified. It is nil if nothing is verified.
func (v *Verification) Point() *storage.TxnPoint {
	if !v.needed {
		return nil
	}
	return &v.point
}
