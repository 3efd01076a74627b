package replica

import (
	"errors"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Errors of partitions and of the controller.
var (
	ErrUnknownTopicOrPartition      = errors.New("unknown topic or partition")
	ErrNotLeader                    = errors.New("not the leader of the partition")
	ErrFencedLeaderEpoch            = errors.New("fenced leader epoch")
	ErrUnknownLeaderEpoch           = errors.New("unknown leader epoch")
	ErrNotEnoughReplicas            = errors.New("not enough in-sync replicas")
	ErrNotEnoughReplicasAfterAppend = errors.New("not enough in-sync replicas after the append")
	ErrShuttingDown                 = errors.New("the broker is shutting down")
	// ErrOffsetNotAvailable: a new leader doesn't know yet up to where the log is committed (KIP-207).
	ErrOffsetNotAvailable = errors.New("offset not available")
	// ErrStaleBrokerEpoch refuses a request that a broker sent before its last restart.
	ErrStaleBrokerEpoch = errors.New("stale broker epoch")
)

// Isolation is a reader's isolation level, with Kafka's numbers.
type Isolation int8

const (
	ReadUncommitted Isolation = 0
	ReadCommitted   Isolation = 1
)

// AppendRequest is one batch to be appended by the partition's leader.
type AppendRequest struct {
	// Batch gets its base offset and leader epoch in place. Nothing keeps a reference to its bytes after the call.
	Batch  batch.Batch
	Acks   int16 // -1, 0 or 1
	Origin storage.Origin
	// LeaderEpoch, if set, is the only leader epoch in which the batch may be appended; in any other, the append fails
	// with ErrFencedLeaderEpoch. It is for callers whose decision rests on the log of that epoch.
	LeaderEpoch *int32
	// Verified and RaisedEpoch are as in storage.LeaderAppend.
	Verified    *storage.TxnPoint
	RaisedEpoch bool
	// Lazy says that nobody waits for the commit. The append starts no sync of its own: the batch is synced with the
	// next append, by the first AwaitCommitted, or after LazySyncMillis.
	Lazy bool
	// Lone says that the request appends to no other partition: watchers may serve their readers within this call.
	Lone bool
}

// ReadRequest asks for records of a partition.
type ReadRequest struct {
	Offset   int64
	MaxBytes int64
	// AtLeastOne returns the first batch even if it is larger than MaxBytes.
	AtLeastOne         bool
	Isolation          Isolation
	CurrentLeaderEpoch int32 // negative: not checked
	LastFetchedEpoch   int32 // negative: not checked
	// ToLogEnd reads to the log's end and from any replica (replica id -2, a debugging consumer).
	ToLogEnd bool
	// FromFollower says that a follower may answer, up to the high watermark that it knows (KIP-392).
	FromFollower bool
	// Acknowledged says that the reader won't wait for records: sync first whatever was acknowledged before it was
	// synced, so that the read finds it.
	Acknowledged bool
	// Enough, if positive, is the last offset that the reader needs. A read from tiered storage ends with its batch.
	Enough int64
	// Unmetered exempts a read from the fetch quota of tiered storage.
	Unmetered bool
}

// ReadResult is what a read of a partition found. The offsets are one consistent view: records never reach beyond them.
type ReadResult struct {
	Records                                         storage.Records
	HighWatermark, LastStableOffset, LogStartOffset int64
	// Aborted lists, for ReadCommitted, the aborted transactions that overlap the records (never nil then).
	Aborted []storage.AbortedTxn
	// Diverging is set where LastFetchedEpoch and Offset don't belong to this log's history.
	Diverging *storage.EpochEnd
	// OlderSegment says that Offset is in an earlier segment than the readable end: such a fetch is answered at once
	// (FETCH-10).
	OlderSegment bool
	// EndSegment is the base offset of the segment that holds the readable end. A waiting fetch reads again when it
	// changes.
	EndSegment int64
}

// Watcher is told when a partition may have more for a reader. Wake is called without a partition's locks held, must be
// quick and must not block; there may be needless calls.
//
// more is by how many bytes the readable end moved. 0 means that something else happened (error, deletion, change of
// leader or log start), and the watcher has to look at the partition.
//
// mayServe says that the watcher may serve its reader before Wake returns: only a few watchers are woken, all for this
// partition.
type Watcher interface {
	Wake(more int64, mayServe bool)
}
