package groupcoord

import (
	"bytes"
	"fmt"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The schema versions in which record values are written.
const (
	valueOffset          = 4 // a flexible version that includes the topic ID
	valueOffsetExpiry    = 1 // the only version with an expiry time for each offset
	valueOffsetWithoutID = 3
	valueGroup           = 3
)

func offsetKey(group, topic string, partition int32) []byte {
	k := kmsg.NewOffsetCommitKey()
	k.Version, k.Group, k.Topic, k.Partition = schema.KindOffsetCommit, group, topic, partition
	return k.AppendTo(nil)
}

func (c Config) offsetRecord(group, topic string, partition int32, o *offset) coord.Record {
	v := kmsg.NewOffsetCommitValue()
	v.Version = valueOffset
	if c.OmitTopicIDs {
		v.Version = valueOffsetWithoutID
	}
	v.Offset = o.offset
	v.LeaderEpoch = o.leaderEpoch
	v.Metadata = o.metadata
	v.CommitTimestamp = o.commitWall
	v.TopicID = o.topicID
	if o.expireWall >= 0 {
		v.Version, v.ExpireTimestamp = valueOffsetExpiry, o.expireWall
	}
	return coord.Record{Key: offsetKey(group, topic, partition), Value: v.AppendTo(nil)}
}

func offsetTombstone(group, topic string, partition int32) coord.Record {
	return coord.Record{Key: offsetKey(group, topic, partition)}
}

func groupKey(group string) []byte {
	k := kmsg.NewGroupMetadataKey()
	k.Version, k.Group = schema.KindGroupMetadata, group
	return k.AppendTo(nil)
}

func groupTombstone(group string) coord.Record { return coord.Record{Key: groupKey(group)} }

// groupMetadata holds the contents of a group metadata record.
type groupMetadata struct {
	protocolType   string
	protocol       *string
	generation     int32
	leader         string
	stateSinceWall int64
	members        []*member
	// assignment returns a member's assignment.
	assignment func(*member) []byte
}

// metadata returns the group's current state as the contents of a record. The result shares the group's members.
func (g *group) metadata() groupMetadata {
	return groupMetadata{
		protocolType:   g.protocolType,
		protocol:       g.protocol,
		generation:     g.generation,
		leader:         g.leader,
		stateSinceWall: g.stateSinceWall,
		members:        g.members,
		assignment:     func(m *member) []byte { return m.assignment },
	}
}

func groupRecord(group string, meta groupMetadata) coord.Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version = valueGroup
	v.ProtocolType, v.Protocol = meta.protocolType, meta.protocol
	v.Generation = meta.generation
	v.CurrentStateTimestamp = meta.stateSinceWall
	if meta.leader != "" {
		v.Leader = &meta.leader
	}

	for _, m := range meta.members {
		stored := kmsg.NewGroupMetadataValueMember()
		stored.MemberID, stored.InstanceID = m.id, m.instanceID
		stored.ClientID, stored.ClientHost = m.clientID, m.clientHost
		stored.RebalanceTimeoutMillis = m.rebalanceTimeoutMillis
		stored.SessionTimeoutMillis = m.sessionTimeoutMillis
		stored.Subscription = m.metadataOrEmpty(meta.protocol)
		stored.Assignment = meta.assignment(m)
		if stored.Assignment == nil {
			stored.Assignment = []byte{}
		}
		v.Members = append(v.Members, stored)
	}
	return coord.Record{Key: groupKey(group), Value: v.AppendTo(nil)}
}

// replayedOffset and replayedGroup are the decoded forms of an offset record and a group metadata record. The value
// field is nil for a tombstone.
type (
	replayedOffset struct {
		group, topic string
		partition    int32
		value        *offset
	}
	replayedGroup struct {
		group string
		value *kmsg.GroupMetadataValue
	}
)

// decodeRecord decodes a record. Both results are nil for an unknown record type.
func decodeRecord(key, value []byte) (*replayedOffset, *replayedGroup, error) {
	kind, err := schema.KindOf(key)
	if err != nil {
		return nil, nil, err
	}
	switch kind {
	case schema.KindOffsetCommitV0, schema.KindOffsetCommit:
		k, _, err := schema.ReadOffsetCommitKey(key)
		if err != nil {
			return nil, nil, fmt.Errorf("decoding an offset commit record: %w", err)
		}
		r := &replayedOffset{group: k.Group, topic: k.Topic, partition: k.Partition}
		if value == nil {
			return r, nil, nil
		}
		v, err := schema.ReadOffsetCommit(value)
		if err != nil {
			return nil, nil, fmt.Errorf("decoding an offset commit record: %w", err)
		}
		r.value = &offset{offset: v.Offset, leaderEpoch: -1, metadata: v.Metadata, commitWall: v.CommitTimestamp,
			expireWall: groupRetention, topicID: v.TopicID}
		if v.Version >= 3 {
			r.value.leaderEpoch = v.LeaderEpoch
		}
		if v.Version == valueOffsetExpiry {
			r.value.expireWall = v.ExpireTimestamp
		}
		return r, nil, nil
	case schema.KindGroupMetadata:
		var k kmsg.GroupMetadataKey
		if err := k.ReadFrom(key); err != nil {
			return nil, nil, fmt.Errorf("%w: group metadata key: %w", schema.ErrMalformed, err)
		}
		r := &replayedGroup{group: k.Group}
		if value == nil {
			return nil, r, nil
		}
		v, err := schema.ReadGroupMetadata(value)
		if err != nil {
			return nil, nil, fmt.Errorf("decoding a group metadata record: %w", err)
		}
		// The members must not retain the record's buffer.
		for i := range v.Members {
			v.Members[i].Subscription = bytes.Clone(v.Members[i].Subscription)
			v.Members[i].Assignment = bytes.Clone(v.Members[i].Assignment)
		}
		r.value = &v
		return nil, r, nil
	default:
		return nil, nil, nil
	}
}
