package txncoord

import (
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Markers describes the markers to write for one decision to commit or abort. The results are passed to
// Shard.onMarkersWritten.
type Markers struct {
	// Shard is the partition of __transaction_state that holds the transactional ID.
	Shard int32
	// CoordinatorEpoch is the leader epoch under which the shard was loaded. Partitions use it to fence stale
	// coordinators.
	CoordinatorEpoch int32
	ID               string
	// Decision distinguishes this decision from others for the same transactional ID.
	Decision   uint64
	ProducerID int64
	Epoch      int16
	Commit     bool
	// TransactionVersion is the version with which the transaction was ended. From version 2 on, Epoch is higher than the
	// epoch of the transaction's records.
	TransactionVersion int16
	Partitions         []TopicPartition
	// Lazy is set if the markers only have to be appended, not committed.
	Lazy bool
}

// effects is the interface through which a shard performs I/O.
type effects interface {
	// WriteMarkers writes markers, and reports the results to Shard.onMarkersWritten, in as many calls as it takes to
	// cover every partition. It is called with no lock held.
	WriteMarkers(m Markers)
	// AwaitMarkers calls Shard.onMarkersCommitted once lazily written markers are committed. It is called with no lock
	// held.
	AwaitMarkers(m Markers)
	// MarkersCommitted reports whether a producer's last markers in these partitions are committed.
	MarkersCommitted(producerID int64, partitions []TopicPartition) bool
	// Standalone reports whether this is the only broker, so that no other broker can coordinate transactions or lead a
	// partition.
	Standalone() bool
	// AdmitTransaction returns an error if space is too short for a transaction to begin.
	AdmitTransaction(partition int32) error
}

// Shard holds the transactional IDs of one __transaction_state partition. It is a deterministic state machine: its
// behavior depends only on its state and its arguments. It is not safe for concurrent use.
type Shard struct {
	cfg       Config
	log       *slog.Logger
	partition int32
	// leaderEpoch is the partition's leader epoch under which this shard coordinates.
	leaderEpoch int32
	// incarnation distinguishes this shard from earlier ones of the same partition, so that it can ignore the results of
	// marker writes that those shards started.
	incarnation uint32
	effects     effects

	transactions map[string]*transaction
	timers       coord.Timers
	// cleanup is the timer that periodically removes expired IDs.
	cleanup *coord.Timer
	// fullUntil is the time (Output.Real) until which a full shard rejects new IDs without looking for idle ones to
	// remove.
	fullUntil int64
}

// newShard returns an empty shard for a partition under a leader epoch. incarnation must differ from that of every
// other shard of the partition in this process.
func newShard(cfg Config, log *slog.Logger, partition, leaderEpoch int32, incarnation uint32, effects effects) *Shard {
	s := &Shard{cfg: cfg, log: log, partition: partition, leaderEpoch: leaderEpoch, incarnation: incarnation,
		effects:      effects,
		transactions: map[string]*transaction{}}
	s.cleanup = coord.NewTimer(s.expireIDs)
	return s
}

// Deadline implements coord.Machine.
func (s *Shard) Deadline() (int64, bool) { return s.timers.Earliest() }

// RealDeadline implements coord.Machine.
func (s *Shard) RealDeadline() (int64, bool) { return s.timers.EarliestReal() }

// Tick implements coord.Machine.
func (s *Shard) Tick(out *coord.Output) { s.timers.Tick(out) }

// EndTransaction implements coord.Machine. Nothing in __transaction_state is transactional.
func (s *Shard) EndTransaction(int64, bool) {}

// Replay implements coord.Machine. It is called only during a load, because an active shard applies changes when it
// writes them. An unreadable record is logged and skipped, so that the shard's other IDs remain available.
func (s *Shard) Replay(at coord.Position, key, value []byte) error {
	id, m, err := decodeRecord(key, value)
	switch {
	case err != nil:
		s.log.Error("skipping an unreadable record in __transaction_state", "partition", s.partition,
			"offset", at.Offset, "error", err)
	case id == "":
	case m == nil:
		delete(s.transactions, id)
	default:
		s.transactions[id] = s.newTransaction(id, *m)
	}
	return nil
}

func (s *Shard) newTransaction(id string, m txnMetadata) *transaction {
	t := &transaction{id: id, txnMetadata: m, lastProducerEpoch: noProducerEpoch, decision: uint64(s.incarnation) << 32}
	t.timeout = coord.NewTimer(func(out *coord.Output) { s.abortTimedOut(out, t) })
	t.retryTimer = coord.NewTimer(func(out *coord.Output) { s.onRetryTimer(out, t) })
	return t
}

// Loaded implements coord.Machine. It completes prepared transactions (rule TXN-27 in kafka-rules.md) and schedules the
// timeouts of ongoing ones, which are still measured from their start time.
func (s *Shard) Loaded(out *coord.Output) {
	if len(s.transactions) > 0 {
		s.scheduleCleanup(out)
	}
	for _, id := range s.ids() {
		t := s.transactions[id]
		switch {
		case t.isPrepared():
			s.onDecisionAppended(out, t)
		case t.state == Ongoing:
			s.startTimeout(out, t)
		}
	}
}

// Unloaded implements coord.Machine. Delayed requests fail with NOT_COORDINATOR, so that their clients find the new
// coordinator.
func (s *Shard) Unloaded(out *coord.Output) {
	for _, id := range s.ids() {
		t := s.transactions[id]
		for _, p := range t.delayed {
			p.fail(out, kerr.NotCoordinator.Code)
		}
		t.delayed = nil
	}
	s.transactions = nil
}

func (s *Shard) ids() []string { return slices.Sorted(maps.Keys(s.transactions)) }

// startTimeout schedules an ongoing transaction to be aborted when its timeout expires. The timeout starts when the
// transaction's first partition is added (TXN-10).
func (s *Shard) startTimeout(out *coord.Output, t *transaction) {
	left := t.startWall + int64(t.timeoutMillis) - out.Wall
	s.timers.Set(t.timeout, out.Now+max(left, 0))
}

// write writes a transaction's next state, which becomes current as soon as it is appended. The callback onAppended
// runs right after the append. The callback done runs once the record is committed or the write has failed. Both
// callbacks may be nil.
func (s *Shard) write(out *coord.Output, t *transaction, next txnMetadata, onAppended func(out *coord.Output),
	done func(out *coord.Output, err error)) {
	if initializesProducer := next.state == Empty; initializesProducer {
		if err := s.effects.AdmitTransaction(s.partition); err != nil {
			done(out, err)
			return
		}
	}

	next.updateWall = out.Wall
	t.writing = true
	// An ongoing transaction must leave headroom for its final record. Otherwise it could be neither committed nor
	// aborted.
	reserve, applied := 0, false
	if next.state == Ongoing {
		reserve = endReserveBytes
	}
	out.Write(coord.Write{
		Records: []coord.Record{next.record(t.id)}, NoReplay: true, ReserveBytes: reserve,
		Lazy: next.state == CompleteCommit || next.state == CompleteAbort,
		Appended: func(out *coord.Output) {
			t.writing, applied = false, true
			t.txnMetadata, t.unwritten = next, nil
			if next.state != Ongoing {
				s.timers.Cancel(t.timeout)
			}
			if onAppended != nil {
				onAppended(out)
			}
		},
		Done: func(out *coord.Output, err error) {
			if !applied {
				t.writing = false
			}
			if done != nil {
				done(out, err)
			}
		},
	})
}

// endReserveBytes is the headroom for a transaction's final record. Because of its tagged fields, that record can be
// this much larger than the record that added the last partition.
const endReserveBytes = 64

// deferIfWriting defers an operation if an earlier operation has requested a state transition that is not appended yet.
// After that append, the callback rerun repeats the operation. If the operation cannot be rerun, the callback fail
// receives the error code instead. If no write is pending, deferIfWriting calls neither and returns false.
func (s *Shard) deferIfWriting(out *coord.Output, t *transaction, rerun func(out *coord.Output),
	fail func(out *coord.Output, code int16)) bool {
	if t == nil || !t.writing {
		return false
	}
	ran := false
	out.Write(coord.Write{
		Appended: func(out *coord.Output) {
			ran = true
			rerun(out)
		},
		Done: func(out *coord.Output, err error) {
			if !ran {
				fail(out, coord.ResponseCode(err))
			}
		},
	})
	return true
}

// awaitCommitted calls done once everything written so far is committed.
func (s *Shard) awaitCommitted(out *coord.Output, done func(out *coord.Output, err error)) {
	out.Write(coord.Write{Done: done})
}

// delay holds a request until the transaction's markers are written, then calls resume. If that takes longer than
// waitMillis, it calls the callback fail with CONCURRENT_TRANSACTIONS.
func (s *Shard) delay(out *coord.Output, t *transaction, waitMillis int64, resume func(out *coord.Output),
	fail func(out *coord.Output, code int16)) {
	if len(t.delayed) >= s.cfg.Limits.DelayedPerTransaction {
		fail(out, kerr.ConcurrentTransactions.Code)
		return
	}
	t.delayed = append(t.delayed, delayedRequest{deadline: out.Real + waitMillis, resume: resume, fail: fail})
	s.armRetryTimer(t)
}

// resume resumes all delayed requests.
func (s *Shard) resume(out *coord.Output, t *transaction) {
	waiting := t.delayed
	t.delayed = nil
	s.armRetryTimer(t)
	for _, p := range waiting {
		p.resume(out)
	}
}

func (s *Shard) armRetryTimer(t *transaction) {
	next := int64(math.MaxInt64)
	for _, p := range t.delayed {
		next = min(next, p.deadline)
	}
	if t.retryAt > 0 {
		next = min(next, t.retryAt)
	}
	if t.unwritten != nil {
		next = min(next, t.unwritten.writeAt)
	}
	if next == math.MaxInt64 {
		s.timers.Cancel(t.retryTimer)
		return
	}
	s.timers.SetReal(t.retryTimer, next)
}

// onRetryTimer fails delayed requests that have timed out, sends the markers of a prepared transaction again if a retry
// is due, and writes any state that so far exists only in memory (see unwritten.go).
func (s *Shard) onRetryTimer(out *coord.Output, t *transaction) {
	waiting := t.delayed
	t.delayed = nil
	for _, p := range waiting {
		if p.deadline <= out.Real {
			p.fail(out, kerr.ConcurrentTransactions.Code)
		} else {
			t.delayed = append(t.delayed, p)
		}
	}
	if t.retryAt > 0 && t.retryAt <= out.Real {
		t.retryAt = 0
		if t.isPrepared() {
			s.sendMarkers(out, t)
		}
	}
	if u := t.unwritten; u != nil && u.writeAt <= out.Real {
		u.writeAt = math.MaxInt64
		s.flushUnwritten(out, t)
	}
	s.armRetryTimer(t)
}

func (s *Shard) retryLater(out *coord.Output, t *transaction) {
	t.retryAt = out.Real + s.cfg.Limits.RetryMillis
	s.armRetryTimer(t)
}

var _ coord.Machine = (*Shard)(nil)
