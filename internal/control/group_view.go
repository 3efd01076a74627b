package control

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// Group is a group as its coordinator sees it.
type Group struct {
	ID       string `json:"id"`
	Type     string `json:"type,omitempty" jsonschema:"classic, consumer, share or streams"`
	State    string `json:"state" jsonschema:"Kafka's group state, such as Stable, Empty or PreparingRebalance; Dead if the group doesn't exist"`
	Protocol string `json:"protocol,omitempty" jsonschema:"the assignment protocol"`
	// Members and Partitions are never nil.
	Members    []Member         `json:"members"`
	Partitions []GroupPartition `json:"partitions" jsonschema:"all partitions of the topics in which the group has a committed offset or an assignment"`
	Lag        int64            `json:"lag" jsonschema:"records that the group has yet to consume; -1 if unknown"`
}

// Member is a member of a group.
type Member struct {
	ID         string `json:"id"`
	InstanceID string `json:"instanceId,omitempty"`
	ClientID   string `json:"clientId"`
	Host       string `json:"host"`
	// Partitions is the member's assignment, by topic.
	Partitions map[string][]int32 `json:"partitions"`
}

// GroupPartition is a partition that a group reads.
type GroupPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed" jsonschema:"the committed offset; -1 if there is none"`
	EndOffset int64  `json:"endOffset" jsonschema:"the partition's end offset; -1 if unknown"`
	Lag       int64  `json:"lag" jsonschema:"records left to consume; -1 if unknown"`
}

const (
	dead, stable = "Dead", "Stable"
	// unknown is the state of a group whose coordinator is unavailable, because it is moving or runs in another process.
	unknown = "Unknown"
)

// describeGroup describes a group of any type, without its partitions. A group that doesn't exist has the state Dead. b
// is the group's coordinator, or nil if the coordinator isn't in this process.
func describeGroup(brokers []Broker, id string) (g Group, offsets []groupcoord.CommittedOffset, b Broker) {
	for _, b := range brokers {
		err := b.Groups().Runtime().Inspect(b.Groups().PartitionFor(id), func(s *groupcoord.Shard) {
			g, offsets = groupIn(s, b.Node().Image(), id)
		})
		if err == nil {
			return g, offsets, b
		}
		if errors.Is(err, coord.ErrLoading) {
			break
		}
	}
	g = Group{ID: id, State: unknown, Members: []Member{}, Partitions: []GroupPartition{}}
	if len(brokers) > 0 && withLatestMetadata(brokers).Node().Image().Topic(groupcoord.OffsetsTopic) == nil {
		g.State = dead
	}
	return g, nil, nil
}

// awaitGroupDescription is like describeGroup, but waits while the coordinator is changing.
func (c *Control) awaitGroupDescription(ctx context.Context, id string) (g Group, b Broker, err error) {
	if _, err := c.latestBroker(); err != nil {
		return g, nil, err
	}
	if g, _, b = describeGroup(c.cfg.Brokers(), id); g.State != unknown {
		return g, b, nil
	}
	if err := c.ensureCoordinator(ctx, id); err != nil {
		return g, nil, err
	}
	brokers, _, err := c.view()
	if err == nil {
		g, _, b = describeGroup(brokers, id)
	}
	return g, b, err
}

// GroupsWithMembers describes the groups of a shard that have members, without their partitions.
func GroupsWithMembers(s *groupcoord.Shard, img *metadata.Image) (all []Group) {
	for _, listed := range s.List(nil, nil) {
		if listed.GroupState == "Empty" {
			continue
		}
		if g, _ := groupIn(s, img, listed.Group); len(g.Members) > 0 {
			all = append(all, g)
		}
	}
	return all
}

func groupIn(s *groupcoord.Shard, img *metadata.Image, id string) (g Group, offsets []groupcoord.CommittedOffset) {
	g = Group{ID: id, State: dead, Members: []Member{}, Partitions: []GroupPartition{}}
	offsets = s.Offsets(id)
	if d := s.Describe(id, 0); d.State != dead {
		g.Type, g.State, g.Protocol = "classic", d.State, d.Protocol
		for _, m := range d.Members {
			g.Members = append(g.Members, newMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost,
				classicPartitions(d.ProtocolType, m.MemberAssignment)))
		}
		return g, offsets
	}
	if d := s.DescribeConsumerGroup(id); d.ErrorCode == 0 {
		g.Type, g.State, g.Protocol = modern.Consumer, d.State, d.AssignorName
		for _, m := range d.Members {
			has := map[string][]int32{}
			for _, t := range m.Assignment.TopicPartitions {
				has[t.Topic] = t.Partitions
			}
			g.Members = append(g.Members, newMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, has))
		}
		return g, offsets
	}
	if d := s.DescribeShareGroup(id); d.ErrorCode == 0 {
		g.Type, g.State, g.Protocol = modern.Share, d.GroupState, d.Assignor
		for _, m := range d.Members {
			has := map[string][]int32{}
			for _, t := range m.Assignment.TopicPartitions {
				has[t.Topic] = t.Partitions
			}
			g.Members = append(g.Members, newMember(m.MemberID, nil, m.ClientID, m.ClientHost, has))
		}
		s.SharePartitions(id, func(topic [16]byte, partitions []int32) {
			if t := img.TopicByID(topic); t != nil {
				// The offsets are unknown (-1) here, because the share coordinator stores them. addShareOffsets fills them in.
				for _, p := range partitions {
					offsets = append(offsets, groupcoord.CommittedOffset{Topic: t.Name, Partition: p, Offset: -1})
				}
			}
		})
		return g, offsets
	}
	if d := s.DescribeStreamsGroup(id); d.ErrorCode == 0 {
		g.Type, g.State = modern.Streams, d.State
		for _, m := range d.Members {
			g.Members = append(g.Members, newMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost,
				taskPartitions(img, d.Topology, m.Assignment.ActiveTasks)))
		}
	}
	return g, offsets
}

func newMember(id string, instance *string, client, host string, partitions map[string][]int32) Member {
	m := Member{ID: id, ClientID: client, Host: strings.TrimPrefix(host, "/"), Partitions: partitions}
	if instance != nil {
		m.InstanceID = *instance
	}
	return m
}

// classicPartitions decodes the assignment of a classic consumer. Other protocol types have their own formats.
func classicPartitions(protocolType string, assignment []byte) map[string][]int32 {
	has := map[string][]int32{}
	a := kmsg.NewConsumerMemberAssignment()
	if protocolType != "consumer" || len(assignment) == 0 || a.ReadFrom(assignment) != nil {
		return has
	}
	for _, t := range a.Topics {
		has[t.Topic] = t.Partitions
	}
	return has
}

// taskPartitions returns the partitions that tasks of Kafka Streams read: task n reads partition n of each topic.
func taskPartitions(img *metadata.Image, topology *kmsg.StreamsGroupDescribeResponseGroupTopology,
	tasks []kmsg.TaskIDs) map[string][]int32 {
	has := map[string][]int32{}
	if topology == nil {
		return has
	}
	for _, task := range tasks {
		for _, sub := range topology.Subtopologies {
			if sub.SubtopologyID != task.SubtopologyID {
				continue
			}
			topics := slices.Clone(sub.SourceTopics)
			for _, t := range sub.RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			for _, name := range topics {
				for _, p := range task.Partitions {
					if img.Partition(name, p) != nil {
						has[name] = append(has[name], p)
					}
				}
			}
		}
	}
	return has
}

// countedLag is the largest lag for which a group's unread records are counted exactly, by reading the log.
const countedLag = 1000

// addPartitions fills in g.Partitions and the lag, for all partitions of the topics that the group consumes. A lag up
// to the value of enough is exact. A larger lag may be overestimated. If w is not nil, it is woken when a partition
// gets new records. If topic is not empty, that topic is included even if the group hasn't consumed it yet.
func (g *Group) addPartitions(ctx context.Context, brokers []Broker, b Broker, offsets []groupcoord.CommittedOffset,
	topic string, enough int64, w *waiter) {
	if len(brokers) == 0 {
		g.Lag = -1
		return
	}
	committed := map[string]map[int32]int64{}
	note := func(topic string, partition int32, offset int64) {
		if committed[topic] == nil {
			committed[topic] = map[int32]int64{}
		}
		if known, ok := committed[topic][partition]; !ok || known < 0 {
			committed[topic][partition] = offset
		}
	}
	img := withLatestMetadata(brokers).Node().Image()
	for _, o := range offsets {
		note(o.Topic, o.Partition, o.Offset)
	}
	for _, m := range g.Members {
		for topic, partitions := range m.Partitions {
			for _, p := range partitions {
				note(topic, p, -1)
			}
		}
	}
	whole := []string{topic}
	// Include all partitions of the topics that the group consumes, so that unread partitions count towards the lag. That
	// doesn't apply to share groups, because they start reading a new partition at its end.
	if g.Type != modern.Share {
		whole = slices.AppendSeq(whole, maps.Keys(committed))
	}
	for _, name := range whole {
		if t := img.Topic(name); t != nil {
			for p := range t.Partitions {
				note(name, int32(p), -1)
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(committed)) {
		for _, p := range slices.Sorted(maps.Keys(committed[topic])) {
			if img.Partition(topic, p) == nil {
				continue // the topic was deleted
			}
			row := GroupPartition{Topic: topic, Partition: p, Committed: committed[topic][p], EndOffset: -1, Lag: -1}
			led, err := leaderOf(brokers, topic, p)
			if err == nil {
				if w != nil {
					w.watch(led)
				}
				_, row.EndOffset, _ = led.Offsets()
				if g.Type != modern.Share {
					if n, err := unread(ctx, led, row.Committed, enough); err == nil {
						row.Lag = n
					}
				}
			}
			g.Partitions = append(g.Partitions, row)
		}
	}
	if g.Type == modern.Share && b != nil {
		g.addShareOffsets(b)
	}
	if len(g.Partitions) == 0 {
		g.Lag = -1
	}
	for _, p := range g.Partitions {
		if p.Lag < 0 {
			g.Lag = -1
			break
		}
		g.Lag += p.Lag
	}
}

// addShareOffsets gets a share group's offsets and lag from the share coordinator.
func (g *Group) addShareOffsets(b Broker) {
	query := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	query.GroupID, query.Topics = g.ID, []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}
	for _, p := range g.Partitions {
		if last := len(query.Topics) - 1; last >= 0 && query.Topics[last].Topic == p.Topic {
			query.Topics[last].Partitions = append(query.Topics[last].Partitions, p.Partition)
			continue
		}
		t := kmsg.NewDescribeShareGroupOffsetsRequestGroupTopic()
		t.Topic, t.Partitions = p.Topic, []int32{p.Partition}
		query.Topics = append(query.Topics, t)
	}
	if len(query.Topics) == 0 {
		return
	}
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Version, req.Groups = req.MaxVersion(), append(req.Groups, query)
	respCh := make(chan *kmsg.DescribeShareGroupOffsetsResponse, 1)
	b.Groups().DescribeShareGroupOffsets(req, func(r *kmsg.DescribeShareGroupOffsetsResponse) { respCh <- r })
	for _, group := range (<-respCh).Groups {
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				i := slices.IndexFunc(g.Partitions, func(x GroupPartition) bool {
					return x.Topic == t.Topic && x.Partition == p.Partition
				})
				if i >= 0 && p.ErrorCode == 0 {
					g.Partitions[i].Committed, g.Partitions[i].Lag = p.StartOffset, p.Lag
				}
			}
		}
	}
}

// assignedOf counts the assigned partitions. If topic or partition is set, only the matching partitions are counted.
func (g *Group) assignedOf(topic string, partition *int32) (n int) {
	for _, m := range g.Members {
		for name, partitions := range m.Partitions {
			for _, p := range partitions {
				if (topic == "" || topic == name) && (partition == nil || *partition == p) {
					n++
				}
			}
		}
	}
	return n
}

func byID(a, b Group) int { return cmp.Compare(a.ID, b.ID) }
