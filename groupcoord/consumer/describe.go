package consumer

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe describes the group as ConsumerGroupDescribe does (rule NGRP-26 in kafka-rules.md).
func (g *Group) Describe() kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group, d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.ID, g.State(), g.epoch, g.Target.Epoch,
		g.assignor(nil, nil)
	d.Members = make([]kmsg.ConsumerGroupDescribeResponseGroupMember, 0, len(g.Members))
	for _, id := range g.MemberIDs() {
		m := g.Members[id]
		w := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		w.MemberID, w.InstanceID, w.RackID, w.MemberEpoch = m.ID, m.instanceID, m.rackID, m.Epoch
		w.ClientID, w.ClientHost = m.clientID, m.clientHost
		w.SubscribedTopics, w.SubscribedTopicRegex = m.subscription.topics, &m.subscription.pattern
		w.MemberType = 1
		if m.classic != nil {
			w.MemberType = 0
		}
		has := assign.Partitions{}
		for _, t := range m.assigned.with(m.revoking) {
			has[t.id] = t.partitions
		}
		w.Assignment, w.TargetAssignment = g.describeAssignment(has), g.describeAssignment(g.targets[id])
		d.Members = append(d.Members, w)
	}
	return d
}

// describeAssignment converts partitions for a response. It omits deleted topics.
func (g *Group) describeAssignment(p assign.Partitions) kmsg.Assignment {
	a := kmsg.NewAssignment()
	a.TopicPartitions = make([]kmsg.AssignmentTopicPartition, 0, len(p))
	for _, id := range assign.SortedIDs(p) {
		name, ok := g.Host.Topics.TopicByID(id)
		if !ok {
			continue
		}
		t := kmsg.NewAssignmentTopicPartition()
		t.TopicID, t.Topic, t.Partitions = id, name, slices.Clone(p[id])
		a.TopicPartitions = append(a.TopicPartitions, t)
	}
	return a
}
