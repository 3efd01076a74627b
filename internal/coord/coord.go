// Package coord is the runtime that coordinators share. A coordinator's state is split into shards. A shard is a state
// machine (Machine), rebuilt from one partition of an internal topic on the broker that leads that partition.
//
// An operation is a function that gets the machine and an Output. It decides what to do and notes it in the Output:
// records to write, replies to send. The runtime appends the records, has the machine replay them, and calls the
// write's Done once the high watermark has passed them. So a failed append leaves nothing to undo, and no client hears
// of a change that could still be lost.
//
// Invariants:
//   - Calls into a machine happen one at a time, with its shard's mutex held. An idle shard costs no goroutine. Replies
//     are delivered after the mutex is released.
//   - Every Write's Done is called exactly once: when the write is committed, fails or times out, or when the shard is
//     unloaded.
//   - A machine sees only records that are in the log, and sees each one before the next operation.
//   - Each shard has two timers: one for its machine's earliest deadline, and one, on a clock that no test can stop,
//     for the earliest wait of the machine and of the writes that aren't committed yet.
//
// A shard belongs to one leader epoch of its partition. Follow loads the shard when this broker starts to lead under
// that epoch, and unloads it when the metadata show that the epoch has ended. The partition may know that earlier than
// the shard. In between, the partition rejects the shard's batches, new requests are rejected, and requests that are
// already running get their responses only after a barrier (a Write without records) has checked that the epoch
// continues.
//
// A loading shard returns ErrLoading. If its log can't be read, the load is retried and the response stays ErrLoading.
// A shard that this broker doesn't have, or has unloaded, returns ErrNotCoordinator.
package coord

import (
	"errors"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/storage"
)

var (
	// ErrNotCoordinator reports that this broker doesn't coordinate the shard, or no longer does.
	ErrNotCoordinator = errors.New("not the coordinator")
	// ErrLoading reports that the shard's log is still being replayed.
	ErrLoading = errors.New("the coordinator is loading")
	// ErrTimeout reports that a write wasn't committed in time. It may still be committed later.
	ErrTimeout = errors.New("the write was not committed in time")
	// ErrTooLarge reports that the records of one write don't fit into a batch.
	ErrTooLarge = errors.New("the records are too large for one batch")
)

// Record is one record for a shard's log. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Position is where a replayed record is in the log.
type Position struct {
	Offset int64
	// ProducerID is -1 where the record isn't part of a transaction.
	ProducerID int64
}

// Machine is the state of one shard. It has no goroutine and no clock: the time is passed in the Output.
type Machine interface {
	// Replay applies a record that is in the log. Key and value must not be kept. An error ends the load.
	Replay(at Position, key, value []byte) error
	// EndTransaction applies a transaction marker.
	EndTransaction(producerID int64, committed bool)
	// Loaded is called once, after the log was replayed and before the first operation.
	Loaded(out *Output)
	// Unloaded is called once, after the last operation. It must respond to all parked requests.
	Unloaded(out *Output)
	// Deadline is the Output.Now at which Tick must be called next; ok is false if there is no deadline.
	Deadline() (nowMillis int64, ok bool)
	// RealDeadline is the same for Output.Real.
	RealDeadline() (realMillis int64, ok bool)
	// Tick does everything that is due.
	Tick(out *Output)
}

// Log is the partition that a shard lives in.
type Log interface {
	LogStartOffset() (int64, error)
	LogEndOffset() (int64, error)
	HighWatermark() int64
	// Read returns whole batches, from the one that contains offset up to the log's end. It returns as many as fit into
	// maxBytes, but at least one if there is any.
	Read(offset int64, maxBytes int) ([]byte, error)
	// Append appends a batch and returns the offset of its last record.
	Append(b Batch) (lastOffset int64, err error)
	// AwaitCommitted calls done once the high watermark is beyond offset, or with the reason why it never will be. If
	// it already is, AwaitCommitted returns true and doesn't call done. withdraw cancels the wait.
	AwaitCommitted(offset int64, done func(error)) (already bool, cancel func())
	// Leads returns nil while this broker leads the partition under the leader epoch that this Log was created for.
	Leads() error
	// MaxBatchBytes is the largest batch that the log takes.
	MaxBatchBytes() int
}

// Batch is a batch to be appended.
type Batch struct {
	Bytes []byte
	// Verified and RaisedEpoch have the same meaning as in storage.LeaderAppend.
	Verified    *storage.TxnPoint
	RaisedEpoch bool
	// Lazy reports that no caller waits for the commit.
	Lazy bool
}

// Transaction is the transaction that records are part of.
type Transaction struct {
	ProducerID int64
	Epoch      int16
	// Verified is the producer's position in the shard's log when the transaction's coordinator was queried; nil if the
	// coordinator needn't be queried.
	Verified *storage.TxnPoint
}

// Marker ends a producer's transaction in the shard's log.
type Marker struct {
	ProducerID       int64
	Epoch            int16
	Commit           bool
	CoordinatorEpoch int32
	// RaisedEpoch reports that Epoch is higher than the epoch of the transaction's records.
	RaisedEpoch bool
	// Lazy reports that the marker has to be in the log, but not committed. It is committed together with later records.
	Lazy bool
}

// Write is something that an operation wants to write to the log.
type Write struct {
	// Records are written as one batch, or as more than one if Splits is set. Without records, Done is called once
	// everything written earlier is committed.
	Records []Record
	// Transaction is the transaction that the records are part of; nil for none.
	Transaction *Transaction
	// Marker, if not nil, is written instead of records.
	Marker *Marker
	// Splits allows more than one batch. Some of them may then be written and others not.
	Splits bool
	// Lazy is for records that a load can do without. Done is called as soon as they are in the log; they are committed
	// together with later records.
	Lazy bool
	// NoReplay is for records of state that the machine has already updated itself. Only a load replays them.
	NoReplay bool
	// ReserveBytes is the space that must remain in the batch, so that a later, larger record of the same state still
	// fits. Without that space, the write fails with ErrTooLarge.
	ReserveBytes int
	// Appended is called right after the append and the replay, before the next operation. May be nil.
	Appended func(out *Output)
	// Done is called with nil once the records are committed, otherwise with the reason why not. May be nil.
	Done func(out *Output, err error)
}

// Output collects what an operation wants done.
type Output struct {
	// Now is in milliseconds on a monotonic clock, for what users set a time for: sessions, transactions, expiry. Tests
	// can move it and stop it.
	Now int64
	// Wall is in milliseconds since 1970, for timestamps. It moves with Now.
	Wall int64
	// Real is in milliseconds on a monotonic clock that tests cannot move or stop, for waits and retries.
	Real int64
	// Due counts what was due because of the time.
	Due clock.Due

	writes  []Write
	replies []func()
	// prepended are records that the next write starts with.
	prepended []Record
}

// Write writes the records of w after the operation has returned. Writes happen in the order of the calls.
func (o *Output) Write(w Write) {
	if len(w.Records) > 0 && len(o.prepended) > 0 {
		w.Records, o.prepended = append(o.prepended, w.Records...), nil
	}
	o.writes = append(o.writes, w)
}

// Prepend notes records that the next write with records starts with. If there is none, they are dropped.
func (o *Output) Prepend(records ...Record) { o.prepended = append(o.prepended, records...) }

// Reply calls f after the shard's mutex is released.
func (o *Output) Reply(f func()) { o.replies = append(o.replies, f) }

// Writes takes the writes collected so far. It is for the runtime, and for tests that drive a machine by hand.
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
