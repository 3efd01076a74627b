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

// ClassicMember is the additional metadata of a member that uses the classic protocol.
type ClassicMember schema.ClassicMember

// ClassicProtocol is a protocol that a classic member supports.
type ClassicProtocol = schema.ClassicProtocol

// matchesValue is Kafka's ConsumerGroupRegularExpressionValue. Package schema has the values of the other records.
type matchesValue struct{ Matches }

func (v *matchesValue) Fields(c *schema.Codec) {
	schema.Array(c, &v.Topics, (*schema.Codec).String)
	c.Int64(&v.Version)
	c.Int64(&v.Wall)
	c.Tags()
}

func (g *Group) metadataRecord(epoch int32, topicsHash int64) coord.Record {
	return g.Record(modern.ConsumerMetadata, "", &schema.ConsumerMetadata{Epoch: epoch, TopicsHash: topicsHash})
}

func (g *Group) memberRecord(m *member) coord.Record {
	return g.Record(modern.ConsumerMember, m.ID, &schema.ConsumerMember{
		InstanceID: m.instanceID, RackID: m.rackID, ClientID: m.clientID, ClientHost: m.clientHost,
		Topics: m.subscription.topics, Pattern: &m.subscription.pattern, RebalanceTimeoutMillis: m.rebalanceTimeoutMillis,
		Assignor: m.assignor, Classic: (*schema.ClassicMember)(m.classic),
	})
}

func (g *Group) assignmentRecord(m *member) coord.Record {
	return g.Record(modern.ConsumerAssignment, m.ID, &schema.ConsumerAssignment{
		Epoch: m.Epoch, PreviousEpoch: m.PreviousEpoch, State: int8(m.state),
		Assigned: m.assigned.stored(), Revoking: m.revoking.stored(),
	})
}

func (g *Group) targetRecord(memberID string, target assign.Partitions) coord.Record {
	v := &schema.ConsumerMemberTarget{Topics: make([]schema.AssignedTopic, 0, len(target))}
	for _, id := range assign.SortedIDs(target) {
		v.Topics = append(v.Topics, schema.AssignedTopic{ID: id, Partitions: target[id]})
	}
	return g.Record(modern.ConsumerMemberTarget, memberID, v)
}

// stored returns the partitions as a record holds them.
func (o owned) stored() []schema.AssignedTopic {
	topics := make([]schema.AssignedTopic, len(o))
	for i, t := range o {
		topics[i] = schema.AssignedTopic{ID: t.id, Partitions: t.partitions, Epochs: t.epochs}
	}
	return topics
}

// readOwned returns the partitions of a record, sorted and completed by sortOwned.
func readOwned(stored []schema.AssignedTopic, memberEpoch int32) owned {
	topics := make([]ownedTopic, len(stored))
	for i, t := range stored {
		topics[i] = ownedTopic{id: t.ID, partitions: t.Partitions, epochs: t.Epochs}
	}
	return sortOwned(topics, memberEpoch)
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
