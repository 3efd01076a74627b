package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/coord"
)

// The types of groups.
const (
	classicGroup  = "classic"
	consumerGroup = "consumer"
	shareGroup    = "share"
	streamsGroup  = "streams"
)

// groupsPerRequest is the maximum number of groups per request. Brokers reject a request that takes far more memory
// when decoded than on the wire, which would be the case with many short group names.
const groupsPerRequest = 100

// maxUnreadPartitions limits how many unread partitions are included in one listing of groups. An unread partition
// belongs to a topic that the group consumes, but has neither a committed offset nor an assigned member.
const maxUnreadPartitions = 100_000

// group is a group of any type, as its coordinator describes it.
type group struct {
	Name     string     `json:"name"`
	Type     string     `json:"type"`
	State    string     `json:"state"`
	Assignor string     `json:"assignor,omitempty"`
	Node     int32      `json:"coordinator"`
	Members  []*member  `json:"-"`
	Progress []progress `json:"-"` // sorted
}

type member struct {
	ID         string             `json:"id"`
	InstanceID *string            `json:"instanceId,omitempty"`
	ClientID   string             `json:"clientId"`
	Host       string             `json:"host"`
	Partitions map[string][]int32 `json:"partitions"`
}

// progress is a group's position in a partition.
type progress struct {
	partitionID
	// Committed is the committed offset, or -1 if there is none. Next is the offset at which the group resumes: the
	// committed offset, or the log start offset if there is none.
	Committed int64 `json:"committed"`
	Next      int64 `json:"next"`
	End       int64 `json:"end"`
	Lag       int64 `json:"lag"`
	// Owner is the client ID of a member that is assigned the partition.
	Owner *string `json:"owner,omitempty"`
	// StalledMillis is how long the group has been stalled in this partition: it has members and lag, but makes no
	// progress. It is 0 for stalls shorter than stalledAfter.
	StalledMillis int64 `json:"stillMillis,omitempty"`
}

// groupsOf lists the groups that a broker coordinates, without members and offsets.
func (k *kafka) groupsOf(ctx context.Context, node int32) ([]*group, error) {
	resp, err := sendRequest[*kmsg.ListGroupsResponse](ctx, k, node, 5, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return nil, err
	}
	groups := make([]*group, len(resp.Groups))
	for i, g := range resp.Groups {
		groups[i] = &group{Name: g.Group, Type: strings.ToLower(g.GroupType), State: g.GroupState, Node: node}
	}
	return groups, brokerError(resp.ErrorCode, nil)
}

// allGroups describes the groups of all brokers that respond, sorted by name.
func (k *kafka) allGroups(ctx context.Context) (all []*group, problems []string) {
	statsCtx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	problems = onEach(k.activeBrokers(), func(node int32, _ struct{}) error {
		groups, err := k.groupsOf(statsCtx, node)
		if err == nil {
			err = k.describe(statsCtx, node, groups)
		}
		if err != nil {
			return statusErrorf(http.StatusBadGateway, "The groups of broker %d could not be loaded: %v.", node, err)
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, groups...)
		return nil
	})
	slices.SortFunc(all, func(a, b *group) int { return cmp.Compare(a.Name, b.Name) })
	// A group is listed twice if its coordinator has moved.
	all = slices.CompactFunc(all, func(a, b *group) bool { return a.Name == b.Name })
	k.addLag(ctx, all)
	return all, problems
}

// oneGroup describes a group.
func (k *kafka) oneGroup(ctx context.Context, name string) (*group, error) {
	missing := statusErrorf(http.StatusNotFound, "group %s does not exist", name)
	t := k.Image().Topic(groupcoord.OffsetsTopic)
	if t == nil {
		return nil, missing
	}
	node, err := k.leader(partitionID{t.Name, coord.PartitionFor(name, int32(len(t.Partitions)))})
	if err != nil {
		return nil, statusErrorf(http.StatusBadGateway, "group %s has no coordinator: %v", name, err)
	}
	groups, err := k.groupsOf(ctx, node)
	if err != nil {
		return nil, err
	}
	if groups = slices.DeleteFunc(groups, func(g *group) bool { return g.Name != name }); len(groups) == 0 {
		return nil, missing
	}
	if err := k.describe(ctx, node, groups); err != nil {
		return nil, err
	}
	k.addLag(ctx, groups)
	return groups[0], nil
}

// describe adds members and committed offsets to the groups of one coordinator.
func (k *kafka) describe(ctx context.Context, node int32, groups []*group) error {
	d := groupDescriber{kafka: k, ctx: ctx, node: node, byName: make(map[string]*group, len(groups))}
	occupied := map[string][]string{} // the groups with members, by type
	var sharing, committing []string
	for _, g := range groups {
		d.byName[g.Name] = g
		if g.State != "Empty" {
			occupied[g.Type] = append(occupied[g.Type], g.Name)
		}
		if g.Type == shareGroup {
			sharing = append(sharing, g.Name)
		} else {
			committing = append(committing, g.Name)
		}
	}
	for _, query := range []struct {
		run   func([]string) error
		names []string
	}{
		{d.classicMembers, occupied[classicGroup]}, {d.consumerMembers, occupied[consumerGroup]},
		{d.shareMembers, occupied[shareGroup]}, {d.streamsMembers, occupied[streamsGroup]},
		{d.offsets, committing}, {d.shareOffsets, sharing},
	} {
		for names := range slices.Chunk(query.names, groupsPerRequest) {
			if err := query.run(names); err != nil {
				return err
			}
		}
	}
	return nil
}

// groupDescriber queries one coordinator about its groups.
type groupDescriber struct {
	*kafka
	ctx    context.Context
	node   int32
	byName map[string]*group
}

func (g *group) addMember(id string, instance *string, client, host string) map[string][]int32 {
	m := &member{id, instance, client, strings.TrimPrefix(host, "/"), map[string][]int32{}}
	g.Members = append(g.Members, m)
	return m.Partitions
}

func (d groupDescriber) classicMembers(names []string) error {
	resp, err := sendRequest[*kmsg.DescribeGroupsResponse](d.ctx, d.kafka, d.node, 5,
		&kmsg.DescribeGroupsRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		g := d.byName[is.Group]
		g.Assignor = is.Protocol
		for _, m := range is.Members {
			has := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			// Other protocol types, such as Kafka Connect's, have their own assignment formats.
			if a := kmsg.NewConsumerMemberAssignment(); is.ProtocolType == "consumer" && a.ReadFrom(m.MemberAssignment) == nil {
				for _, t := range a.Topics {
					has[t.Topic] = t.Partitions
				}
			}
		}
	}
	return nil
}

func (d groupDescriber) consumerMembers(names []string) error {
	resp, err := sendRequest[*kmsg.ConsumerGroupDescribeResponse](d.ctx, d.kafka, d.node, 0,
		&kmsg.ConsumerGroupDescribeRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		g := d.byName[is.Group]
		g.Assignor = is.AssignorName
		for _, m := range is.Members {
			has := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			for _, t := range m.Assignment.TopicPartitions {
				has[t.Topic] = t.Partitions
			}
		}
	}
	return nil
}

func (d groupDescriber) shareMembers(names []string) error {
	resp, err := sendRequest[*kmsg.ShareGroupDescribeResponse](d.ctx, d.kafka, d.node, 1,
		&kmsg.ShareGroupDescribeRequest{GroupIDs: names})
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		g := d.byName[is.GroupID]
		g.Assignor = is.Assignor
		for _, m := range is.Members {
			has := g.addMember(m.MemberID, nil, m.ClientID, m.ClientHost)
			for _, t := range m.Assignment.TopicPartitions {
				has[t.Topic] = t.Partitions
			}
		}
	}
	return nil
}

func (d groupDescriber) streamsMembers(names []string) error {
	resp, err := sendRequest[*kmsg.StreamsGroupDescribeResponse](d.ctx, d.kafka, d.node, 0,
		&kmsg.StreamsGroupDescribeRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		sources := map[string][]string{} // source topics, by subtopology
		if is.Topology != nil {
			for _, sub := range is.Topology.Subtopologies {
				topics := sub.SourceTopics
				for _, t := range sub.RepartitionSourceTopics {
					topics = append(topics, t.Topic)
				}
				sources[sub.SubtopologyID] = topics
			}
		}
		for _, m := range is.Members {
			has := d.byName[is.Group].addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			// Task n reads partition n of each source topic of its subtopology.
			for _, task := range m.Assignment.ActiveTasks {
				for _, topic := range sources[task.SubtopologyID] {
					has[topic] = append(has[topic], task.Partitions...)
				}
			}
		}
	}
	return nil
}

func (d groupDescriber) offsets(names []string) error {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, name := range names {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		req.Groups = append(req.Groups, g)
	}
	resp, err := sendRequest[*kmsg.OffsetFetchResponse](d.ctx, d.kafka, d.node, 8, req)
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		if err := brokerError(is.ErrorCode, nil); err != nil {
			return err
		}
		g := d.byName[is.Group]
		for _, t := range is.Topics {
			for _, p := range t.Partitions {
				g.Progress = append(g.Progress,
					progress{partitionID: partitionID{t.Topic, p.Partition}, Committed: p.Offset, Lag: unknown})
			}
		}
	}
	return nil
}

func (d groupDescriber) shareOffsets(names []string) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	resp, err := sendRequest[*kmsg.DescribeShareGroupOffsetsResponse](d.ctx, d.kafka, d.node, 1, req)
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		g := d.byName[is.GroupID]
		for _, t := range is.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					g.Progress = append(g.Progress,
						progress{partitionID: partitionID{t.Topic, p.Partition}, Committed: p.StartOffset, Lag: p.Lag})
				}
			}
		}
	}
	return nil
}

// addLag fills in the end offsets and the lag of groups.
func (k *kafka) addLag(ctx context.Context, groups []*group) {
	img, read := k.Image(), map[partitionID]struct{}{}
	remaining := maxUnreadPartitions
	for _, g := range groups {
		g.addAssigned(img)
		remaining -= g.addUnreadPartitions(img, remaining)
		slices.SortFunc(g.Progress, func(a, b progress) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		for _, p := range g.Progress {
			read[p.partitionID] = struct{}{}
		}
	}
	spans := k.spans(ctx, slices.Collect(maps.Keys(read)))
	for _, g := range groups {
		for i := range g.Progress {
			p := &g.Progress[i]
			s, ok := spans[p.partitionID]
			if !ok {
				p.Next, p.End = p.Committed, unknown
				continue
			}
			p.Next, p.End = s.clamp(p.Committed), s.end
			// Only the share coordinator knows which records a share group has completed.
			if g.Type != shareGroup {
				p.Lag = s.asRange().Lag(p.Committed)
			}
		}
	}
}

// addAssigned extends g.Progress with the partitions that are assigned to members, and records their owners. It also
// removes partitions that no longer exist.
func (g *group) addAssigned(img *metadata.Image) {
	if len(g.Members) > 0 {
		slices.SortFunc(g.Members, func(a, b *member) int {
			return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.ID, b.ID))
		})
		owners := map[partitionID]*string{}
		for _, m := range g.Members {
			for topic, partitions := range m.Partitions {
				slices.Sort(partitions)
				for _, n := range partitions {
					owners[partitionID{topic, n}] = &m.ClientID
				}
			}
		}
		for i, p := range g.Progress {
			g.Progress[i].Owner = owners[p.partitionID]
			delete(owners, p.partitionID)
		}
		for id, owner := range owners {
			g.Progress = append(g.Progress, progress{partitionID: id, Committed: unknown, Lag: unknown, Owner: owner})
		}
	}
	g.Progress = slices.DeleteFunc(g.Progress, func(p progress) bool { return img.Partition(p.Topic, p.Partition) == nil })
}

// addUnreadPartitions adds to g.Progress, up to a limit, the remaining partitions of the topics that the group
// consumes. Their lag is measured from the log start offset. The function returns the number of partitions added.
func (g *group) addUnreadPartitions(img *metadata.Image, most int) (added int) {
	if g.Type == shareGroup {
		// The lag of an unread partition is unknown for a share group, because its start offset depends on
		// share.auto.offset.reset.
		return 0
	}
	has, topics := make(map[partitionID]bool, len(g.Progress)), map[string]bool{}
	for _, p := range g.Progress {
		has[p.partitionID], topics[p.Topic] = true, true
	}
	for topic := range topics {
		for n := range int32(len(img.Topic(topic).Partitions)) {
			if added == most {
				return added
			}
			if id := (partitionID{topic, n}); !has[id] {
				g.Progress = append(g.Progress, progress{partitionID: id, Committed: unknown, Lag: unknown})
				added++
			}
		}
	}
	return added
}
