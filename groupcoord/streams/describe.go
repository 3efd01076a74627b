package streams

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// stickyAssignor is Kafka's name for the only assignor.
const stickyAssignor = "sticky"

// Describe describes the group as StreamsGroupDescribe does.
func (g *Group) Describe() kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group, d.State, d.Epoch, d.AssignmentEpoch = g.ID, g.State(), g.epoch, g.Target.Epoch
	d.AssignorName = new(stickyAssignor)
	if g.topology != nil {
		d.Topology = g.describeTopology()
	}
	d.Members = make([]kmsg.StreamsGroupDescribeResponseGroupMember, 0, len(g.Members))
	for _, id := range g.MemberIDs() {
		d.Members = append(d.Members, g.Members[id].describe(g.targets[id]))
	}
	return d
}

func (g *Group) describeTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	t := kmsg.NewStreamsGroupDescribeResponseGroupTopology()
	t.Epoch = g.topology.epoch
	t.Subtopologies = make([]kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology, 0, len(g.topology.subtopologies))
	topics := func(list []kmsg.TopicInfo) []kmsg.TopicInfo {
		list = slices.SortedFunc(slices.Values(list), func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
		for i := range list {
			if g.plan != nil && g.plan.ready() && list[i].NumPartitions == 0 {
				list[i].NumPartitions = g.plan.partitions[list[i].Topic]
			}
		}
		return list
	}
	for _, s := range g.topology.subtopologies {
		w := kmsg.NewStreamsGroupDescribeResponseGroupTopologySubtopology()
		w.SubtopologyID = s.SubtopologyID
		w.SourceTopics = slices.Sorted(slices.Values(s.SourceTopics))
		w.RepartitionSinkTopics = slices.Sorted(slices.Values(s.RepartitionSinkTopics))
		w.StateChangelogTopics, w.RepartitionSourceTopics = topics(s.StateChangelogTopics), topics(s.RepartitionSourceTopics)
		t.Subtopologies = append(t.Subtopologies, w)
	}
	slices.SortFunc(t.Subtopologies, func(a, b kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) int {
		return cmp.Compare(a.SubtopologyID, b.SubtopologyID)
	})
	return &t
}

func (m *member) describe(target tasksByRole) kmsg.StreamsGroupDescribeResponseGroupMember {
	w := kmsg.NewStreamsGroupDescribeResponseGroupMember()
	w.MemberID, w.MemberEpoch, w.InstanceID, w.RackID = m.ID, m.Epoch, m.instanceID, m.rackID
	w.ClientID, w.ClientHost, w.TopologyEpoch, w.ProcessID = m.clientID, m.clientHost, m.topologyEpoch, m.processID
	if m.endpoint != nil {
		e := kmsg.NewStreamsGroupDescribeResponseGroupMemberUserEndpoint()
		e.Host, e.Port = m.endpoint.host, m.endpoint.port
		w.UserEndpoint = &e
	}
	for _, t := range m.tags {
		w.ClientTags = append(w.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.key, Value: t.value})
	}
	w.TaskOffsets, w.TaskEndOffsets = describeOffsets(m.offsets.current), describeOffsets(m.offsets.end)
	w.Assignment, w.TargetAssignment = m.assigned.describe(), target.describe()
	return w
}

func (d tasksByRole) describe() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{
		ActiveTasks: d[active].toResponse(), StandbyTasks: d[standby].toResponse(), WarmupTasks: d[warmup].toResponse(),
	}
}

func describeOffsets(offsets map[task]int64) []kmsg.TaskOffset {
	list := make([]kmsg.TaskOffset, 0, len(offsets))
	for _, t := range slices.SortedFunc(maps.Keys(offsets), compareTasks) {
		list = append(list, kmsg.TaskOffset{SubtopologyID: t.subtopology, Partition: t.partition, Offset: offsets[t]})
	}
	return list
}
