// Package coord is the runtime shared by the group, transaction and share coordinators. A coordinator's state is split
// into shards. A shard is a state machine (Machine) that is rebuilt from one partition of an internal topic, on the
// broker that leads that partition.
//
// An operation is a function that receives the state machine and an Output, to which it adds the records to write and
// the responses to send. The runtime appends the records, replays them into the state machine, and calls the write's
// Done callback once the high watermark has passed them. Because records are replayed only after the append, a failed
// append needs no rollback. Because responses wait for Done, clients never see a change that could still be lost.
//
// Invariants:
//   - Calls into a state machine are serialized by its shard's mutex. An idle shard has no goroutine. Responses are
//     delivered after the mutex is released.
//   - Every Write's Done is called exactly once: when the write is committed, fails or times out, or when the shard is
//     unloaded.
//   - A state machine sees only records that are in the log, and sees each one before the next operation runs.
//   - Each shard has two timers. One uses the clock that tests can advance (Output.Now), and fires at the state
//     machine's earliest deadline. The other uses the system clock (Output.Real), and fires at the state machine's
//     earliest system clock deadline or when an uncommitted write times out, whichever comes first.
//
// A shard is tied to one leader epoch of its partition. ApplyDelta loads the shard when this broker becomes the leader
// in that epoch, and unloads it when the metadata shows that the epoch has ended. The partition may learn of the leader
// change before the shard does. In that window, the partition rejects the shard's appends, and the shard rejects new
// requests. A request that is already running gets its response only after its Write has confirmed that the epoch is
// still current. A read-only request uses a Write without records for this, which is called a barrier.
//
// The partition, too, learns of a leader change only after the new leader may have started. An error that is fatal to a
// client is therefore sent only once the latest metadata confirms the shard's epoch (Runtime.Serve and Guard).
//
// Requests to a loading shard fail with ErrLoading. If the log cannot be read, the load is retried and requests keep
// failing with ErrLoading. Requests to a shard that this broker does not host, or has unloaded, fail with
// ErrNotCoordinator.
package coord

import (
	"errors"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/storage"
)

var (
	// ErrNotCoordinator reports that this broker doesn't coordinate the shard, or no longer does.
	ErrNotCoordinator = errors.New("this broker is not the coordinator")
	// ErrLoading reports that the shard's log is still being replayed.
	ErrLoading = errors.New("the coordinator is still loading its state")
	// ErrTimeout reports that a write wasn't committed in time. It may still be committed later.
	ErrTimeout = errors.New("timed out waiting for the coordinator's records to be committed")
	// ErrTooLarge reports that the records of one write don't fit into a batch.
	ErrTooLarge = errors.New("the coordinator's records are too large for one batch")
)

// Record is one record for a shard's log. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Position is the position of a replayed record in the log.
type Position struct {
	Offset int64
	// ProducerID is -1 if the record is not transactional.
	ProducerID int64
}

// Machine is the state machine of one shard. It has no goroutine and no clock: the current time is passed in the
// Output.
type Machine interface {
	// Replay applies a record from the log. It must not retain key or value. An error aborts the load.
	Replay(at Position, key, value []byte) error
	// EndTransaction applies a transaction marker.
	EndTransaction(producerID int64, committed bool)
	// Loaded is called once, after the log was replayed and before the first operation.
	Loaded(out *Output)
	// Unloaded is called once, after the last operation. It must respond to all delayed requests.
	Unloaded(out *Output)
	// Deadline returns the time (in terms of Output.Now) at which Tick must be called next; ok is false if no timer is
	// set.
	Deadline() (nowMillis int64, ok bool)
	// RealDeadline is like Deadline, in terms of Output.Real.
	RealDeadline() (realMillis int64, ok bool)
	// Tick fires all timers that have expired.
	Tick(out *Output)
}

// Log is the partition that stores a shard's records.
type Log interface {
	LogStartOffset() (int64, error)
	LogEndOffset() (int64, error)
	HighWatermark() int64
	// Read returns complete batches, starting with the one that contains offset. It includes uncommitted batches. It
	// returns as many as fit in maxBytes, but always at least one if any exists.
	Read(offset int64, maxBytes int) ([]byte, error)
	// Append appends a batch and returns the offset of its last record.
	Append(b Batch) (lastOffset int64, err error)
	// AwaitCommitted calls done once the high watermark has passed offset, or with an error if that can no longer happen.
	// If offset is already committed, AwaitCommitted returns true and does not call done. The returned cancel function
	// stops the wait.
	AwaitCommitted(offset int64, done func(error)) (already bool, cancel func())
	// CheckLeader returns nil while this broker leads the partition under the leader epoch that this Log was created for.
	CheckLeader() error
	// AwaitLatestMetadata calls done with nil once CheckLeader reflects every leader change that was made before the call,
	// or with an error after a bounded wait.
	AwaitLatestMetadata(done func(error))
	// MaxBatchBytes returns the maximum batch size that the log accepts.
	MaxBatchBytes() int
}

// Batch is an encoded record batch and the options for appending it.
type Batch struct {
	Bytes []byte
	// Verified and RaisedEpoch are passed on to storage.LeaderAppend. For their meaning, see Transaction.Verified and
	// Marker.RaisedEpoch.
	Verified    *storage.TxnPoint
	RaisedEpoch bool
	// Lazy is set if no caller waits for the batch to be committed, so the append doesn't have to trigger an fsync.
	Lazy bool
}

// Transaction identifies the transaction that records belong to.
type Transaction struct {
	ProducerID int64
	Epoch      int16
	// Verified is a snapshot of the producer's state in the shard's log, taken before the transaction coordinator was
	// asked to verify the transaction. The append fails if that state has changed since. Verified is nil if no
	// verification is required.
	Verified *storage.TxnPoint
}

// Marker ends a producer's transaction in the shard's log.
type Marker struct {
	ProducerID       int64
	Epoch            int16
	Commit           bool
	CoordinatorEpoch int32
	// RaisedEpoch is set if ending the transaction bumped the producer epoch. Epoch is then higher than the epoch of the
	// transaction's records.
	RaisedEpoch bool
	// Lazy makes the write complete as soon as the marker is appended. The marker is committed together with later
	// records.
	Lazy bool
	// LeaderEpoch, if set, is the partition's leader epoch for which another broker has sent the marker.
	LeaderEpoch *int32
	// Verified, if set, is the storage.OngoingTxn.Unchanged of the only transaction that the marker may end.
	Verified *storage.TxnPoint
}

// Write is an operation's request to append to the log.
type Write struct {
	// Records are written as a single batch unless AllowSplit is set. If there are no records, Done is called once all
	// earlier writes are committed.
	Records []Record
	// Transaction is the transaction that the records are part of; nil for none.
	Transaction *Transaction
	// Marker, if not nil, is written instead of records.
	Marker *Marker
	// AllowSplit allows the records to be split over several batches. The write is then no longer atomic.
	AllowSplit bool
	// Lazy marks records that are not required for recovery. Done is called as soon as they are appended; they are
	// committed together with later records.
	Lazy bool
	// NoReplay marks records whose changes the state machine has already applied. The runtime doesn't replay them after
	// the append, only when it loads the shard.
	NoReplay bool
	// ReserveBytes is the headroom that the batch must leave below the maximum batch size. It guarantees that a later,
	// larger record for the same key will fit. If the batch leaves less, the write fails with ErrTooLarge.
	ReserveBytes int
	// Appended is called right after the append and the replay, before the next operation. May be nil.
	Appended func(out *Output)
	// Done is called with nil once the records are committed, or with the error if the write fails. May be nil.
	Done func(out *Output, err error)
}

// Output collects the writes and responses of an operation.
type Output struct {
	// Now is a monotonic time in milliseconds, used for user-configured timeouts such as session timeouts, transaction
	// timeouts and expiration. Tests can advance and stop this clock.
	Now int64
	// Wall is the Unix time in milliseconds, used for timestamps. It advances together with Now.
	Wall int64
	// Real is a monotonic time in milliseconds that tests cannot advance or stop, used for internal waits and retries.
	Real int64
	// Due counts the timer events that the operation has handled, such as expired sessions. They are reported to a test
	// that advances the clock.
	Due clock.Due

	writes  []Write
	replies []func()
	// prepended holds records to insert at the start of the next write.
	prepended []Record
}

// Write schedules w to be appended after the operation returns. Writes are appended in call order.
func (o *Output) Write(w Write) {
	if len(w.Records) > 0 && len(o.prepended) > 0 {
		w.Records, o.prepended = append(o.prepended, w.Records...), nil
	}
	o.writes = append(o.writes, w)
}

// Prepend adds records to the start of the next write that has records. If no such write follows, they are dropped.
func (o *Output) Prepend(records ...Record) { o.prepended = append(o.prepended, records...) }

// Reply calls f after the shard's mutex is released.
func (o *Output) Reply(f func()) { o.replies = append(o.replies, f) }

// Writes removes and returns the writes collected so far. It is used by the runtime, and by tests that drive a state
// machine directly.
func (o *Output) Writes() []Write {
	w := o.writes
	o.writes = nil
	return w
}

// Deliver calls the replies collected so far, in order.
func (o *Output) Deliver() {
	for len(o.replies) > 0 {
		replies := o.replies
		o.replies = nil
		for _, f := range replies {
			f()
		}
	}
}
