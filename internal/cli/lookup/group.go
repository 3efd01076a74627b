package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Group is a consumer group of either protocol.
type Group struct {
	Name, State, Assignor string
	// Classic reports that the group uses the classic protocol, which has no epochs and no target assignment.
	Classic            bool
	Epoch, TargetEpoch int32
	Coordinator        kadm.BrokerDetail
	Members            []Member
	// Err is the coordinator's error: kerr.GroupIDNotFound if the group doesn't exist.
	Err error
}

// Member is a member of a Group.
type Member struct {
	ID, Client, Host string
	Instance         string // "" unless the member is static
	Epoch            int32
	Has, Target      kadm.TopicsSet
}

// DescribeGroup is DescribeGroups for one group.
func DescribeGroup(ctx context.Context, admin *kadm.Client, name string) (Group, error) {
	found, err := DescribeGroups(ctx, admin, []string{name})
	return found[name], err
}

// DescribeGroups describes one or more groups. It tries the consumer protocol first, then the classic protocol. It
// fails if the user may not describe one of them.
func DescribeGroups(ctx context.Context, admin *kadm.Client, names []string) (map[string]Group, error) {
	newer, err := admin.DescribeConsumerGroups(ctx, names...)
	if _, isDenied := errors.AsType[*kadm.AuthError](err); isDenied && len(names) > 1 {
		return nil, err // kadm has dropped the other groups, which the classic protocol would report as missing
	}
	found := map[string]Group{}
	var mayBeClassic []string
	for _, name := range names {
		switch d, ok := newer[name]; {
		case !ok, errors.Is(d.Err, kerr.GroupIDNotFound), errors.Is(d.Err, kerr.UnsupportedVersion):
			mayBeClassic = append(mayBeClassic, name)
		case d.Err != nil:
			found[name] = Group{Name: name, Err: d.Err}
		default:
			found[name] = consumerGroup(d)
		}
	}
	if len(mayBeClassic) == 0 {
		return found, nil
	}

	older, err := admin.DescribeGroups(ctx, mayBeClassic...)
	for _, name := range mayBeClassic {
		found[name] = classicGroup(name, older[name])
	}
	return found, err
}

func instanceOf(id *string) string { return *cmp.Or(id, new("")) }

func consumerGroup(d kadm.DescribedConsumerGroup) Group {
	g := Group{Name: d.Group, State: d.State, Assignor: d.AssignorName, Epoch: d.Epoch, TargetEpoch: d.AssignmentEpoch,
		Coordinator: d.Coordinator}
	for _, m := range d.Members {
		g.Members = append(g.Members, Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost,
			Instance: instanceOf(m.InstanceID), Epoch: m.MemberEpoch, Has: m.Assignment, Target: m.TargetAssignment})
	}
	return g
}

func classicGroup(name string, d kadm.DescribedGroup) Group {
	g := Group{Name: name, State: d.State, Assignor: d.Protocol, Classic: true, Coordinator: d.Coordinator, Err: d.Err}
	if d.Err == nil && d.State == "Dead" {
		g.Err = kerr.GroupIDNotFound
	}
	for _, m := range d.Members {
		has := kadm.TopicsSet{}
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				has.Add(t.Topic, t.Partitions...)
			}
		}
		g.Members = append(g.Members, Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost,
			Instance: instanceOf(m.InstanceID), Has: has})
	}
	return g
}

// Owners returns the owner of each partition that is assigned or has a committed offset, by topic. The owner of an
// unassigned partition is the zero Member.
func (g Group) Owners(committed kadm.OffsetResponses) map[string]map[int32]Member {
	owners := map[string]map[int32]Member{}
	own := func(topic string, partition int32, m Member) {
		if owners[topic] == nil {
			owners[topic] = map[int32]Member{}
		}
		owners[topic][partition] = m
	}
	committed.Each(func(o kadm.OffsetResponse) {
		if o.At >= 0 {
			own(o.Topic, o.Partition, Member{})
		}
	})
	for _, m := range g.Members {
		m.Has.Each(func(topic string, partition int32) { own(topic, partition, m) })
	}
	return owners
}

// CommittedOffsets is Committed.Of for a single group.
func CommittedOffsets(ctx context.Context, admin *kadm.Client, group string) (kadm.OffsetResponses, error) {
	return FetchCommitted(ctx, admin, []string{group}).Of(group)
}

// Committed holds the committed offsets of groups, or their errors.
type Committed kadm.FetchOffsetsResponses

// FetchCommitted fetches the offsets of groups, with one request for each coordinator.
func FetchCommitted(ctx context.Context, admin *kadm.Client, groups []string) Committed {
	return Committed(admin.FetchManyOffsets(ctx, groups...))
}

// Of returns all offsets of a group. It fails if one couldn't be fetched, because that partition would look as if it
// had none.
func (c Committed) Of(group string) (kadm.OffsetResponses, error) {
	response, ok := c[group]
	if !ok {
		return nil, fmt.Errorf("the coordinator's response lacks the offsets of group %s", group)
	}
	if response.Err != nil {
		return nil, response.Err
	}
	committed := response.Fetched
	for _, o := range committed.Sorted() {
		if o.Err != nil {
			return nil, fmt.Errorf("cannot fetch the committed offset of partition %d of %s: %w", o.Partition, o.Topic, o.Err)
		}
	}
	return committed, nil
}
