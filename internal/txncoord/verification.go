package txncoord

import "github.com/kbroker/kbroker/storage"

// maxQuestions is how often a coordinator is asked about one append. The first question may wait for the markers of the
// last transaction, which move the producer's TxnPoint. The second one is answered at once.
const maxQuestions = 2

// Verification says when a transaction's coordinator has to be asked before an append, and which point the append gets
// (KIP-890). ProduceRules and OffsetRules make one for each append. The zero Verification is for appends that need
// neither.
//
// The shells call Decide. While it returns true, they ask the coordinator, and call Decide again after each yes. Then
// they append with Point.
type Verification struct {
	needed    bool
	point     storage.TxnPoint
	questions int
}

// Decide takes the results of the partition's TxnPoint, and reports whether the coordinator has to be asked.
//
// If the producer has an open transaction in the partition, only the point matters: if that transaction ends before the
// append, the record must not open another one. If it has none, a yes of the coordinator counts only for a point that
// was read before the question: a marker that came later may have ended this very transaction (TXN-20). So if the point
// has moved, the coordinator is asked again. After the last question the point stays, and the log refuses the append if
// the producer has moved once more (storage.ErrTxnMoved).
func (v *Verification) Decide(point storage.TxnPoint, ongoing bool) (ask bool) {
	if !v.needed || v.questions == maxQuestions {
		return false
	}
	point.FromZero = v.point.FromZero
	confirmed := v.questions > 0 && point == v.point
	v.point = point
	if ongoing || confirmed {
		return false
	}
	v.questions++
	return true
}

// Point returns what the append gets as AppendRequest.Verified. It is nil if nothing is verified.
func (v *Verification) Point() *storage.TxnPoint {
	if !v.needed {
		return nil
	}
	return &v.point
}
