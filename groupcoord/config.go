package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/storage/batch"
)

// Caller is the client that sends a request.
type Caller = modern.Caller

// Config holds the coordinator's settings. Each comment names the Kafka property.
type Config struct {
	// NumPartitions is offsets.topic.num.partitions. It matters only until the topic exists.
	NumPartitions int32
	// InitialRebalanceDelayMillis is group.initial.rebalance.delay.ms.
	InitialRebalanceDelayMillis int32
	// MinSessionTimeoutMillis is group.min.session.timeout.ms. MaxSessionTimeoutMillis is group.max.session.timeout.ms.
	MinSessionTimeoutMillis, MaxSessionTimeoutMillis int32
	// MaxSize is group.max.size. Limits.MembersPerGroup applies, too.
	MaxSize int32
	// OffsetsRetentionMillis is offsets.retention.minutes.
	OffsetsRetentionMillis int64
	// OffsetsRetentionCheckMillis is offsets.retention.check.interval.ms.
	OffsetsRetentionCheckMillis int64
	// OffsetMetadataMaxChars is offset.metadata.max.bytes. It counts UTF-16 units.
	OffsetMetadataMaxChars int32
	// CommitTimeoutMillis is offsets.commit.timeout.ms.
	CommitTimeoutMillis int32
	// Codec is offsets.topic.compression.codec.
	Codec  batch.Codec
	Limits Limits
}

// Limits caps the state that clients can create in a coordinator. Kafka has no such limits. They are far above what
// well-behaved clients need.
type Limits struct {
	// GroupsPerShard is how many groups a shard may hold.
	GroupsPerShard int
	// MembersPerGroup is how many members a group may have, even if group.max.size allows more.
	MembersPerGroup int
	// PendingMembersPerGroup is how many member IDs a group may have issued to clients that haven't joined yet.
	PendingMembersPerGroup int
	// ProtocolsPerMember is how many protocols a member may offer.
	ProtocolsPerMember int
	// MemberBytes is how much memory a member's protocols and assignment may take.
	MemberBytes int
	// GroupBytes is how much memory all members of a group may take together.
	GroupBytes int
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{
		NumPartitions:               50,
		InitialRebalanceDelayMillis: 3000,
		MinSessionTimeoutMillis:     6000,
		MaxSessionTimeoutMillis:     1800000,
		MaxSize:                     1<<31 - 1,
		OffsetsRetentionMillis:      10080 * 60 * 1000,
		OffsetsRetentionCheckMillis: 600000,
		OffsetMetadataMaxChars:      4096,
		CommitTimeoutMillis:         5000,
		Limits: Limits{
			GroupsPerShard:         100_000,
			MembersPerGroup:        20_000,
			PendingMembersPerGroup: 10_000,
			ProtocolsPerMember:     100,
			MemberBytes:            4 << 20,
			GroupBytes:             128 << 20,
		},
	}
}

const (
	// newMemberJoinTimeoutMillis is how long a new member may wait for its first join to complete. It sends no
	// heartbeats in that time, so the coordinator can't notice that its client is gone.
	newMemberJoinTimeoutMillis = 5 * 60 * 1000

	// initialSettleMillis is how long a new group waits after the last member arrived before its first join completes. It
	// applies if group.initial.rebalance.delay.ms is shorter. Members that start at the same time then share the first
	// generation. Otherwise the first one would get a generation to itself, and learn of the others only from its next
	// heartbeat, seconds later.
	initialSettleMillis = 20
	// initialSettleMaxMillis bounds that wait in total.
	initialSettleMaxMillis = 60
)
