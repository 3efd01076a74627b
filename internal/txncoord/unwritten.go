package txncoord

import (
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
)

// unwritten describes transaction state that exists only in memory. While it exists, the transactional ID's last record
// in the log is a decision, that is, a PrepareCommit or PrepareAbort record.
//
// Two records can be omitted after a decision. The first is its CompleteCommit or CompleteAbort record. The second is
// the Ongoing record of the next transaction, provided that the next transaction uses only partitions that the decided
// transaction also used. After a restart, the coordinator finds the decision and writes its markers again. A partition
// where the next transaction has started rejects its marker, which tells the coordinator about that transaction
// (ErrNextTxnStarted).
//
// Omitting these records requires transaction version 2, in which the next transaction's records have the same epoch as
// those markers. A partition that the client added with an explicit AddPartitionsToTxn request is always persisted,
// because the client may rely on the partition being part of the transaction without ever writing to that partition.
type unwritten struct {
	// partitions are the partitions that received markers for the decision.
	partitions []TopicPartition
	// writeAt is when the state is due to be written, on the system clock (Output.Real).
	writeAt int64
	// awaited is set once effects.AwaitMarkers has been called for the decision's markers.
	awaited bool
}

// unwrittenMillis is how long transaction state may exist only in memory before it is written to the log.
const unwrittenMillis = 1000

// canDeferWrite reports whether the records that follow a transaction's decision may be omitted. That is never the case
// in a cluster, where a broker with an older kbroker version could become the coordinator and would not be able to
// recover the omitted state.
func (s *Shard) canDeferWrite(t *transaction) bool {
	return t.version == ProtocolV2 && t.nextProducerID == noProducerID && s.effects.Standalone()
}

// deferWrite applies a transaction's next state in memory, without writing a record. The markers of the transaction's
// decision must already have been appended.
func (s *Shard) deferWrite(out *coord.Output, t *transaction, next txnMetadata) {
	next.updateWall = out.Wall
	t.unwritten = &unwritten{partitions: t.partitions, writeAt: out.Real + unwrittenMillis}
	t.txnMetadata = next
}

// coversAll reports whether all of the given partitions received markers for the decision.
func (u *unwritten) coversAll(partitions []TopicPartition) bool {
	for _, p := range partitions {
		if _, ok := slices.BinarySearchFunc(u.partitions, p, TopicPartition.Compare); !ok {
			return false
		}
	}
	return true
}

// hasUnsyncedMarkers reports whether the transaction has unwritten state, and markers of its last decision could still
// be lost in a power failure. Until those markers are committed, the decision must remain the ID's last record, so that
// a restart writes them again.
func (s *Shard) hasUnsyncedMarkers(t *transaction) bool {
	return t.unwritten != nil && !s.effects.MarkersCommitted(t.producerID, t.unwritten.partitions)
}

// waitForMarkerSync delays an operation until the transaction's markers are flushed. It is for operations that may
// write a record (see hasUnsyncedMarkers). The callback rerun repeats the operation after the flush. If the flush takes
// too long, the callback fail receives an error code instead. If there is nothing to wait for, waitForMarkerSync calls
// neither and returns false.
func (s *Shard) waitForMarkerSync(out *coord.Output, t *transaction, rerun func(out *coord.Output),
	fail func(out *coord.Output, code int16)) bool {
	if t == nil || !s.hasUnsyncedMarkers(t) {
		return false
	}
	s.delay(out, t, s.cfg.Limits.MaxDelayMillis, rerun, fail)
	if !t.unwritten.awaited {
		t.unwritten.awaited = true
		m := s.markers(t, t.unwritten.partitions)
		out.Reply(func() { s.effects.AwaitMarkers(m) })
	}
	return true
}

// onMarkersCommitted resumes the operations that waited for a decision's markers to be committed. If the markers still
// aren't committed, it waits again.
func (s *Shard) onMarkersCommitted(out *coord.Output, id string, decision uint64) {
	t := s.transactions[id]
	if t == nil || t.decision != decision {
		return
	}
	if t.unwritten != nil {
		t.unwritten.awaited = false
	}
	s.resume(out, t)
}

// flushUnwritten writes a transaction's unwritten state to the log.
func (s *Shard) flushUnwritten(out *coord.Output, t *transaction) {
	if t.unwritten == nil {
		return
	}
	later := func(out *coord.Output, _ int16) {
		if t.unwritten != nil {
			t.unwritten.writeAt = out.Real + s.cfg.Limits.RetryMillis
			s.armRetryTimer(t)
		}
	}
	rerun := func(out *coord.Output) { s.flushUnwritten(out, t) }
	if s.deferIfWriting(out, t, rerun, later) || s.waitForMarkerSync(out, t, rerun, later) {
		return
	}
	s.write(out, t, t.txnMetadata, nil, func(out *coord.Output, err error) {
		if err != nil {
			later(out, 0)
		}
	})
}

// Flush writes all unwritten state that can be written without waiting. It is called when the coordinator shuts down.
func (s *Shard) Flush(out *coord.Output) {
	for _, id := range s.ids() {
		t := s.transactions[id]
		if !s.hasUnsyncedMarkers(t) {
			s.flushUnwritten(out, t)
		}
	}
}
