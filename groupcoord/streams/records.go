package streams

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The values of a streams group's records, as in Kafka's schemas.
type (
	// groupValue is StreamsGroupMetadataValue.
	groupValue struct {
		epoch int32
		// topicsHash is the metadata hash of the topics that the application requires.
		topicsHash int64
		// readyTopology is the topology epoch for which all required topics were found to exist, or -1.
		readyTopology int32
		// settings are the configs with which the last assignment was computed.
		settings []pair
		// These epochs are used by Kafka's Java topology plug-ins, which kbroker doesn't run. kbroker writes back the values
		// that it has read.
		storedTopologyEpoch, failedTopologyEpoch int32
	}
	// topologyValue is StreamsGroupTopologyValue.
	topologyValue struct {
		epoch         int32
		subtopologies []subtopology
	}
	// memberValue is StreamsGroupMemberMetadataValue.
	memberValue struct {
		instanceID, rackID     *string // nil for none
		clientID, clientHost   string
		rebalanceTimeoutMillis int32
		topologyEpoch          int32
		// processID is the same for all members in one process.
		processID string
		endpoint  *endpoint
		tags      []pair // sorted by key
	}
	// endpoint is the address (application.server) at which other instances can query the member's state.
	endpoint struct {
		host string
		port uint16
	}
	pair struct{ key, value string }
	// targetValue is StreamsGroupTargetAssignmentMemberValue.
	targetValue struct{ tasks [numRoles][]taskIDs }
	// assignmentValue is StreamsGroupCurrentMemberAssignmentValue.
	assignmentValue struct {
		epoch, previousEpoch int32
		state                memberState
		assigned, revoking   [numRoles][]taskIDs
	}
)

func (v *groupValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	c.Int64(&v.topicsHash)
	int32Tag := func(number uint32, f *int32) schema.Tag {
		return schema.Tag{Number: number, Present: *f != -1, Field: func(c *schema.Codec) { c.Int32(f) }}
	}
	c.Tags(int32Tag(0, &v.readyTopology), schema.Tag{Number: 1, Present: v.settings != nil, Field: func(c *schema.Codec) {
		schema.NullableArray(c, &v.settings, pairFields)
	}}, int32Tag(2, &v.storedTopologyEpoch), int32Tag(3, &v.failedTopologyEpoch))
}

func pairFields(c *schema.Codec, p *pair) {
	c.String(&p.key)
	c.String(&p.value)
	c.Tags()
}

func (v *topologyValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	schema.Array(c, &v.subtopologies, func(c *schema.Codec, s *subtopology) {
		c.String(&s.SubtopologyID)
		schema.Array(c, &s.SourceTopics, (*schema.Codec).String)
		schema.Array(c, &s.SourceTopicRegex, (*schema.Codec).String)
		schema.Array(c, &s.StateChangelogTopics, topicFields)
		schema.Array(c, &s.RepartitionSinkTopics, (*schema.Codec).String)
		schema.Array(c, &s.RepartitionSourceTopics, topicFields)
		schema.Array(c, &s.CopartitionGroups, func(c *schema.Codec, g *copartition) {
			schema.Array(c, &g.SourceTopics, (*schema.Codec).Int16)
			schema.Array(c, &g.SourceTopicRegex, (*schema.Codec).Int16)
			schema.Array(c, &g.RepartitionSourceTopics, (*schema.Codec).Int16)
			c.Tags()
		})
		c.Tags()
	})
	c.Tags()
}

func topicFields(c *schema.Codec, t *kmsg.TopicInfo) {
	c.String(&t.Topic)
	c.Int32(&t.NumPartitions)
	c.Int16(&t.ReplicationFactor)
	schema.Array(c, &t.Configs, func(c *schema.Codec, x *kmsg.TopicInfoConfig) {
		c.String(&x.Key)
		c.String(&x.Value)
		c.Tags()
	})
	c.Tags()
}

func (v *memberValue) Fields(c *schema.Codec) {
	c.NullableString(&v.instanceID)
	c.NullableString(&v.rackID)
	c.String(&v.clientID)
	c.String(&v.clientHost)
	c.Int32(&v.rebalanceTimeoutMillis)
	c.Int32(&v.topologyEpoch)
	c.String(&v.processID)
	schema.Nullable(c, &v.endpoint, func(c *schema.Codec, e *endpoint) {
		c.String(&e.host)
		c.Uint16(&e.port)
		c.Tags()
	})
	schema.Array(c, &v.tags, pairFields)
	c.Tags()
}

func (v *targetValue) Fields(c *schema.Codec) {
	for role := range v.tasks {
		schema.Array(c, &v.tasks[role], func(c *schema.Codec, t *taskIDs) {
			c.String(&t.subtopology)
			schema.Array(c, &t.partitions, (*schema.Codec).Int32)
			c.Tags()
		})
	}
	c.Tags()
}

func (v *assignmentValue) Fields(c *schema.Codec) {
	c.Int32(&v.epoch)
	c.Int32(&v.previousEpoch)
	c.Int8((*int8)(&v.state))
	for _, d := range []*[numRoles][]taskIDs{&v.assigned, &v.revoking} {
		for role := range d {
			schema.Array(c, &d[role], func(c *schema.Codec, t *taskIDs) {
				c.String(&t.subtopology)
				schema.Array(c, &t.partitions, (*schema.Codec).Int32)
				c.Tags(schema.Tag{Number: 0, Present: role == int(active), Field: func(c *schema.Codec) {
					schema.NullableArray(c, &t.epochs, (*schema.Codec).Int32)
				}})
			})
		}
	}
	c.Tags()
}

func (d tasksByRole) lists() (lists [numRoles][]taskIDs) {
	for role, t := range d {
		lists[role] = t.bySubtopology()
	}
	return lists
}

func tasksByRoleOf(lists [numRoles][]taskIDs, epoch int32) (d tasksByRole) {
	d[active], d[standby], d[warmup] = tasksOf(lists[active], epoch), tasksOf(lists[standby], 0), tasksOf(lists[warmup], 0)
	return d
}

func (g *Group) memberRecord(m *member) coord.Record {
	return g.Record(modern.StreamsMember, m.ID, &m.memberValue)
}

func (g *Group) assignmentRecord(m *member) coord.Record {
	return g.Record(modern.StreamsAssignment, m.ID, &assignmentValue{
		epoch: m.Epoch, previousEpoch: m.PreviousEpoch, state: m.state,
		assigned: m.assigned.lists(), revoking: m.revoking.lists(),
	})
}

func (g *Group) targetRecord(memberID string, target tasksByRole) coord.Record {
	return g.Record(modern.StreamsMemberTarget, memberID, &targetValue{target.lists()})
}
