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

// flushWrites executes writes until there are none left, and reports whether any of them had records.
func (s *shard[M]) flushWrites(out *Output) (wrote bool) {
	for {
		writes := out.Writes()
		if len(writes) == 0 {
			return wrote
		}
		for i := range writes {
			wrote = wrote || len(writes[i].Records) > 0 || writes[i].Marker != nil
			s.write(&writes[i], out)
		}
	}
}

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
	highWatermark := s.log.HighWatermark()
	if err := s.log.CheckLeader(); err != nil { // another leader may have appended in the meantime
		w.Done(out, err)
		return
	}
	if w.Lazy || w.Marker != nil && w.Marker.Lazy || s.lastOffset < 0 || s.lastOffset < highWatermark {
		w.Done(out, nil)
		return
	}
	p := &pendingWrite{offset: s.lastOffset, deadline: out.Real + s.runtime.cfg.CommitTimeout.Milliseconds(), done: w.Done,
		hold: s.runtime.cfg.Host.Hold()}
	already, cancel := s.log.AwaitCommitted(p.offset, func(err error) {
		if err != nil {
			p.failure.Store(&err)
		}
		s.onCommit()
	})
	if already {
		p.complete(out, nil)
		return
	}
	p.cancelWait = cancel
	s.pending = append(s.pending, p)
}

// append writes the records of w, in as few batches as possible, and replays them into the state machine.
func (s *shard[M]) append(w *Write, out *Output) error {
	if w.Marker != nil {
		return s.appendMarker(w.Marker, out)
	}
	// schema.Key returns nil for a key that is too long.
	if slices.ContainsFunc(w.Records, func(r Record) bool { return r.Key == nil }) {
		return fmt.Errorf("the group ID or transactional ID is too long for a record key: %w", kerr.InvalidRequest)
	}
	limit := s.log.MaxBatchBytes()
	producerID, verified := batch.NoProducerID, (*storage.TxnPoint)(nil)
	if w.Transaction != nil {
		producerID, verified = w.Transaction.ProducerID, w.Transaction.Verified
	}
	for rest := w.Records; len(rest) > 0; {
		b := batch.NewBuilder().SetCodec(s.runtime.cfg.Codec, batch.DefaultLevel)
		if w.Transaction != nil {
			b.SetProducer(producerID, w.Transaction.Epoch, batch.NoSequence).SetTransactional()
		}
		n := 0
		for n < len(rest) {
			if n > 0 && w.AllowSplit && b.Size()+recordSize(rest[n]) > limit {
				break
			}
			b.Append(out.Wall, rest[n].Key, rest[n].Value)
			n++
			if b.Size()+w.ReserveBytes > limit {
				return fmt.Errorf("%w: the limit is %d bytes", ErrTooLarge, limit)
			}
		}
		last, err := s.log.Append(Batch{Bytes: b.Build(), Verified: verified, Lazy: w.Lazy})
		if err != nil {
			if errors.Is(err, storage.ErrMessageTooLarge) || errors.Is(err, storage.ErrRecordListTooLarge) {
				return fmt.Errorf("%w: %w", ErrTooLarge, err)
			}
			return err
		}
		s.lastOffset = last
		if !w.NoReplay {
			for i, r := range rest[:n] {
				at := Position{Offset: last - int64(n-1-i), ProducerID: producerID}
				if err := s.machine.Replay(at, r.Key, r.Value); err != nil {
					s.runtime.cfg.Logger.Error("coordinator failed to apply a record that it has just written",
						"partition", s.partition, "offset", at.Offset, "error", err)
				}
			}
		}
		rest = rest[n:]
	}
	return nil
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
	offset     int64
	deadline   int64 // when the write times out, on the clock of Output.Real
	done       func(*Output, error)
	cancelWait func()
	failure    atomic.Pointer[error]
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
		s.flushWrites(out)
		s.armTimers(out)
		s.mu.Unlock()
		s.runtime.cfg.Host.RecordDue(out.Due)
		out.Deliver()
		s.runtime.watchers.notify(false)
	}
}

func (s *shard[M]) completePending(out *Output) {
	if len(s.pending) == 0 {
		return
	}
	highWatermark := s.log.HighWatermark()
	// The high watermark is valid only if it was reached in the shard's leader epoch. In a later epoch, these offsets may
	// hold different records.
	notLeader := s.log.CheckLeader()
	kept := s.pending[:0]
	var ready []*pendingWrite
	var errs []error
	for _, p := range s.pending {
		switch failure := p.failure.Load(); {
		case notLeader != nil:
			p.cancelWait()
			ready, errs = append(ready, p), append(errs, notLeader)
		case p.offset < highWatermark:
			ready, errs = append(ready, p), append(errs, nil)
		case failure != nil:
			ready, errs = append(ready, p), append(errs, *failure)
		case p.deadline <= out.Real:
			p.cancelWait()
			ready, errs = append(ready, p), append(errs, ErrTimeout)
		default:
			kept = append(kept, p)
		}
	}
	clear(s.pending[len(kept):])
	s.pending = kept
	for i, p := range ready {
		p.complete(out, errs[i])
	}
}
