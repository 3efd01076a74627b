package modern

import (
	"log/slog"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Types of groups, as ListGroups names them.
const (
	Consumer = "consumer"
	Share    = "share"
	Streams  = "streams"
)

// Group is a modern group as its shard sees it. Client requests go to the methods of its own package.
type Group interface {
	// Type is Consumer, Share or Streams.
	Type() string
	// State is the group's state, as ListGroups names it. A group without members is "Empty".
	State() string
	NumMembers() int
	// Subscribes reports whether a member reads the topic. Committed offsets of such topics don't expire, and can't be
	// deleted.
	Subscribes(topic string) bool
	// CheckCommit validates an offset commit. It returns an error, or else a check for each partition, which is nil if all
	// pass. If one partition fails, the whole request is rejected.
	CheckCommit(c Commit) (partition func(topic [16]byte, partition int32) *kerr.Error, kafkaErr *kerr.Error)
	// CheckFetch validates an offset fetch by a client that identifies itself as a member.
	CheckFetch(memberID string, epoch int32) *kerr.Error
	// Renew restarts a member's session timeout, as a heartbeat does. It does nothing if there is no such member.
	Renew(out *coord.Output, memberID string)
	// Replay applies one record. about is as in ReadKey; value is nil for a tombstone.
	Replay(kind int16, subkey string, value []byte) error
	// IsDeleted reports whether all of the group's records are deleted. The shard then drops it.
	IsDeleted() bool
	// Loaded is called once a new coordinator has replayed the log. It starts the timers.
	Loaded(out *coord.Output)
	// Close cancels the group's timers.
	Close()
	// Tombstones returns the records that delete the group. Its committed offsets are the shard's.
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
}

// Caller is the client that sends a request.
type Caller struct {
	ClientID string
	// ClientHost is the client's address as Kafka writes it: "/127.0.0.1".
	ClientHost string
	// Sees reports whether the client may describe a topic. Its regular expressions match only such topics. If it is nil,
	// all topics are visible.
	Sees func(topic string) bool
}

// Topics looks up the cluster's topics.
type Topics interface {
	// TopicByName returns a topic's ID and its number of partitions.
	TopicByName(name string) (id [16]byte, partitions int32, ok bool)
	TopicByID(id [16]byte) (name string, ok bool)
	// Racks returns the racks of a partition's replicas, as many as are known, in any order. The caller may change it.
	Racks(id [16]byte, partition int32) []string
	// TopicNames lists all topics, sorted. The slice must not be changed.
	TopicNames() []string
	// TopicsVersion changes whenever a topic is created or deleted, or gets more partitions.
	TopicsVersion() uint64
}

// Host is what a shard provides to its groups.
type Host struct {
	Log    *slog.Logger
	Timers *coord.Timers
	Topics Topics
	// NewID returns a random UUID.
	NewID func() string
	// Settings returns the layered settings of a group: its own (config.Group) and the broker's.
	Settings func(group string) config.Layers
	// MaxMembers limits the size of every group, even if its settings allow more.
	MaxMembers int
	// MaxBytes limits the request data that a group retains for its members.
	MaxBytes int
}
