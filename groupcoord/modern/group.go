package modern

import (
	"log/slog"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Group types, as returned by ListGroups.
const (
	Consumer = "consumer"
	Share    = "share"
	Streams  = "streams"
)

// Group is the shard's view of a modern group. Client requests are handled by methods of the concrete group types.
type Group interface {
	// Type is Consumer, Share or Streams.
	Type() string
	// State returns the group's state, as returned by ListGroups. A group without members is "Empty".
	State() string
	NumMembers() int
	// Subscribes reports whether any member subscribes to the topic. Committed offsets of such topics don't expire, and
	// can't be deleted.
	Subscribes(topic string) bool
	// Subscription returns what the members subscribe to. It is empty for a share group.
	Subscription() Subscription
	// CheckCommit validates an offset commit. If the request is valid, it returns a function that the caller must call to
	// validate each partition, or nil if all partitions are allowed. If any partition is invalid, the caller rejects the
	// whole request.
	CheckCommit(c Commit) (partition func(topic [16]byte, partition int32) *kerr.Error, kafkaErr *kerr.Error)
	// CheckFetch validates an offset fetch by a client that identifies itself as a member.
	CheckFetch(memberID string, epoch int32) *kerr.Error
	// Renew restarts a member's session timeout, as a heartbeat does. It does nothing if there is no such member.
	Renew(out *coord.Output, memberID string)
	// Replay applies one record. subkey is the member ID or regular expression in the record's key, if any. value is nil
	// for a tombstone.
	Replay(kind int16, subkey string, value []byte) error
	// IsDeleted reports whether the group has no records in __consumer_offsets, because they were deleted or never
	// written. The shard drops such a group.
	IsDeleted() bool
	// Loaded is called once a new coordinator has replayed the log. It starts the timers.
	Loaded(out *coord.Output)
	// InterruptRebalance reports a running rebalance as interrupted.
	InterruptRebalance(out *coord.Output)
	// Close cancels the group's timers.
	Close()
	// Tombstones returns the records that delete the group. The shard deletes its committed offsets separately.
	Tombstones() []coord.Record
}

// Commit describes a request to commit offsets.
type Commit struct {
	MemberID   string
	InstanceID *string
	// Epoch is the member's epoch, or a classic member's generation; negative for a client that isn't a member.
	Epoch int32
	// Version is the request's version.
	Version int16
	// Transactional is set if the request is a TxnOffsetCommit.
	Transactional bool
	// ExactEpoch rejects an older epoch even for partitions that the member has owned since then.
	ExactEpoch bool
}

// Caller is the client that sends a request.
type Caller struct {
	ClientID string
	// ClientHost is the client's address in Kafka's format: "/127.0.0.1".
	ClientHost string
	// CanDescribe reports whether the client is authorized to describe a topic. The client's regular expressions match
	// only such topics. If CanDescribe is nil, all topics are authorized.
	CanDescribe func(topic string) bool
}

// Topics looks up the cluster's topics.
type Topics interface {
	// TopicByName returns a topic's ID and its number of partitions.
	TopicByName(name string) (id [16]byte, partitions int32, ok bool)
	TopicByID(id [16]byte) (name string, ok bool)
	// Racks returns the known racks of a partition's replicas, in any order. The caller may modify the result.
	Racks(id [16]byte, partition int32) []string
	// TopicNames lists all topics, sorted. The slice must not be changed.
	TopicNames() []string
	// TopicsVersion changes whenever a topic is created or deleted, or gets more partitions.
	TopicsVersion() uint64
}

// Host holds the dependencies and limits that a shard passes to its groups.
type Host struct {
	Log    *slog.Logger
	Timers *coord.Timers
	Topics Topics
	// NewID returns a random UUID.
	NewID func() string
	// Settings returns a group's config layers: its own configs (config.Group) and the broker's.
	Settings func(group string) config.Layers
	// RebalanceStarted, if set, is called with each rebalance that starts. The shard's lock is held.
	RebalanceStarted func(group string, cause Cause, wallMillis int64)
	// Rebalanced, if set, is called with each rebalance that has ended. No lock is held.
	Rebalanced func(Rebalance)
	// Departed, if set, is called with each member that has left or has been removed. No lock is held.
	Departed func(Departure)
	// Subscribed, if set, is called with a group's subscription whenever that may have changed. The shard's lock is held.
	Subscribed func(group string, event SubscriptionEvent, s Subscription)
	// MaxMembers limits the size of every group, even if its configs allow more.
	MaxMembers int
	// MaxBytes limits the memory that a group uses for its members' metadata.
	MaxBytes int
}
