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
	stored := schema.ShareInitialized{Initializing: v.initializing.stored(), Initialized: v.ready.stored()}
	for _, id := range assign.SortedIDs(v.deleting) {
		stored.Deleting = append(stored.Deleting, schema.SharedTopic{ID: id, Name: v.deleting[id]})
	}
	stored.Fields(c)
	v.initializing, v.ready = readTopics(stored.Initializing), readTopics(stored.Initialized)
	v.deleting = map[[16]byte]string{}
	for _, t := range stored.Deleting {
		v.deleting[t.ID] = t.Name
	}
}

// partitionsFields reads or writes partitions by topic ID.
func partitionsFields(c *schema.Codec, p *assign.Partitions) {
	var list []schema.AssignedTopic
	for _, id := range assign.SortedIDs(*p) {
		list = append(list, schema.AssignedTopic{ID: id, Partitions: (*p)[id]})
	}
	schema.AssignedTopics(c, &list)
	*p = make(assign.Partitions, len(list))
	for _, t := range list {
		(*p)[t.ID] = sortedPartitions(t.Partitions)
	}
}

// stored returns the topics as a record holds them.
func (t topics) stored() (list []schema.SharedTopic) {
	for id, topic := range t.sorted() {
		list = append(list, schema.SharedTopic{ID: id, Name: topic.name, Partitions: topic.partitions,
			OriginalCount: topic.originalCount})
	}
	return list
}

// readTopics returns the topics of a record.
func readTopics(list []schema.SharedTopic) topics {
	all := make(topics, len(list))
	for _, t := range list {
		all[t.ID] = topicPartitions{t.Name, sortedPartitions(t.Partitions), t.OriginalCount}
	}
	return all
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
