package handlers

import (
	"context"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata provides the latest image, reports changes, and sends operations to the controller.
type Metadata interface {
	Image() *metadata.Image
	// Subscribe calls fn with every change, in order and before Do returns. The first call has the complete state.
	Subscribe(fn func(metadata.Delta, *metadata.Image))
	// Do submits an operation to the controller. It returns the result once this node has applied it, so that partitions
	// that the operation created are open.
	Do(ctx context.Context, op metadata.Operation) (any, error)
}

// Partitions finds the partitions that this broker hosts.
type Partitions interface {
	// Partition returns a partition that this broker hosts. It returns ErrUnknownTopicOrPartition if the cluster has no
	// such partition, and ErrNotLeader if another broker hosts it.
	Partition(topic string, partition int32) (Partition, error)
}

// Partition is a partition that this broker hosts (*replica.Partition).
type Partition interface {
	TopicID() metadata.TopicID
	LeaderEpoch() int32
	// AppendBatches appends up to storage.MaxBatchesPerAppend batches in order, with the same results as one at a time.
	// With Acks -1, a batch is committed only when Committed returns true for its last offset.
	AppendBatches(rs []replica.AppendRequest, done []storage.Appended)
	// AwaitCommitted calls done when the high watermark has passed offset, or with an error when it no longer can, for
	// example because the leadership of leaderEpoch has ended. leaderEpoch is the append's info.LeaderEpoch. If the
	// record is already committed, AwaitCommitted returns true and doesn't call done. withdraw cancels the wait.
	AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func())
	Committed(offset int64, leaderEpoch int32) bool
	// Read, OffsetForTimestamp and MaxTimestamp never wait for tiered storage. They return ErrRemotePending, and the
	// partition wakes its watchers when they should be repeated.
	Read(r replica.ReadRequest) (replica.ReadResult, error)
	// SyncFollowers lists the followers from which a consumer may read, starting at offset.
	SyncFollowers(offset int64) []replica.SyncFollower
	// ReadAsReplica records a follower's position and reads what it is missing. In its result, EndSegment is the log end
	// offset.
	ReadAsReplica(r replica.ReplicaRead) (replica.ReadResult, error)
	// Serving returns nil if this broker can serve the partition as its leader. Otherwise it returns ErrNotLeader, or the
	// error of the partition or its log.
	Serving() error
	// CountSent counts bytes of records that were sent to a reader.
	CountSent(bytes int64)
	// Watch wakes w, until Unwatch, when there may be more to read.
	Watch(w replica.Watcher)
	Unwatch(w replica.Watcher)
	// WatchEnd wakes w, until UnwatchEnd, when there may be new data for a follower.
	WatchEnd(w replica.Watcher)
	UnwatchEnd(w replica.Watcher)
	// Offsets returns a consistent view of all three. Records that were acknowledged earlier are below the high
	// watermark, or are still being replicated.
	Offsets() (logStart, highWatermark, lastStable int64)
	LogEndOffset() int64
	// LocalLogStartOffset is the first offset on this broker's disk.
	LocalLogStartOffset() int64
	// RemoteLog is nil unless the partition is tiered.
	RemoteLog() *metadata.RemoteLog
	// OffsetsKnown returns ErrOffsetNotAvailable until a new leader knows how much of the log is committed.
	OffsetsKnown() error
	// CheckEpoch returns ErrFencedLeaderEpoch or ErrUnknownLeaderEpoch if this isn't the current leader epoch. Negative
	// epochs aren't checked.
	CheckEpoch(currentLeaderEpoch int32) error
	// OffsetForTimestamp returns the first record at or after the time. Its Offset is -1 if no such record is visible at
	// isolation level iso.
	OffsetForTimestamp(timestampMillis int64, iso replica.Isolation) (storage.TimestampOffset, error)
	MaxTimestamp() (storage.TimestampOffset, error)
	// EpochOf returns the leader epoch of the record at offset, -1 if unknown. For the log's end it is the latest
	// epoch.
	EpochOf(offset int64) int32
	EndOffsetForEpoch(epoch int32) storage.EpochEnd
	// DeleteRecords moves the log start offset to before; -1 means the high watermark. LowWatermark reports the progress
	// of the followers.
	DeleteRecords(before int64) (replica.DeletedRecords, error)
	// LowWatermark returns the smallest log start of the replicas that are alive, -1 if one of them hasn't reported it
	// yet. Its errors are those of Serving.
	LowWatermark() (int64, error)
	// WatchStarts wakes w, until UnwatchStarts, when the low watermark may have moved or this broker can no longer know
	// it.
	WatchStarts(w replica.Watcher)
	UnwatchStarts(w replica.Watcher)
	Producers() []storage.ProducerInfo
	// TxnPoint reports whether a producer has an open transaction with that epoch in the partition, and returns the
	// producer's state. Appending a transactional record requires point.
	TxnPoint(producerID int64, epoch int16, sequence int32) (point storage.TxnPoint, ongoing bool)
	// Size is the local log's size in bytes.
	Size() int64
	Dir() string
}

// Loggers are this process's loggers by name. Their levels can be changed at run time (*logger.Set).
type Loggers interface {
	Names() []string
	Level(name string) (level slog.Level, ok bool)
	SetLevel(name string, level slog.Level)
	// Unset makes a logger use the level of root again.
	Unset(name string)
}

// Replicas moves this broker's replicas, and is notified of the brokers that replicate its partitions (*cluster.Node).
type Replicas interface {
	// MoveReplica starts moving a replica to another log directory.
	MoveReplica(topic string, partition int32, dir string) error
	// RecordReplicaFetch records that another registered broker has fetched from partitions that this one leads.
	RecordReplicaFetch(broker int32)
}

// ProducerIDs allocates producer IDs. They are unique across brokers and restarts.
type ProducerIDs interface {
	NextProducerID(ctx context.Context) (int64, error)
}

// GroupCaller identifies the client of a request to the group coordinator.
type GroupCaller = groupcoord.Caller

// Groups is the group coordinator. done is called exactly once, from any goroutine, possibly before the method returns.
// Groups may retain byte slices of requests.
type Groups interface {
	// PartitionFor returns the partition of __consumer_offsets that is responsible for a group.
	PartitionFor(group string) int32
	JoinGroup(c GroupCaller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse))
	SyncGroup(c GroupCaller, r *kmsg.SyncGroupRequest, done func(*kmsg.SyncGroupResponse))
	Heartbeat(c GroupCaller, r *kmsg.HeartbeatRequest, done func(*kmsg.HeartbeatResponse))
	LeaveGroup(c GroupCaller, r *kmsg.LeaveGroupRequest, done func(*kmsg.LeaveGroupResponse))
	OffsetCommit(c GroupCaller, r *kmsg.OffsetCommitRequest, done func(*kmsg.OffsetCommitResponse))
	// TxnOffsetCommit commits offsets as part of a transaction. The caller has made sure that the group's partition
	// belongs to the transaction. verified is as in storage.LeaderAppend.
	TxnOffsetCommit(r *kmsg.TxnOffsetCommitRequest, verified *storage.TxnPoint, done func(*kmsg.TxnOffsetCommitResponse))
	OffsetFetch(c GroupCaller, r *kmsg.OffsetFetchRequest, done func(*kmsg.OffsetFetchResponse))
	OffsetDelete(c GroupCaller, r *kmsg.OffsetDeleteRequest, done func(*kmsg.OffsetDeleteResponse))
	DescribeGroups(c GroupCaller, r *kmsg.DescribeGroupsRequest, done func(*kmsg.DescribeGroupsResponse))
	ListGroups(c GroupCaller, r *kmsg.ListGroupsRequest, done func(*kmsg.ListGroupsResponse))
	DeleteGroups(c GroupCaller, r *kmsg.DeleteGroupsRequest, done func(*kmsg.DeleteGroupsResponse))
}
