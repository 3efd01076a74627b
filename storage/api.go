package storage

import (
	"errors"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// These errors are returned by the methods of Log. Test for them with errors.Is, because they are usually wrapped with
// details.
var (
	ErrOffsetOutOfRange     = errors.New("offset out of range")
	ErrCorruptMessage       = errors.New("corrupt message")
	ErrInvalidRecord        = errors.New("invalid record")
	ErrInvalidTimestamp     = errors.New("invalid timestamp")
	ErrMessageTooLarge      = errors.New("message too large")
	ErrRecordListTooLarge   = errors.New("record list too large")
	ErrUnsupportedCodec     = errors.New("unsupported compression type")
	ErrOutOfOrderSequence   = errors.New("out of order sequence number")
	ErrInvalidProducerEpoch = errors.New("invalid producer epoch")
	ErrInvalidTxnState      = errors.New("invalid transaction state")
	// ErrStaleVerification means that a transaction marker for the producer was appended after the transaction coordinator
	// verified the partition. The caller must repeat the verification.
	ErrStaleVerification = errors.New("the transaction ended after the coordinator had verified the partition")
	ErrTooManyProducers  = errors.New("too many producers with an open transaction")
	// ErrCoordinatorFenced means that a marker came from a transaction coordinator that a newer one has replaced.
	ErrCoordinatorFenced = errors.New("transaction coordinator fenced")
	// errUnexpectedOffset is the error for a follower append whose offsets don't increase, or that starts before the log
	// end offset.
	errUnexpectedOffset = errors.New("unexpected append offset")
	// ErrInconsistentTopicID means that the partition's directory belongs to another topic with the same name.
	ErrInconsistentTopicID = errors.New("inconsistent topic ID")
	// ErrStorage means that an I/O operation failed for a reason other than lack of space. It wraps the cause. A failed
	// write or sync usually takes the log offline until the next startup; Log.Err then also returns an error.
	ErrStorage = errors.New("storage failure")
	// ErrMemoryBudget means that the in-memory file system's budget is exhausted. The log stays online.
	ErrMemoryBudget = errors.New("the memory budget for in-memory logs is exhausted")
	// ErrNoSpace means that the disk is full, or that a disk quota or the node's disk budget is exhausted. The log stays
	// online.
	ErrNoSpace = errors.New("no space left on the disk")
	ErrClosed  = errors.New("the partition's log is closed")
)

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Origin is the source of an append (Kafka's AppendOrigin). It determines which checks apply.
type Origin int8

const (
	// OriginClient marks a batch from a Produce request. Such a batch must pass all validation checks.
	OriginClient Origin = iota
	// OriginCoordinator marks a batch that a coordinator writes to its internal topic. Unlike a client's batch, it may be
	// a control batch.
	OriginCoordinator
)

// LeaderAppend is one batch for AppendAsLeader.
type LeaderAppend struct {
	NowMillis int64
	// WallMillis, if set, is the clock of NowMillis. A topic with LogAppendTime reads it with the log's lock held.
	WallMillis  func() int64
	LeaderEpoch int32
	Origin      Origin
	// Verified is the value that Log.TxnPoint returned before the coordinator verified the transaction, like Kafka's
	// VerificationGuard. A batch that would open a transaction is rejected if a marker has been written for the producer
	// since that call. If Verified is nil, this check is skipped. For a marker, it is nil or OngoingTxn.Unchanged.
	Verified *TxnPoint
	// BumpedEpoch is only used for transaction markers. If it is set, the marker's producer epoch must be higher than that
	// of the transaction's records, as with transaction.version 2.
	BumpedEpoch bool
	// Batch is updated in place with its base offset and leader epoch. The log doesn't retain its bytes.
	Batch batch.Batch
}

// AppendInfo is the result of an append.
type AppendInfo struct {
	FirstOffset, LastOffset int64
	// LogAppendTimeMillis is -1 if the topic uses CreateTime. For a duplicate batch it is always the timestamp of the
	// stored batch, as in Kafka.
	LogAppendTimeMillis int64
	LogStartOffset      int64
	// Duplicate is true if the batch was not appended because it repeats one of the producer's last five batches.
	Duplicate bool
	// Bytes is the number of bytes that were appended.
	Bytes int
	// LeaderEpoch is the leader epoch of the append. replica.Partition sets it; a Log leaves it 0.
	LeaderEpoch int32
}

// Appended is the result of appending one of the batches passed to AppendBatches.
type Appended struct {
	Info AppendInfo
	Err  error
}

// RecordError describes one rejected record (KIP-467).
type RecordError struct {
	BatchIndex int32
	Message    string
}

// AppendError describes a rejected batch. Unwrap returns one of the errors above.
type AppendError struct {
	Err          error
	Message      string
	RecordErrors []RecordError
	// LogStartOffset is the log start offset for the Produce response. As in Kafka, it is -1 if the batch was rejected as
	// too large or corrupt (rule PROD-16 in kafka-rules.md; see Log.appendError).
	LogStartOffset int64
}

func (e *AppendError) Error() string { return e.Err.Error() + ": " + e.Message }
func (e *AppendError) Unwrap() error { return e.Err }

// Records is the result of a read: whole batches, as stored. The caller must call Release exactly once, after the bytes
// have been sent or are no longer needed.
type Records struct {
	Chunks []vfs.Chunk
	Bytes  int64
	// Next is the offset at which to continue reading. If nothing was read, it is the requested offset.
	Next    int64
	Release func()
	// IsPlaceholder is set if the only batch stands in for lost records (see Log.Placeholder).
	IsPlaceholder bool
	// MayHaveEmptyBatches is set if compaction may have removed all records of one of the batches.
	MayHaveEmptyBatches bool
}

// TimestampOffset is the result of a lookup by time. Offset is -1 if nothing was found.
type TimestampOffset struct {
	Offset, TimestampMillis int64
	LeaderEpoch             int32
}

// EpochEnd is a leader epoch and the offset after its last record. Both are -1 if the epoch is unknown.
type EpochEnd struct {
	Epoch     int32
	EndOffset int64
}

// AbortedTxn is one entry of a transaction index.
type AbortedTxn struct {
	ProducerID, FirstOffset, LastOffset, LastStableOffset int64
}

// ProducerInfo describes a producer that has state in a log, as DescribeProducers returns it.
type ProducerInfo struct {
	ProducerID            int64
	ProducerEpoch         int16
	LastSequence          int32
	LastTimestampMillis   int64
	CoordinatorEpoch      int32
	CurrentTxnStartOffset int64 // -1 if there is no open transaction
}
