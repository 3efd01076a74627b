package coord

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
)

type shardState int8

const (
	loading shardState = iota
	active
	unloaded
)

// shard is a state machine together with its log. Its state only moves forward: loading, active, unloaded.
type shard[M Machine] struct {
	runtime     *Runtime[M]
	partition   int32
	leaderEpoch int32
	log         Log

	loadRequestedAt int64 // when Load or LoadEmpty was called, on the clock of Host.RealMillis
	// claimed is set once a goroutine has started the load.
	claimed atomic.Bool
	// loaded is closed when the first load attempt has succeeded or failed, or when the shard is unloaded.
	loaded      chan struct{}
	closeLoaded sync.Once
	// hold makes Clock.Advance wait for the load, because the loaded state may have overdue timers.
	hold clock.Hold

	// unloading is set by unload before it acquires mu, so that a running load stops early.
	unloading atomic.Bool
	// commitSignaled is set if a commit notification arrived while mu was held. The holder of mu then checks for committed
	// writes.
	commitSignaled atomic.Bool

	mu      sync.Mutex
	state   shardState
	machine M
	// lastOffset is the log's last offset, known from the load and the shard's own appends; -1 if the log is empty.
	lastOffset int64
	pending    []*pendingWrite // in offset order
	// deadline and realDeadline fire at the times that Machine.Deadline and Machine.RealDeadline return. realDeadline also
	// times out pending writes.
	deadline, realDeadline shardTimer
}

// shardTimer is a timer of a shard.
type shardTimer struct {
	alarm Alarm
	at    int64 // when it fires; MaxInt64 means never
}

// set schedules the timer. If the timer is already set for an earlier time, set leaves it unchanged. Firing early is
// harmless, because the timer is then scheduled again.
func (b *shardTimer) set(after func(time.Duration, func()) Alarm, now, at int64, fire func()) {
	if at >= b.at {
		return
	}
	b.at = at
	wait := time.Duration(max(at-now, 0)) * time.Millisecond
	if b.alarm == nil {
		b.alarm = after(wait, fire)
	} else {
		b.alarm.Reset(wait)
	}
}

func (b *shardTimer) stop() {
	if b.alarm != nil {
		b.alarm.Stop()
	}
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

func (s *shard[M]) do(op func(M, *Output), fromClient bool) error {
	s.mu.Lock()
	if s.state == loading && fromClient {
		s.mu.Unlock()
		s.awaitLoad()
		s.mu.Lock()
	}
	switch s.state {
	case active:
	case loading:
		s.mu.Unlock()
		return ErrLoading
	default:
		s.mu.Unlock()
		return ErrNotCoordinator
	}
	if fromClient && s.log.CheckLeader() != nil {
		s.mu.Unlock()
		return ErrNotCoordinator
	}
	out := s.runtime.output()
	panics := true
	defer func() {
		if panics { // the server recovers from a panic in op, so the shard must not stay locked
			s.mu.Unlock()
		}
	}()
	op(s.machine, out)
	panics = false
	s.finish(out)
	return nil
}

// awaitLoad starts the load if it hasn't started, and waits for it until loadWaitTimeout has elapsed.
func (s *shard[M]) awaitLoad() {
	left := loadWaitTimeout - time.Duration(s.runtime.cfg.Host.RealMillis()-s.loadRequestedAt)*time.Millisecond
	if left <= 0 {
		return
	}
	if !s.claimed.Load() {
		s.runtime.loadNow(s)
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-s.loaded:
	case <-timer.C:
	}
}

// finish applies an operation's writes, releases the mutex and delivers the responses.
func (s *shard[M]) finish(out *Output) {
	wrote := false
	func() {
		defer s.mu.Unlock()
		wrote = s.flushWrites(out)
		s.armTimers(out)
	}()
	s.runtime.cfg.Host.RecordDue(out.Due)
	out.Deliver()
	s.runtime.watchers.notify(wrote)
	if s.commitSignaled.Load() {
		s.onCommit()
	}
}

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

// armTimers schedules the shard's timers for the earliest deadlines.
func (s *shard[M]) armTimers(out *Output) {
	if s.state != active {
		return
	}
	host := &s.runtime.cfg.Host
	if at, ok := s.machine.Deadline(); ok {
		s.deadline.set(host.AfterFunc, out.Now, at, s.tick)
	}
	if at, ok := s.machine.RealDeadline(); ok {
		s.realDeadline.set(host.AfterReal, out.Real, at, s.tick)
	}
	if len(s.pending) > 0 {
		s.realDeadline.set(host.AfterReal, out.Real, s.pending[0].deadline, s.tick)
	}
}

func (s *shard[M]) tick() {
	s.mu.Lock()
	if s.state != active {
		s.mu.Unlock()
		return
	}
	s.deadline.at, s.realDeadline.at = math.MaxInt64, math.MaxInt64
	out := s.runtime.output()
	s.completePending(out)
	s.machine.Tick(out)
	s.finish(out)
}

func (s *shard[M]) unload() {
	s.unloading.Store(true)
	s.endLoad()
	s.mu.Lock()
	was := s.state
	s.state = unloaded
	s.deadline.stop()
	s.realDeadline.stop()
	if was != active {
		s.mu.Unlock()
		return
	}
	out := s.runtime.output()
	pending := s.pending
	s.pending = nil
	for _, p := range pending {
		p.cancelWait()
		p.complete(out, ErrNotCoordinator)
	}
	if inspect := s.runtime.unloading.Load(); inspect != nil {
		(*inspect)(s.partition, s.leaderEpoch, s.machine)
	}
	s.machine.Unloaded(out)
	// Nothing can be written any more, so fail the state machine's remaining writes.
	for writes := out.Writes(); len(writes) > 0; writes = out.Writes() {
		for _, w := range writes {
			if w.Done != nil {
				w.Done(out, ErrNotCoordinator)
			}
		}
	}
	var none M
	s.machine = none
	s.mu.Unlock()
	out.Deliver()
	s.runtime.watchers.notify(true)
}

// endLoad wakes the requests that wait for the load.
func (s *shard[M]) endLoad() {
	s.closeLoaded.Do(func() {
		close(s.loaded)
		s.hold.Release()
	})
}

// activate makes the shard active, with a loaded machine. lastOffset is -1 if the log is empty.
func (s *shard[M]) activate(m M, lastOffset int64) {
	defer s.endLoad()
	s.mu.Lock()
	if s.state != loading {
		s.mu.Unlock()
		return
	}
	s.machine, s.lastOffset, s.state = m, lastOffset, active
	s.deadline.at, s.realDeadline.at = math.MaxInt64, math.MaxInt64
	out := s.runtime.output()
	m.Loaded(out)
	s.finish(out)
}

// load replays the log, unless another goroutine has already started the load.
func (s *shard[M]) load() {
	if !s.claimed.CompareAndSwap(false, true) {
		return
	}
	defer s.endLoad()
	m, started := s.runtime.newMachine(s.partition, s.leaderEpoch), time.Now()
	records, end, err := s.replayAll(m)
	if err != nil {
		s.retryLoad(err)
		return
	}
	if records > 0 {
		s.runtime.cfg.Logger.Debug("coordinator partition loaded", "partition", s.partition, "records", records, "elapsed",
			time.Since(started))
	}
	s.activate(m, end-1)
	if s.runtime.cfg.Loaded != nil {
		s.runtime.cfg.Loaded(s.partition)
	}
}

// retryLoad schedules another attempt after a load has failed. It never gives up, because no other broker can take over
// as coordinator while this one leads the partition.
func (s *shard[M]) retryLoad(err error) {
	if s.unloading.Load() {
		return
	}
	wait := failedLoadRetry
	// The partition already logs these causes.
	if errors.Is(err, storage.ErrNoSpace) || errors.Is(err, storage.ErrMemoryBudget) ||
		errors.Is(err, storage.ErrDamaged) {
		wait = passingLoadRetry
	} else if s.log.CheckLeader() == nil {
		s.runtime.cfg.Logger.Error("failed to load coordinator partition; retrying", "partition",
			s.partition, "error", err)
	}
	s.runtime.cfg.Host.AfterReal(wait, func() {
		if !s.unloading.Load() {
			s.claimed.Store(false)
			s.runtime.loadNow(s)
		}
	})
}

// replayAll replays the log up to its current end. The end can't move during the replay, because only this shard
// appends to the log.
func (s *shard[M]) replayAll(m M) (records int, end int64, err error) {
	end, err = s.log.LogEndOffset()
	if err != nil {
		return 0, 0, err
	}
	offset, err := s.log.LogStartOffset()
	if err != nil {
		return 0, 0, err
	}
	for offset < end {
		if s.unloading.Load() {
			return records, end, ErrNotCoordinator
		}
		b, err := s.log.Read(offset, loadReadBytes)
		if err != nil {
			return records, end, fmt.Errorf("reading from offset %d: %w", offset, err)
		}
		if len(b) == 0 {
			break // compaction has removed the remaining records
		}
		for len(b) > 0 {
			h, err := batch.ParseHeader(b)
			if err != nil {
				return records, end, fmt.Errorf("parsing the batch at offset %d: %w", offset, err)
			}
			if h.Size() > len(b) {
				return records, end, fmt.Errorf("batch at offset %d is truncated: got %d of %d bytes", offset, len(b), h.Size())
			}
			n, err := replayBatch(m, b[:h.Size()], h, offset)
			records += n
			if err != nil {
				return records, end, err
			}
			offset = max(offset, h.NextOffset())
			b = b[h.Size():]
		}
	}
	return records, end, nil
}

// replayBatch replays a batch's records, skipping those below the given start offset.
func replayBatch[M Machine](m M, b []byte, h batch.Header, from int64) (records int, err error) {
	producerID := int64(-1)
	if h.IsTransactional() {
		producerID = h.ProducerID
	}
	err = batch.EachRecord(b, maxDecompressedBytes, func(_ int, r batch.Record) error {
		at := Position{Offset: h.BaseOffset + int64(r.OffsetDelta), ProducerID: producerID}
		if at.Offset < from {
			return nil
		}
		records++
		if !h.IsControl() {
			if err := m.Replay(at, r.Key, r.Value); err != nil {
				return fmt.Errorf("replaying the record at offset %d: %w", at.Offset, err)
			}
			return nil
		}
		switch kind, err := batch.ParseControl(r.Key); {
		case err != nil:
			return fmt.Errorf("parsing the control record at offset %d: %w", at.Offset, err)
		case kind == batch.ControlCommit:
			m.EndTransaction(h.ProducerID, true)
		case kind == batch.ControlAbort:
			m.EndTransaction(h.ProducerID, false)
		}
		return nil
	})
	return records, err
}
