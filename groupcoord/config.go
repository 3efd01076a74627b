package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/storage/batch"
)

// Caller is the client that sends a request.
type Caller = modern.Caller

// Config holds the coordinator's configuration. Each comment names the Kafka property.
type Config struct {
	// NumPartitions is offsets.topic.num.partitions. It is used only until the topic exists.
	NumPartitions int32
	// InitialRebalanceDelayMillis is group.initial.rebalance.delay.ms.
	InitialRebalanceDelayMillis int32
	// MinSessionTimeoutMillis is group.min.session.timeout.ms. MaxSessionTimeoutMillis is group.max.session.timeout.ms.
	MinSessionTimeoutMillis, MaxSessionTimeoutMillis int32
	// MaxSize is group.max.size. If Limits.MembersPerGroup is lower, that limit applies instead.
	MaxSize int32
	// OffsetsRetentionMillis is offsets.retention.minutes, converted to milliseconds.
	OffsetsRetentionMillis int64
	// OffsetsRetentionCheckMillis is offsets.retention.check.interval.ms.
	OffsetsRetentionCheckMillis int64
	// OffsetMetadataMaxChars is offset.metadata.max.bytes. As in Kafka, it is measured in UTF-16 code units.
	OffsetMetadataMaxChars int32
	// ExactCommitEpoch makes the members of a consumer group commit with their current epoch, as in Kafka before 4.3.
	ExactCommitEpoch bool
	// OmitTopicIDs stores offsets as OffsetCommitValue v3, as in Kafka before 4.1. Tools that read __consumer_offsets
	// and were written for those releases can't decode v4.
	OmitTopicIDs bool
	// CommitTimeoutMillis is offsets.commit.timeout.ms.
	CommitTimeoutMillis int32
	// Codec is offsets.topic.compression.codec.
	Codec  batch.Codec
	Limits Limits
}

// Limits caps the state that clients can create in a coordinator. Kafka has no such limits. The defaults are far above
// what well-behaved clients need.
type Limits struct {
	// GroupsPerShard is the maximum number of groups per __consumer_offsets partition.
	GroupsPerShard int
	// MembersPerGroup is the maximum number of members in a group, even if group.max.size allows more.
	MembersPerGroup int
	// PendingMembersPerGroup is the maximum number of member IDs that a group has issued to clients that haven't joined
	// yet.
	PendingMembersPerGroup int
	// ProtocolsPerMember is the maximum number of protocols in a JoinGroup request.
	ProtocolsPerMember int
	// MemberBytes limits the memory used by a member's protocols and assignment.
	MemberBytes int
	// GroupBytes limits the total memory used by the members of a group.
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
	// newMemberJoinTimeoutMillis is how long a new member may wait for its first JoinGroup response before it is removed.
	// The member sends no heartbeats while it waits, so without this timeout the coordinator would not notice that the
	// client has died.
	newMemberJoinTimeoutMillis = 5 * 60 * 1000

	// shortInitialDelayMillis is the minimum initial rebalance delay, measured from the arrival of the latest member. It
	// applies even if group.initial.rebalance.delay.ms is shorter, so that members that start at the same time share the
	// first generation. Otherwise the first member would be the only one in the first generation, and would learn of the
	// next rebalance only with its next heartbeat, seconds later.
	shortInitialDelayMillis = 20
	// maxShortInitialDelayMillis caps the total initial delay if group.initial.rebalance.delay.ms is below
	// shortInitialDelayMillis. Each new member restarts the short delay, so without a cap the first rebalance could be
	// postponed indefinitely.
	maxShortInitialDelayMillis = 60
)
