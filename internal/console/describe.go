package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/lag"
)

// groupsPerRequest is the maximum number of groups per request. Brokers reject a request that takes far more memory
// when decoded than on the wire, which would be the case with many short group names.
const groupsPerRequest = 100

// maxUnreadPartitions limits how many unread partitions are included in one listing of groups. An unread partition
// belongs to a topic that the group consumes, but has neither a committed offset nor an assigned member.
const maxUnreadPartitions = 100_000

// group is a group of any type, as its coordinator describes it.
type group struct {
	Name     string         `json:"name"`
	Type     string         `json:"type"`
	State    string         `json:"state"`
	Assignor string         `json:"assignor,omitempty"`
	Node     int32          `json:"coordinator"`
	Members  []*member      `json:"-"`
	Progress []lag.Position `json:"-"` // sorted
	// stalledMillis has the longest stall in each topic that has one.
	stalledMillis map[string]int64
	// model collects the responses, from which addLag derives the fields above.
	model groups.Group
}

type member = groups.Member

// groupsOf lists the groups that a broker coordinates, without members and offsets.
func (k *kafka) groupsOf(ctx context.Context, node int32) ([]*group, error) {
	resp, err := sendRequest[*kmsg.ListGroupsResponse](ctx, k, node, 5, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return nil, err
	}
	listed := make([]*group, len(resp.Groups))
	for i, g := range resp.Groups {
		kind := strings.ToLower(g.GroupType)
		listed[i] = &group{Name: g.Group, Type: kind, State: g.GroupState, Node: node, model: groups.Group{Type: kind}}
	}
	return listed, brokerError(resp.ErrorCode, nil)
}

// allGroups describes the groups of all brokers that respond, sorted by name.
func (k *kafka) allGroups(ctx context.Context) (all []*group, problems []string) {
	statsCtx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	var offline []string
	var checking sync.WaitGroup
	checking.Go(func() { offline = k.offlineCoordinators(statsCtx) })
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
	checking.Wait()
	problems = append(offline, problems...)

	slices.SortFunc(all, func(a, b *group) int { return cmp.Compare(a.Name, b.Name) })
	// A group is listed twice if its coordinator has moved.
	all = slices.CompactFunc(all, func(a, b *group) bool { return a.Name == b.Name })
	k.addLag(ctx, all)
	return all, problems
}

// offlineCoordinators describes the partitions of __consumer_offsets that no broker serves. No broker lists their
// groups, and none reports an error for them either.
func (k *kafka) offlineCoordinators(ctx context.Context) (problems []string) {
	t := k.Image().Topic(groupcoord.OffsetsTopic)
	if t == nil {
		return nil
	}
	served := k.offsetsAt(ctx, partitionsOf(t), offsetspec.Earliest)
	if len(served) == len(t.Partitions) {
		return nil
	}
	return []string{fmt.Sprintf("Groups may be missing: %d of %d partitions of %s are unavailable.",
		len(t.Partitions)-len(served), len(t.Partitions), t.Name)}
}

// shardOf returns the partition of __consumer_offsets that stores a group. ok is false if that topic doesn't exist.
func (k *kafka) shardOf(group string) (shard partitionID, ok bool) {
	t := k.Image().Topic(groupcoord.OffsetsTopic)
	if t == nil {
		return shard, false
	}
	return partitionID{t.Name, coord.PartitionFor(group, int32(len(t.Partitions)))}, true
}

// oneGroup describes a group.
func (k *kafka) oneGroup(ctx context.Context, name string) (*group, error) {
	missing := statusErrorf(http.StatusNotFound, "group %s does not exist", name)
	shard, ok := k.shardOf(name)
	if !ok {
		return nil, missing
	}
	node, err := k.leader(shard)
	if err != nil {
		return nil, statusErrorf(http.StatusBadGateway, "group %s has no coordinator: %v", name, err)
	}
	groups, err := k.groupsOf(ctx, node)
	if err != nil {
		return nil, err
	}
	if groups = slices.DeleteFunc(groups, func(g *group) bool { return g.Name != name }); len(groups) == 0 {
		if served := k.offsetsAt(ctx, []partitionID{shard}, offsetspec.Earliest); len(served) == 0 {
			return nil, statusErrorf(http.StatusBadGateway, "group %s has no coordinator: %v", name, unreachable(shard))
		}
		return nil, missing
	}
	if err := k.describe(ctx, node, groups); err != nil {
		return nil, err
	}
	k.addLag(ctx, groups)
	return groups[0], nil
}

// describe adds members and committed offsets to the groups of one coordinator.
func (k *kafka) describe(ctx context.Context, node int32, listed []*group) error {
	d := groupDescriber{kafka: k, ctx: ctx, node: node, byName: make(map[string]*group, len(listed))}
	occupied := map[string][]string{} // the groups with members, by type
	var sharing, committing []string
	for _, g := range listed {
		d.byName[g.Name] = g
		if g.State != "Empty" {
			occupied[g.Type] = append(occupied[g.Type], g.Name)
		}
		if g.Type == groups.Share {
			sharing = append(sharing, g.Name)
		} else {
			committing = append(committing, g.Name)
		}
	}
	for _, query := range []struct {
		run   func([]string) error
		names []string
	}{
		{d.classicMembers, occupied[groups.Classic]}, {d.consumerMembers, occupied[groups.Consumer]},
		{d.shareMembers, occupied[groups.Share]}, {d.streamsMembers, occupied[groups.Streams]},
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

// setMembers starts a group's model, to which the offsets are added afterwards.
func (d groupDescriber) setMembers(name string, described groups.Group) {
	d.byName[name].model = described
}

// describeError returns the error of one group in a response. A group that was deleted or converted since it was listed
// is no error.
func describeError(code int16) error {
	if code == kerr.GroupIDNotFound.Code {
		return nil
	}
	return brokerError(code, nil)
}

func (d groupDescriber) classicMembers(names []string) error {
	resp, err := sendRequest[*kmsg.DescribeGroupsResponse](d.ctx, d.kafka, d.node, 5,
		&kmsg.DescribeGroupsRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		if err := describeError(is.ErrorCode); err != nil {
			return err
		}
		d.setMembers(is.Group, groups.FromClassic(&is))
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
		if err := describeError(is.ErrorCode); err != nil {
			return err
		}
		d.setMembers(is.Group, groups.FromConsumer(&is))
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
		if err := describeError(is.ErrorCode); err != nil {
			return err
		}
		d.setMembers(is.GroupID, groups.FromShare(&is))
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
		if err := describeError(is.ErrorCode); err != nil {
			return err
		}
		d.setMembers(is.Group, groups.FromStreams(&is, d.Image().PartitionCount))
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
				g.model.AddOffset(t.Topic, p.Partition, p.Offset)
			}
		}
	}
	return nil
}

func (d groupDescriber) shareOffsets(names []string) error {
	resp, err := sendRequest[*kmsg.DescribeShareGroupOffsetsResponse](d.ctx, d.kafka, d.node, 1,
		groups.ShareOffsetsRequest(names...))
	if err != nil {
		return err
	}
	for _, is := range resp.Groups {
		if err := describeError(is.ErrorCode); err != nil {
			return err
		}
		d.byName[is.GroupID].model.SetShareOffsets(&is)
	}
	return nil
}

// addLag fills in the members, the end offsets and the lag of groups.
func (k *kafka) addLag(ctx context.Context, described []*group) {
	img := k.Image()
	read := map[partitionID]struct{}{}
	remaining := maxUnreadPartitions
	for _, g := range described {
		remaining -= g.model.Complete(img.PartitionCount, remaining)
		g.showModel()
		for _, p := range g.Progress {
			read[partitionID(p.ID)] = struct{}{}
		}
	}
	spans := k.spans(ctx, slices.Collect(maps.Keys(read)))
	for _, g := range described {
		for i := range g.Progress {
			p := &g.Progress[i]
			s, ok := spans[partitionID(p.ID)]
			if !ok {
				p.Next, p.End = p.Committed, unknown
				continue
			}
			p.Next, p.End = s.clamp(p.Committed), s.end
			if g.Type != groups.Share {
				p.Lag = s.asRange().Lag(p.Committed)
			}
		}
	}
}

// showModel derives the fields that the page shows from g.model, and releases its memory.
func (g *group) showModel() {
	g.Assignor = g.model.Assignor
	for i, m := range g.model.Members {
		for _, partitions := range m.Partitions {
			slices.Sort(partitions)
		}
		g.Members = append(g.Members, &g.model.Members[i])
	}
	slices.SortFunc(g.Members, func(a, b *member) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.ID, b.ID))
	})

	g.Progress = make([]lag.Position, len(g.model.Partitions))
	for i, p := range g.model.Partitions {
		g.Progress[i] = lag.Position{ID: lag.ID{Topic: p.Topic, Partition: p.Partition}, Committed: p.Committed,
			Lag: p.ShareLag, Owner: p.Owner}
	}
	g.model = groups.Group{}
}

func (g *group) asLagGroup() lag.Group {
	return lag.Group{ID: g.Name, HasMembers: len(g.Members) > 0, Positions: g.Progress}
}

// noteRows takes the stalls and the visible lag from the rows of the group's partitions.
func (g *group) noteRows(rows []lag.Row) {
	for i, r := range rows {
		g.Progress[i].Lag = r.Lag
		if r.StalledMillis == 0 {
			continue
		}
		if g.stalledMillis == nil {
			g.stalledMillis = map[string]int64{}
		}
		g.stalledMillis[r.Topic] = max(g.stalledMillis[r.Topic], r.StalledMillis)
	}
}
