package consumer

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// The values of a consumer group's records, as in Kafka's schemas.
type (
	// memberValue is ConsumerGroupMemberMetadataValue.
	memberValue struct {
		instanceID, rackID     *string
		clientID, clientHost   string
		topics                 []string
		pattern                *string
		rebalanceTimeoutMillis int32
		assignor               *string
		classic                *ClassicMember
	}
	// ClassicMember is the additional metadata of a member that uses the classic protocol.
	ClassicMember struct {
		SessionTimeoutMillis int32
		Protocols            []ClassicProtocol
	}
	// ClassicProtocol is a protocol that a classic member supports.
	ClassicProtocol struct {
		Name     string
		Metadata []byte
	}
	// groupValue is ConsumerGroupMetadataValue.
	groupValue struct {
		epoch int32
		// topicsHash is the metadata hash of the subscribed topics.
		topicsHash int64
	}
	// matchesValue is ConsumerGroupRegularExpressionValue.
	matchesValue struct{ Matches }
	// targetValue is ConsumerGroupTargetAssignmentMemberValue.
	targetValue struct{ topics []ownedTopic }
	// assignmentValue is ConsumerGroupCurrentMemberAssignmentValue.
	assignmentValue struct {
		epoch, previousEpoch int32
		state                memberState
		assigned, revoking   []ownedTopic
	}
)

func (v *memberValue) Fields(c *schema.Codec) {
	c.NullableString(&v.instanceID)
	c.NullableString(&v.rackID)
	c.String(&v.clientID)
	c.String(&v.clientHost)
	schema.Array(c, &v.topics, (*schema.Codec).String)
	c.NullableString(&v.pattern)
	c.Int32(&v.rebalanceTimeoutMillis)
	c.NullableString(&v.assignor)
	// Kafka writes this tagged field even if it is null.
	c.Tags(schema.Tag{Number: 0, Present: true, Field: func(c *schema.Codec) {
		schema.NullableTag(c, &v.classic, func(c *schema.Codec, m *ClassicMember) {
			c.Int32(&m.SessionTimeoutMillis)
			schema.Array(c, &m.Protocols, func(c *schema.Codec, p *ClassicProtocol) {
				c.String(&p.Name)
				c.Bytes(&p.Metadata)
				c.Tags()
			})
			c.Tags()
		})
	}})
}

func (v *groupValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	c.Tags(schema.Tag{Number: 0, Present: v.topicsHash != 0, Field: func(c *schema.Codec) { c.Int64(&v.topicsHash) }})
}

func (v *matchesValue) Fields(c *schema.Codec) {
	schema.Array(c, &v.Topics, (*schema.Codec).String)
	c.Int64(&v.Version)
	c.Int64(&v.Wall)
	c.Tags()
}

func (v *targetValue) Fields(c *schema.Codec) {
	schema.Array(c, &v.topics, func(c *schema.Codec, t *ownedTopic) {
		c.UUID(&t.id)
		schema.Array(c, &t.partitions, (*schema.Codec).Int32)
		c.Tags()
	})
	c.Tags()
}

func (v *assignmentValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	c.Int32(&v.previousEpoch)
	c.Int8((*int8)(&v.state))
	schema.Array(c, &v.assigned, ownedTopicFields)
	schema.Array(c, &v.revoking, ownedTopicFields)
	c.Tags()
}

func ownedTopicFields(c *schema.Codec, t *ownedTopic) {
	c.UUID(&t.id)
	schema.Array(c, &t.partitions, (*schema.Codec).Int32)
	c.Tags(schema.Tag{Number: 0, Present: t.epochs != nil, Field: func(c *schema.Codec) {
		schema.NullableArray(c, &t.epochs, (*schema.Codec).Int32)
	}})
}

func (g *Group) memberRecord(m *member) coord.Record {
	return g.Record(modern.ConsumerMember, m.ID, &memberValue{
		instanceID: m.instanceID, rackID: m.rackID, clientID: m.clientID, clientHost: m.clientHost,
		topics: m.subscription.topics, pattern: &m.subscription.pattern, rebalanceTimeoutMillis: m.rebalanceTimeoutMillis,
		assignor: m.assignor, classic: m.classic,
	})
}

func (g *Group) assignmentRecord(m *member) coord.Record {
	return g.Record(modern.ConsumerAssignment, m.ID, &assignmentValue{
		epoch: m.Epoch, previousEpoch: m.PreviousEpoch, state: m.state, assigned: m.assigned, revoking: m.revoking,
	})
}

func (g *Group) targetRecord(memberID string, target assign.Partitions) coord.Record {
	v := &targetValue{topics: make([]ownedTopic, 0, len(target))}
	for _, id := range assign.SortedIDs(target) {
		v.topics = append(v.topics, ownedTopic{id: id, partitions: target[id]})
	}
	return g.Record(modern.ConsumerMemberTarget, memberID, v)
}

// sortOwned sorts partitions that were read from a record, because Kafka writes them in any order. It also fills in
// missing assignment epochs with the member epoch: Kafka omits them if they all equal the member epoch, and older Kafka
// versions never write them.
func sortOwned(topics []ownedTopic, memberEpoch int32) owned {
	for i := range topics {
		t := &topics[i]
		if len(t.epochs) != len(t.partitions) {
			t.epochs = slices.Repeat([]int32{max(memberEpoch, 0)}, len(t.partitions))
		}
		if !slices.IsSorted(t.partitions) {
			order := make([]int, len(t.partitions))
			for i := range order {
				order[i] = i
			}
			slices.SortFunc(order, func(a, b int) int { return cmp.Compare(t.partitions[a], t.partitions[b]) })
			sorted := ownedTopic{id: t.id}
			for _, i := range order {
				sorted.add(t.partitions[i], t.epochs[i])
			}
			*t = sorted
		}
	}
	slices.SortFunc(topics, func(a, b ownedTopic) int { return bytes.Compare(a.id[:], b.id[:]) })
	return topics
}
