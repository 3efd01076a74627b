package txncoord

import (
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
)

// unwritten is a transaction's state that isn't in the log yet: the last record there is still that of its last
// decision. The log may do without the decision's completion, and without the next transaction's beginning if all of
// its partitions had markers of that decision. A coordinator that starts and finds the decision writes these markers
// again. A partition where the next transaction has begun rejects its marker, and so notifies the coordinator
// (ErrBegun).
//
// That needs the second protocol, where the next transaction's records have the same epoch as these markers. A client
// that has added a partition by a request of its own can rely on it without writing there, so that isn't omitted.
type unwritten struct {
	// partitions had markers of the decision.
	partitions []TopicPartition
	// writeAt is the Output.Real at which the state is written.
	writeAt int64
	// awaited reports that the shard will be notified when the decision's markers are committed.
	awaited bool
}

// unwrittenMillis is how long a state may stay unwritten.
const unwrittenMillis = 1000

// canDeferWrite reports whether the records after a transaction's decision may be omitted. Other brokers may be older
// ones, whose coordinators wouldn't understand what the partitions report.
func (s *Shard) canDeferWrite(t *transaction) bool {
	return t.version == ProtocolV2 && t.nextProducerID == noProducerID && s.effects.Standalone()
}

// deferWrite makes next current without a record. The markers of its decision are in their logs.
func (s *Shard) deferWrite(out *coord.Output, t *transaction, next image) {
	next.updateWall = out.Wall
	t.unwritten = &unwritten{partitions: t.partitions, writeAt: out.Real + unwrittenMillis}
	t.image = next
}

// coversAll reports whether all partitions had markers of the decision.
func (u *unwritten) coversAll(partitions []TopicPartition) bool {
	for _, p := range partitions {
		if _, ok := slices.BinarySearchFunc(u.partitions, p, TopicPartition.Compare); !ok {
			return false
		}
	}
	return true
}

// hasUnsyncedMarkers reports whether a power loss could still lose markers of the last decision, although later records
// may be omitted. Until they are committed, that decision must stay the last record.
func (s *Shard) hasUnsyncedMarkers(t *transaction) bool {
	return t.unwritten != nil && !s.effects.MarkersCommitted(t.producerID, t.unwritten.partitions)
}

// waitForMarkerSync delays an operation that may write a record while the transaction has unsynced markers. again runs
// the operation after that; end is called if that takes too long. It returns false, and calls neither, if
// there is nothing to wait for.
func (s *Shard) waitForMarkerSync(out *coord.Output, t *transaction, again func(out *coord.Output),
	end func(out *coord.Output, code int16)) bool {
	if t == nil || !s.hasUnsyncedMarkers(t) {
		return false
	}
	s.delay(out, t, s.cfg.Limits.MaxDelayMillis, again, end)
	if !t.unwritten.awaited {
		t.unwritten.awaited = true
		m := s.markers(t, t.unwritten.partitions)
		out.Reply(func() { s.effects.AwaitMarkers(m) })
	}
	return true
}

// onMarkersCommitted continues with what waited for a decision's markers to be committed. If they still aren't, it
// waits again.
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

// flushUnwritten writes a state that is unwritten.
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
	again := func(out *coord.Output) { s.flushUnwritten(out, t) }
	if s.deferIfWriting(out, t, again, later) || s.waitForMarkerSync(out, t, again, later) {
		return
	}
	s.write(out, t, t.image, nil, func(out *coord.Output, err error) {
		if err != nil {
			later(out, 0)
		}
	})
}

// Flush writes what is unwritten, unless it would have to wait. It is for a coordinator that ends.
func (s *Shard) Flush(out *coord.Output) {
	for _, id := range s.ids() {
		t := s.transactions[id]
		if !s.hasUnsyncedMarkers(t) {
			s.flushUnwritten(out, t)
		}
	}
}
