package share

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe describes the group as ShareGroupDescribe does.
func (g *Group) Describe() kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.GroupState, d.Assignor = g.ID, g.State(), assignor
	d.GroupEpoch, d.AssignmentEpoch = g.epoch, g.Target.Epoch
	d.Members = make([]kmsg.ShareGroupDescribeResponseGroupMember, 0, len(g.Members))
	for _, id := range g.MemberIDs() {
		m := g.Members[id]
		w := kmsg.NewShareGroupDescribeResponseGroupMember()
		w.MemberID, w.RackID, w.MemberEpoch, w.ClientID, w.ClientHost = m.ID, m.rackID, m.Epoch, m.clientID, m.clientHost
		w.SubscribedTopicNames = m.topics
		w.Assignment.TopicPartitions = []kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{}
		for _, id := range assign.SortedIDs(m.assigned) {
			if name, ok := g.Host.Topics.TopicByID(id); ok { // skip deleted topics
				t := kmsg.NewShareGroupDescribeResponseGroupMemberAssignmentTopicPartition()
				t.TopicID, t.Topic, t.Partitions = id, name, slices.Clone(m.assigned[id])
				w.Assignment.TopicPartitions = append(w.Assignment.TopicPartitions, t)
			}
		}
		d.Members = append(d.Members, w)
	}
	return d
}
