package share

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// The values of a share group's records, as in Kafka's schemas.
type (
	// memberValue is ShareGroupMemberMetadataValue.
	memberValue struct {
		rackID               *string
		clientID, clientHost string
		topics               []string
	}
	// groupValue is ShareGroupMetadataValue.
	groupValue struct {
		epoch int32
		// topicsHash is the metadata hash of the subscribed topics.
		topicsHash int64
	}
	// targetValue is ShareGroupTargetAssignmentMemberValue.
	targetValue struct{ partitions assign.Partitions }
	// assignmentValue is ShareGroupCurrentMemberAssignmentValue.
	assignmentValue struct {
		epoch, previousEpoch int32
		state                int8 // always 0 (stable)
		assigned             assign.Partitions
	}
	// statesValue is ShareGroupStatePartitionMetadataValue.
	statesValue struct{ states }
)

func (v *memberValue) Fields(c *schema.Codec) {
	c.NullableString(&v.rackID)
	c.String(&v.clientID)
	c.String(&v.clientHost)
	schema.Array(c, &v.topics, (*schema.Codec).String)
	c.Tags()
}

func (v *groupValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	c.Int64(&v.topicsHash)
	c.Tags()
}

func (v *targetValue) Fields(c *schema.Codec) {
	partitionsFields(c, &v.partitions)
	c.Tags()
}

func (v *assignmentValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	c.Int32(&v.previousEpoch)
	c.Int8(&v.state)
	partitionsFields(c, &v.assigned)
	c.Tags()
}

func (v *statesValue) Fields(c *schema.Codec) {
	topicsFields(c, &v.initializing)
	topicsFields(c, &v.ready)
	type topic struct {
		id   [16]byte
		name string
	}
	var deleting []topic
	for _, id := range assign.SortedIDs(v.deleting) {
		deleting = append(deleting, topic{id, v.deleting[id]})
	}
	schema.Array(c, &deleting, func(c *schema.Codec, t *topic) {
		c.UUID(&t.id)
		c.String(&t.name)
		c.Tags()
	})
	c.Tags()
	v.deleting = map[[16]byte]string{}
	for _, t := range deleting {
		v.deleting[t.id] = t.name
	}
}

// topicEntry is a topic in a record.
type topicEntry struct {
	id         [16]byte
	name       string
	partitions []int32
}

// partitionsFields reads or writes partitions by topic ID.
func partitionsFields(c *schema.Codec, p *assign.Partitions) {
	var list []topicEntry
	for _, id := range assign.SortedIDs(*p) {
		list = append(list, topicEntry{id: id, partitions: (*p)[id]})
	}
	schema.Array(c, &list, func(c *schema.Codec, t *topicEntry) {
		c.UUID(&t.id)
		schema.Array(c, &t.partitions, (*schema.Codec).Int32)
		c.Tags()
	})
	*p = make(assign.Partitions, len(list))
	for _, t := range list {
		(*p)[t.id] = sortedPartitions(t.partitions)
	}
}

// topicsFields reads or writes partitions by topic ID, with the topics' names.
func topicsFields(c *schema.Codec, topics *topics) {
	var list []topicEntry
	for id, t := range topics.sorted() {
		list = append(list, topicEntry{id, t.name, t.partitions})
	}
	schema.Array(c, &list, func(c *schema.Codec, t *topicEntry) {
		c.UUID(&t.id)
		c.String(&t.name)
		schema.Array(c, &t.partitions, (*schema.Codec).Int32)
		c.Tags()
	})
	*topics = make(map[[16]byte]topicPartitions, len(list))
	for _, t := range list {
		(*topics)[t.id] = topicPartitions{t.name, sortedPartitions(t.partitions)}
	}
}

// sortedPartitions returns partitions in ascending order. Kafka writes them in any order.
func sortedPartitions(partitions []int32) []int32 {
	if !slices.IsSorted(partitions) {
		partitions = slices.Clone(partitions)
		slices.Sort(partitions)
	}
	return partitions
}

func (g *Group) memberRecord(m *member) coord.Record {
	return g.Record(modern.ShareMember, m.ID, &memberValue{m.rackID, m.clientID, m.clientHost, m.topics})
}

func (g *Group) assignmentRecord(m *member) coord.Record {
	return g.Record(modern.ShareAssignment, m.ID,
		&assignmentValue{epoch: m.Epoch, previousEpoch: m.PreviousEpoch, assigned: m.assigned})
}
