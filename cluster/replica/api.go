package replica

import (
	"errors"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Errors that partitions and the controller return.
var (
	ErrUnknownTopicOrPartition      = errors.New("unknown topic or partition")
	ErrNotLeader                    = errors.New("not the leader of the partition")
	ErrFencedLeaderEpoch            = errors.New("fenced leader epoch")
	ErrUnknownLeaderEpoch           = errors.New("unknown leader epoch")
	ErrNotEnoughReplicas            = errors.New("not enough in-sync replicas")
	ErrNotEnoughReplicasAfterAppend = errors.New("not enough in-sync replicas after the append")
	ErrShuttingDown                 = errors.New("the broker is shutting down")
	// ErrOffsetNotAvailable means that a new leader doesn't know the high watermark yet (KIP-207).
	ErrOffsetNotAvailable = errors.New("offset not available")
	// ErrStaleBrokerEpoch is the error for a request that a broker sent before its last restart.
	ErrStaleBrokerEpoch = errors.New("stale broker epoch")
)

// Isolation is a reader's isolation level, with Kafka's codes.
type Isolation int8

const (
	ReadUncommitted Isolation = 0
	ReadCommitted   Isolation = 1
)

// acksAll is the value of AppendRequest.Acks for acks=all.
const acksAll = -1

// AppendRequest is one batch to be appended by the partition's leader.
type AppendRequest struct {
	// Batch is updated in place with its base offset and leader epoch. No reference to its bytes is retained after the
	// call.
	Batch  batch.Batch
	Acks   int16 // -1, 0 or 1
	Origin storage.Origin
	// LeaderEpoch, if set, is the only leader epoch in which the batch may be appended; in any other epoch, the append
	// fails with ErrFencedLeaderEpoch. Set it if the batch depends on what the caller read from the log in that epoch.
	LeaderEpoch *int32
	// Verified and BumpedEpoch are as in storage.LeaderAppend.
	Verified    *storage.TxnPoint
	BumpedEpoch bool
	// Lazy indicates that the caller doesn't wait for the commit, so the append doesn't start an fsync. The batch is
	// fsynced together with the next append, when AwaitCommitted is first called, or after LazySyncMillis, whichever comes
	// first.
	Lazy bool
	// SinglePartition indicates that the request appends to no other partition. Watchers may then complete their delayed
	// fetches synchronously, inside the append.
	SinglePartition bool
}

// Reader says who reads from a partition.
type Reader int8

const (
	// ReaderConsumer reads committed records.
	ReaderConsumer Reader = iota
	// ReaderDebug is a debugging consumer (replica ID -2). It reads up to the log end offset, from any replica.
	ReaderDebug
	// ReaderCoordinator loads a coordinator's state. It reads like ReaderDebug, but also waits for the log's recovery,
	// skips lost oldest segments, and has its batches verified if another replica could repair them.
	ReaderCoordinator
	// ReaderBackup reads like ReaderConsumer, but stops at all local damage, even at a loss that consumers skip.
	ReaderBackup
)

// readsCommitted reports whether the reader gets only committed records, from a replica that may serve them.
func (r Reader) readsCommitted() bool { return r == ReaderConsumer || r == ReaderBackup }

// ReadRequest is a request to read from a partition.
type ReadRequest struct {
	Offset   int64
	MaxBytes int64
	// AtLeastOne returns the first batch even if it is larger than MaxBytes.
	AtLeastOne         bool
	Isolation          Isolation
	CurrentLeaderEpoch int32 // not checked if negative
	LastFetchedEpoch   int32 // not checked if negative
	Reader             Reader
	// FromFollower allows a follower to serve the read, up to its own high watermark (KIP-392).
	FromFollower bool
	// Acknowledged makes the read include all records that were acknowledged to producers. With fsync durability, acks=1
	// records become readable only after an fsync, so the read performs that fsync first. Set the field for reads that
	// won't wait for new records.
	Acknowledged bool
	// Enough, if positive, is the last offset that the reader needs. A read from tiered storage stops after the batch that
	// contains this offset.
	Enough int64
	// Unmetered exempts a read from the fetch quota of tiered storage.
	Unmetered bool
	// Memory, if set, admits a read from tiered storage.
	Memory ReadMemory
}

// ReadMemory bounds the memory of records that stay in memory until a client has read them (*wire.ReadMemory).
type ReadMemory interface {
	// Allow reports whether a read of up to maxBytes may start, and how many bytes it should return at most.
	Allow(maxBytes int64) (allowed int64, ok bool)
	// Hold charges the records that a read has found, until release is called. If ownBytes is set, they must be copied
	// out of any shared buffer. If release is nil, they don't fit, and must be dropped.
	Hold(records []vfs.Chunk) (release func(), ownBytes bool)
}

// ReadResult is the result of a read. The offsets form a consistent view, and the records never extend beyond them.
type ReadResult struct {
	Records                                         storage.Records
	HighWatermark, LastStableOffset, LogStartOffset int64
	// Aborted lists the aborted transactions that overlap the records. It is non-nil for ReadCommitted, and nil otherwise.
	Aborted []storage.AbortedTxn
	// Diverging is set if LastFetchedEpoch and Offset diverge from this log.
	Diverging *storage.EpochEnd
	// Redirect, if set, is the leader. This follower lacks the records, so the consumer must continue there.
	Redirect *int32
	// OlderSegment indicates that Offset is in an earlier segment than the end of the readable records. Such a fetch
	// completes immediately (rule FETCH-10 in docs/contributing/kafka-rules.md).
	OlderSegment bool
	// EndSegment is the base offset of the segment in which the readable records end. A fetch that is waiting for records
	// repeats its read when this value changes. It is set only for consumers.
	EndSegment int64
	// LogEndOffset and Compaction are set only for followers.
	LogEndOffset int64
	Compaction   Compaction
	// Rewinds is set, together with Diverging, for a follower that must call Partition.ApplyRewinds.
	Rewinds *storage.Rewinds
}

// Watcher is notified when a partition may have new data for a reader. Wake is called without any partition lock held.
// It must be fast and must not block. Spurious calls are possible.
//
// The parameter more is the number of bytes that became readable. 0 means that the number is unknown or that something
// else happened (an error, a deletion, or a change of the leader or log start offset), and the watcher must check the
// partition.
//
// The parameter mayServe indicates that the watcher may complete its fetch synchronously, inside Wake. It is set if the
// request or sync that caused the wakeup covers only this partition, and only a few watchers are being woken.
type Watcher interface {
	Wake(more int64, mayServe bool)
}
