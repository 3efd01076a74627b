package storage

import "slices"

// OngoingTxn is a transaction that has no marker in the log.
type OngoingTxn struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	FirstOffset      int64
	// Unchanged is the LeaderAppend.Verified for a marker that must end this transaction only. The log rejects the marker
	// if the producer has written anything since.
	Unchanged TxnPoint
}

// FirstOpenTxnOffset is like FirstUnstableOffset, but ignores transactions whose marker is in the log.
func (l *Log) FirstOpenTxnOffset() (int64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.producers.open) == 0 {
		return 0, false
	}
	return max(l.producers.open[0].first, l.LogStartOffset()), true
}

// TxnsBegunBefore returns the open transactions whose first record is below the offset. It omits those whose marker a
// repair may still find.
func (l *Log) TxnsBegunBefore(offset int64) (txns []OngoingTxn) {
	if first := l.producers.firstUnstable.Load(); first < 0 || first >= offset {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.segments.current()
	if slices.ContainsFunc(v.segments[v.floor(v.start):], hasStaleState) { // nothing repairs the deleted ones
		return nil
	}
	repairableEnd := l.integrity.UnresolvedHoles().End()

	for _, txn := range l.producers.open {
		if txn.first >= offset || txn.first < repairableEnd {
			continue
		}
		p := l.producers.producers[txn.producerID]
		last, _ := p.last()
		txns = append(txns, OngoingTxn{ProducerID: p.id, ProducerEpoch: p.epoch, CoordinatorEpoch: p.coordinatorEpoch,
			FirstOffset: txn.first, Unchanged: TxnPoint{lastOffset: last.lastOffset}})
	}
	return txns
}

// ForgetDeletedTxns ends the open transactions whose batches all lie below the log start offset. No record depends on
// their outcome. The change becomes durable with the next producer snapshot.
func (l *Log) ForgetDeletedTxns() {
	start := l.LogStartOffset()
	if first := l.producers.firstUnstable.Load(); first < 0 || first >= start {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.producers
	s.open = slices.DeleteFunc(s.open, func(txn openTxn) bool {
		p := s.producers[txn.producerID]
		if last, _ := p.last(); last.lastOffset >= start {
			return false
		}
		p.txnFirstOffset = -1
		s.touch(p, l.nowMillis)
		return true
	})
	s.publish()
}

// isIdleAt reports whether the producer is still in the transaction for which TxnsBegunBefore has returned the point. p
// may be nil.
func (p *producer) isIdleAt(point *TxnPoint) bool {
	if p == nil || p.txnFirstOffset < 0 {
		return false
	}
	last, _ := p.last()
	return last.lastOffset == point.lastOffset
}
