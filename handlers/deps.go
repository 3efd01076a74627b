package handlers

import (
	"context"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata provides the latest metadata image, notifies subscribers of changes, and sends operations to the controller.
type Metadata interface {
	Image() *metadata.Image
	// ApplyingImage is like Image, but includes a change that has so far reached only some of the partitions. Leader hints
	// come from it, because a partition fails its waiting requests before Image shows the new leader.
	ApplyingImage() *metadata.Image
	// Subscribe registers fn to be called with every metadata change, in order. If a call of Do causes a change, fn is
	// called before Do returns. The first call of fn receives the complete metadata.
	Subscribe(fn func(metadata.Delta, *metadata.Image))
	// Do submits an operation to the controller. It returns once this node has applied the resulting changes, so any
	// partitions that the operation created are already open.
	Do(ctx context.Context, op metadata.Operation) (any, error)
}

// Partitions finds the partitions that this broker hosts.
type Partitions interface {
	// Partition returns a partition that this broker hosts. It returns ErrUnknownTopicOrPartition if the cluster has no
	// such partition, and ErrNotLeader if this broker has no replica of it.
	Partition(topic string, partition int32) (Partition, error)
}

// Partition is a partition that this broker hosts (*replica.Partition).
type Partition interface {
	TopicID() metadata.TopicID
	LeaderEpoch() int32
	// AppendBatches appends up to storage.MaxBatchesPerAppend batches in order, with the same results as appending them
	// one at a time. With Acks -1, a batch is committed only when Committed returns true for its last offset.
	AppendBatches(rs []replica.AppendRequest, done []storage.Appended)
	// AwaitCommitted calls done with nil when the high watermark has passed offset, or with an error when that can no
	// longer happen, for example because the leader has changed. leaderEpoch is the LeaderEpoch that the append returned.
	// If the record is already committed, AwaitCommitted returns true and doesn't call done. Otherwise the returned
	// function cancels the wait.
	AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func())
	Committed(offset int64, leaderEpoch int32) bool
	// Read and the lookups by timestamp never wait for tiered storage. If they need remote data, they return
	// ErrRemotePending. The partition wakes its watchers when the call should be retried.
	Read(r replica.ReadRequest) (replica.ReadResult, error)
	// SyncFollowers lists the followers that can serve a consumer's fetch at the given offset.
	SyncFollowers(offset int64) []replica.SyncFollower
	// ReadAsReplica records a follower's fetch position and reads the records from there on.
	ReadAsReplica(r replica.ReplicaRead) (replica.ReadResult, error)
	// Serving returns nil if this broker can serve the partition as its leader. Otherwise it returns ErrNotLeader, or the
	// error of the partition or its log.
	Serving() error
	// CountSent adds to the partition's count of record bytes sent to fetchers.
	CountSent(bytes int64)
	// Watch registers w to be woken whenever there may be more records to read. Unwatch unregisters it.
	Watch(w replica.Watcher)
	Unwatch(w replica.Watcher)
	// Changes counts the changes that wake those watchers, whether or not there are any.
	Changes() uint32
	// WatchEnd registers w to be woken whenever there may be new data for a follower. UnwatchEnd unregisters it.
	WatchEnd(w replica.Watcher)
	UnwatchEnd(w replica.Watcher)
	// Offsets returns a consistent snapshot of the log start offset, the high watermark and the last stable offset. If a
	// record was acknowledged before the call, it is below the returned high watermark, unless followers have yet to
	// replicate it.
	Offsets() (logStart, highWatermark, lastStable int64)
	// BeginSync and SyncBelow give the same guarantee to a request for many partitions (see syncTargets), which then uses
	// the methods that don't sync.
	BeginSync() (end int64, needed bool)
	SyncBelow(end int64)
	OffsetsNoSync() (logStart, highWatermark, lastStable int64)
	OffsetForTimestampNoSync(timestampMillis int64, iso replica.Isolation) (storage.TimestampOffset, error)
	MaxTimestampNoSync() (storage.TimestampOffset, error)
	LogEndOffset() int64
	// LocalLogStartOffset is the first offset on this broker's disk.
	LocalLogStartOffset() int64
	// RemoteLog returns the partition's tiered storage metadata, or nil if the partition isn't tiered.
	RemoteLog() *metadata.RemoteLog
	// OffsetsKnown returns ErrOffsetNotAvailable until a new leader has established its high watermark.
	OffsetsKnown() error
	// StartKnown returns a retriable error while the log start offset may be the result of damage.
	StartKnown() error
	// EarliestOffset returns the offset at which a consumer starts, or a retriable error while that is about to move.
	EarliestOffset() (int64, error)
	// CheckEpoch returns ErrFencedLeaderEpoch or ErrUnknownLeaderEpoch if the argument differs from the partition's leader
	// epoch. Negative epochs aren't checked.
	CheckEpoch(currentLeaderEpoch int32) error
	// OffsetForTimestamp returns the first record at or after the given timestamp. Its Offset is -1 if no such record is
	// visible at isolation level iso.
	OffsetForTimestamp(timestampMillis int64, iso replica.Isolation) (storage.TimestampOffset, error)
	// EpochOf returns the leader epoch of the record at offset, or -1 if it is unknown. For the log end offset, it returns
	// the latest epoch.
	EpochOf(offset int64) int32
	EndOffsetForEpoch(epoch int32) storage.EpochEnd
	// DeleteRecords advances the log start offset to the given offset; -1 means the high watermark. LowWatermark reports
	// the progress of the followers.
	DeleteRecords(before int64) (replica.DeletedRecords, error)
	// LowWatermark returns the lowest log start offset among the live replicas, or -1 if one of them hasn't reported its
	// offset yet. It returns the same errors as Serving.
	LowWatermark() (int64, error)
	// WatchStarts registers w to be woken when the low watermark may have moved, or when this broker can no longer
	// determine the low watermark. UnwatchStarts unregisters it.
	WatchStarts(w replica.Watcher)
	UnwatchStarts(w replica.Watcher)
	Producers() []storage.ProducerInfo
	// TxnPoint reports whether a producer has an open transaction with the given epoch in the partition. point is a
	// snapshot of the producer's state. The caller must pass it to the append of a transactional batch.
	TxnPoint(producerID int64, epoch int16, sequence int32) (point storage.TxnPoint, ongoing bool)
	// Size is the local log's size in bytes.
	Size() int64
	Dir() string
}

// Loggers gives access to this process's loggers by name (*logger.Set). Their levels can be changed at run time.
type Loggers interface {
	Names() []string
	Level(name string) (level slog.Level, ok bool)
	SetLevel(name string, level slog.Level)
	// Unset makes a logger inherit the root logger's level again.
	Unset(name string)
}

// Replicas moves this broker's replicas between log directories, and records which brokers fetch from this broker
// (*cluster.Node).
type Replicas interface {
	// MoveReplica starts moving a replica to another log directory.
	MoveReplica(topic string, partition int32, dir string) error
	// RecordReplicaFetch records that another registered broker has fetched from partitions that this broker leads.
	RecordReplicaFetch(broker int32)
}

// ProducerIDs allocates producer IDs. They are unique across brokers and restarts.
type ProducerIDs interface {
	NextProducerID(ctx context.Context) (int64, error)
}

// GroupCaller identifies the client of a request to the group coordinator.
type GroupCaller = groupcoord.Caller

// Groups is the group coordinator. Each method calls done exactly once, from any goroutine, possibly before the method
// returns. The coordinator may keep references to a request's byte slices after the call.
type Groups interface {
	// PartitionFor returns the partition of __consumer_offsets that is responsible for a group.
	PartitionFor(group string) int32
	// NumGroups counts the groups on this broker, and NumOffsets the partitions in which one of them has an offset.
	NumGroups() int
	NumOffsets(group string) int
	JoinGroup(c GroupCaller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse))
	SyncGroup(c GroupCaller, r *kmsg.SyncGroupRequest, done func(*kmsg.SyncGroupResponse))
	Heartbeat(c GroupCaller, r *kmsg.HeartbeatRequest, done func(*kmsg.HeartbeatResponse))
	LeaveGroup(c GroupCaller, r *kmsg.LeaveGroupRequest, done func(*kmsg.LeaveGroupResponse))
	OffsetCommit(c GroupCaller, r *kmsg.OffsetCommitRequest, done func(*kmsg.OffsetCommitResponse))
	// TxnOffsetCommit commits offsets as part of a transaction. The caller must already have checked that the group's
	// partition of __consumer_offsets belongs to the transaction. verified is the producer's state in that partition at
	// the time of the check, or nil if no check was required (see storage.LeaderAppend).
	TxnOffsetCommit(r *kmsg.TxnOffsetCommitRequest, verified *storage.TxnPoint, done func(*kmsg.TxnOffsetCommitResponse))
	OffsetFetch(c GroupCaller, r *kmsg.OffsetFetchRequest, done func(*kmsg.OffsetFetchResponse))
	OffsetDelete(c GroupCaller, r *kmsg.OffsetDeleteRequest, done func(*kmsg.OffsetDeleteResponse))
	DescribeGroups(c GroupCaller, r *kmsg.DescribeGroupsRequest, done func(*kmsg.DescribeGroupsResponse))
	Activity(group string, isVisible func(topic string) bool) (a groups.Activity, ok bool)
	ListGroups(c GroupCaller, r *kmsg.ListGroupsRequest, done func(*kmsg.ListGroupsResponse))
	DeleteGroups(c GroupCaller, r *kmsg.DeleteGroupsRequest, done func(*kmsg.DeleteGroupsResponse))
}
