package coord

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
)

// flushWrites performs the writes in out, and those that their callbacks add. It reports whether any of them had
// records or a marker.
func (s *shard[M]) flushWrites(out *Output) (wrote bool) {
	for writes := out.Writes(); len(writes) > 0; writes = out.Writes() {
		for i := range writes {
			w := &writes[i]
			if len(w.Records) > 0 || w.Marker != nil {
				wrote = true
			}
			s.write(w, out)
		}
	}
	return wrote
}

// failWrites is like flushWrites, but fails each write with err instead of performing it.
func failWrites(out *Output, err error) {
	for writes := out.Writes(); len(writes) > 0; writes = out.Writes() {
		for _, w := range writes {
			if w.Done != nil {
				w.Done(out, err)
			}
		}
	}
}

// write appends a write and calls its Appended callback. It calls Done immediately if the result is already known, and
// otherwise leaves that to completePending.
func (s *shard[M]) write(w *Write, out *Output) {
	if err := s.append(w, out); err != nil {
		if w.Done != nil {
			w.Done(out, err)
		}
		return
	}
	if w.Appended != nil {
		w.Appended(out)
	}
	if w.Done == nil {
		return
	}

	// Check the leadership after reading the high watermark, because another leader may have appended in the meantime.
	highWatermark := s.log.HighWatermark()
	if err := s.log.CheckLeader(); err != nil {
		w.Done(out, err)
		return
	}

	// A write waits for the log's last offset, so one without records waits for all earlier writes.
	logIsCommitted := s.lastOffset < 0 || s.lastOffset < highWatermark
	if logIsCommitted || w.isLazy() {
		w.Done(out, nil)
		return
	}
	s.awaitCommit(w, out)
}

// isLazy reports whether the write completes without waiting for its commit.
func (w *Write) isLazy() bool { return w.Lazy || (w.Marker != nil && w.Marker.Lazy) }

// awaitCommit adds an appended write to the pending ones. The log calls onCommit once it is committed, or can no longer
// be.
func (s *shard[M]) awaitCommit(w *Write, out *Output) {
	p := &pendingWrite{
		offset:   s.lastOffset,
		deadline: out.Real + s.runtime.cfg.CommitTimeout.Milliseconds(),
		done:     w.Done,
		hold:     s.runtime.cfg.Host.Hold(),
	}
	alreadyCommitted, cancel := s.log.AwaitCommitted(p.offset, func(err error) {
		if err != nil {
			p.failure.Store(&err)
		}
		s.onCommit()
	})
	if alreadyCommitted {
		p.complete(out, nil)
		return
	}
	p.cancelWait = cancel
	s.pending = append(s.pending, p)
}

// append writes the records of w, in as few batches as possible, and replays them into the state machine. If it fails
// after the first of several batches, the earlier ones remain in the log and in the state machine.
func (s *shard[M]) append(w *Write, out *Output) error {
	if w.Marker != nil {
		return s.appendMarker(w.Marker, out)
	}
	// schema.Key returns nil for a key that is too long.
	if slices.ContainsFunc(w.Records, func(r Record) bool { return r.Key == nil }) {
		return fmt.Errorf("the group ID or transactional ID is too long for a record key: %w", kerr.InvalidRequest)
	}

	maxBytes := s.log.MaxBatchBytes()
	producerID := batch.NoProducerID
	var verified *storage.TxnPoint
	if w.Transaction != nil {
		producerID, verified = w.Transaction.ProducerID, w.Transaction.Verified
	}

	for remaining := w.Records; len(remaining) > 0; {
		encoded, count, err := s.buildBatch(w, remaining, out.Wall, maxBytes)
		if err != nil {
			return err
		}
		lastOffset, err := s.log.Append(Batch{Bytes: encoded, Verified: verified, Lazy: w.Lazy})
		if errors.Is(err, storage.ErrMessageTooLarge) || errors.Is(err, storage.ErrRecordListTooLarge) {
			return fmt.Errorf("%w: %w", ErrTooLarge, err)
		}
		if err != nil {
			return err
		}

		s.lastOffset = lastOffset
		if !w.NoReplay {
			s.replayAppended(remaining[:count], lastOffset, producerID)
		}
		remaining = remaining[count:]
	}
	return nil
}

// buildBatch encodes the next batch of a write, and returns how many of the records it contains: all of them, or as
// many as fit if the write may be split.
func (s *shard[M]) buildBatch(w *Write, records []Record, wall int64, maxBytes int) (_ []byte, count int, _ error) {
	b := batch.NewBuilder().SetCodec(s.runtime.cfg.Codec, batch.DefaultLevel)
	if txn := w.Transaction; txn != nil {
		b.SetProducer(txn.ProducerID, txn.Epoch, batch.NoSequence).SetTransactional()
	}

	for _, r := range records {
		if w.AllowSplit && count > 0 && b.Size()+recordSize(r) > maxBytes {
			break
		}
		b.Append(wall, r.Key, r.Value)
		count++
		if b.Size()+w.ReserveBytes > maxBytes {
			return nil, 0, fmt.Errorf("%w: the limit is %d bytes", ErrTooLarge, maxBytes)
		}
	}
	return b.Build(), count, nil
}

// replayAppended applies the records of a batch that was just appended to the state machine.
func (s *shard[M]) replayAppended(records []Record, lastOffset, producerID int64) {
	baseOffset := lastOffset - int64(len(records)-1)
	for i, r := range records {
		position := Position{Offset: baseOffset + int64(i), ProducerID: producerID}
		if err := s.machine.Replay(position, r.Key, r.Value); err != nil {
			s.runtime.cfg.Logger.Error("coordinator failed to apply a record that it has just written",
				"partition", s.partition, "offset", position.Offset, "error", err)
		}
	}
}

// appendMarker writes the marker that ends a transaction, and applies it to the state machine.
func (s *shard[M]) appendMarker(m *Marker, out *Output) error {
	kind := batch.ControlAbort
	if m.Commit {
		kind = batch.ControlCommit
	}
	b := batch.EndTxnMarker(out.Wall, m.ProducerID, m.Epoch, kind, m.CoordinatorEpoch)
	last, err := s.log.Append(Batch{Bytes: b, Verified: m.Verified, RaisedEpoch: m.RaisedEpoch, Lazy: m.Lazy})
	if err != nil {
		return err
	}
	s.lastOffset = last
	s.machine.EndTransaction(m.ProducerID, m.Commit)
	return nil
}

// recordSize returns an upper bound of a record's size in a batch.
func recordSize(r Record) int {
	const overhead = 32 // upper bound for lengths, attributes, deltas and header count
	return len(r.Key) + len(r.Value) + overhead
}

// pendingWrite is a write that has been appended but is not committed yet.
type pendingWrite struct {
	offset     int64 // the write is committed once the high watermark has passed this offset
	deadline   int64 // when the write times out, on the clock of Output.Real
	done       func(*Output, error)
	cancelWait func() // cancels Log.AwaitCommitted
	// failure is the error that Log.AwaitCommitted has reported. It is set without the shard's mutex.
	failure atomic.Pointer[error]
	// hold makes Clock.Advance wait until the responses of this write are delivered.
	hold clock.Hold
}

func (p *pendingWrite) complete(out *Output, err error) {
	p.done(out, err)
	if p.hold != (clock.Hold{}) {
		out.Reply(p.hold.Release)
	}
}

// onCommit completes the writes that have been committed. If the mutex is locked, it only sets commitSignaled, and the
// holder of the mutex calls onCommit again after unlocking. onCommit can't wait for the mutex, because the calling
// goroutine may be the holder: an append can advance the high watermark.
func (s *shard[M]) onCommit() {
	s.commitSignaled.Store(true)
	for s.commitSignaled.Load() && s.mu.TryLock() {
		s.commitSignaled.Store(false)
		if s.state != active {
			s.mu.Unlock()
			return
		}

		out := s.runtime.output()
		s.completePending(out)
		s.flushWrites(out) // the Done callbacks may have added writes
		s.armTimers(out)
		s.mu.Unlock()

		s.runtime.cfg.Host.RecordDue(out.Due)
		out.Deliver()
		s.runtime.watchers.notify(false)
	}
}

// completePending calls Done for the pending writes that are committed, have failed or have timed out.
func (s *shard[M]) completePending(out *Output) {
	if len(s.pending) == 0 {
		return
	}
	highWatermark := s.log.HighWatermark()
	// The high watermark is valid only if it was reached in the shard's leader epoch. In a later epoch, these offsets may
	// hold different records.
	notLeader := s.log.CheckLeader()

	type outcome struct {
		write *pendingWrite
		err   error
	}
	var finished []outcome
	waiting := s.pending[:0]
	for _, p := range s.pending {
		failure := p.failure.Load()
		switch {
		case notLeader != nil:
			p.cancelWait()
			finished = append(finished, outcome{p, notLeader})
		case p.offset < highWatermark:
			finished = append(finished, outcome{p, nil})
		case failure != nil:
			finished = append(finished, outcome{p, *failure})
		case p.deadline <= out.Real:
			p.cancelWait()
			finished = append(finished, outcome{p, ErrTimeout})
		default:
			waiting = append(waiting, p)
		}
	}
	clear(s.pending[len(waiting):])
	s.pending = waiting

	for _, f := range finished {
		f.write.complete(out, f.err)
	}
}
