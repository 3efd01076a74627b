package groups

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FromClassic returns the group of a DescribeGroups response, without offsets.
func FromClassic(d *kmsg.DescribeGroupsResponseGroup) Group {
	g := Group{ID: d.Group, Type: Classic, State: d.State, Assignor: d.Protocol}
	for _, m := range d.Members {
		g.addMember(m.InstanceID, Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost,
			Partitions: ClassicAssignment(d.ProtocolType, m.MemberAssignment)})
	}
	return g
}

// ClassicAssignment decodes the assignment of a classic consumer. Other protocol types, such as Kafka Connect's, have
// their own formats and no partitions.
func ClassicAssignment(protocolType string, assignment []byte) map[string][]int32 {
	has := map[string][]int32{}
	a := kmsg.NewConsumerMemberAssignment()
	if protocolType != "consumer" || a.ReadFrom(assignment) != nil {
		return has
	}
	for _, t := range a.Topics {
		has[t.Topic] = t.Partitions
	}
	return has
}

// FromConsumer returns the group of a ConsumerGroupDescribe response, without offsets.
func FromConsumer(d *kmsg.ConsumerGroupDescribeResponseGroup) Group {
	g := Group{ID: d.Group, Type: Consumer, State: d.State, Assignor: d.AssignorName}
	for _, m := range d.Members {
		has := map[string][]int32{}
		for _, t := range m.Assignment.TopicPartitions {
			has[t.Topic] = t.Partitions
		}
		g.addMember(m.InstanceID, Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Partitions: has})
	}
	return g
}

// FromShare returns the group of a ShareGroupDescribe response, without offsets.
func FromShare(d *kmsg.ShareGroupDescribeResponseGroup) Group {
	g := Group{ID: d.GroupID, Type: Share, State: d.GroupState, Assignor: d.Assignor}
	for _, m := range d.Members {
		has := map[string][]int32{}
		for _, t := range m.Assignment.TopicPartitions {
			has[t.Topic] = t.Partitions
		}
		g.addMember(nil, Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Partitions: has})
	}
	return g
}

// FromStreams returns the group of a StreamsGroupDescribe response, without offsets. Task n reads partition n of each
// source topic of its subtopology, if the topic has that many. With a nil count, every topic is taken to have them.
func FromStreams(d *kmsg.StreamsGroupDescribeResponseGroup, count PartitionCounts) Group {
	g := Group{ID: d.Group, Type: Streams, State: d.State}
	sources := map[string][]string{} // by subtopology
	if d.Topology != nil {
		for _, sub := range d.Topology.Subtopologies {
			topics := slices.Clone(sub.SourceTopics)
			for _, t := range sub.RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			sources[sub.SubtopologyID] = topics
		}
	}
	for _, m := range d.Members {
		has := map[string][]int32{}
		for _, task := range m.Assignment.ActiveTasks {
			for _, topic := range sources[task.SubtopologyID] {
				for _, p := range task.Partitions {
					if count == nil || p < count(topic) {
						has[topic] = append(has[topic], p)
					}
				}
			}
		}
		g.addMember(m.InstanceID, Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Partitions: has})
	}
	return g
}

func (g *Group) addMember(instance *string, m Member) {
	m.Host = strings.TrimPrefix(m.Host, "/") // as Java prints an address
	if instance != nil {
		m.InstanceID = *instance
	}
	g.Members = append(g.Members, m)
}

// AddOffset adds a committed offset.
func (g *Group) AddOffset(topic string, partition int32, committed int64) {
	g.Partitions = append(g.Partitions,
		Partition{Topic: topic, Partition: partition, Committed: committed, ShareLag: Unknown})
}

// AddTopic adds those partitions of a topic that g.Partitions doesn't have yet, without an offset.
func (g *Group) AddTopic(topic string, partitions int32) {
	has := map[int32]bool{}
	for _, p := range g.Partitions {
		if p.Topic == topic {
			has[p.Partition] = true
		}
	}
	for n := range partitions {
		if !has[n] {
			g.AddOffset(topic, n, Unknown)
		}
	}
}

// SetShareOffsets sets the offsets and lags of a DescribeShareGroupOffsets response. They stay unknown in a partition
// that has an error.
func (g *Group) SetShareOffsets(d *kmsg.DescribeShareGroupOffsetsResponseGroup) {
	if d.ErrorCode != 0 {
		return
	}
	g.Partitions = nil
	for _, t := range d.Topics {
		for _, p := range t.Partitions {
			row := Partition{Topic: t.Topic, Partition: p.Partition, Committed: Unknown, ShareLag: Unknown}
			if p.ErrorCode == 0 {
				row.Committed = p.StartOffset
				row.ShareLag = p.Lag
			}
			g.Partitions = append(g.Partitions, row)
		}
	}
}

// ShareOffsetsRequest returns the request for all offsets of share groups.
func ShareOffsetsRequest(ids ...string) *kmsg.DescribeShareGroupOffsetsRequest {
	r := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	r.Version = r.MaxVersion()
	for _, id := range ids {
		r.Groups = append(r.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
	}
	return r
}
