package storage

import "slices"

// IdleTxn is an open transaction whose producer has written nothing since some offset.
type IdleTxn struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	FirstOffset      int64
	// Unchanged is the LeaderAppend.Verified for a marker that must end this transaction only. The log rejects the marker
	// if the producer has written anything since.
	Unchanged TxnPoint
}

// LastOffset returns the offset of the transaction's last record.
func (t IdleTxn) LastOffset() int64 { return t.Unchanged.lastOffset }

// TxnsIdleSince returns the open transactions that have no batch at or after the offset. It omits those whose marker a
// repair may still find.
func (l *Log) TxnsIdleSince(offset int64) (idle []IdleTxn) {
	if first := l.producers.firstUnstable.Load(); first < 0 || first >= offset {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.view.Load().segments, hasStaleState) {
		return nil
	}
	repairableEnd := l.integrity.UnresolvedHoles().End()

	for _, txn := range l.producers.open {
		p := l.producers.producers[txn.producerID]
		last, _ := p.last()
		if last.lastOffset >= offset || txn.first < repairableEnd {
			continue
		}
		idle = append(idle, IdleTxn{ProducerID: p.id, ProducerEpoch: p.epoch, CoordinatorEpoch: p.coordinatorEpoch,
			FirstOffset: txn.first, Unchanged: TxnPoint{lastOffset: last.lastOffset}})
	}
	return idle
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

// isIdleAt reports whether the producer is still in the transaction for which TxnsIdleSince has returned the point. p
// may be nil.
func (p *producer) isIdleAt(point *TxnPoint) bool {
	if p == nil || p.txnFirstOffset < 0 {
		return false
	}
	last, _ := p.last()
	return last.lastOffset == point.lastOffset
}
