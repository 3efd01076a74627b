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

// DescribeGroup describes a group. It tries the consumer protocol first, then the classic protocol.
func DescribeGroup(ctx context.Context, admin *kadm.Client, name string) (Group, error) {
	instance := func(id *string) string { return *cmp.Or(id, new("")) }
	newer, err := admin.DescribeConsumerGroups(ctx, name)
	if d, ok := newer[name]; err == nil && ok && d.Err == nil {
		g := Group{Name: name, State: d.State, Assignor: d.AssignorName, Epoch: d.Epoch, TargetEpoch: d.AssignmentEpoch,
			Coordinator: d.Coordinator}
		for _, m := range d.Members {
			g.Members = append(g.Members, Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost,
				Instance: instance(m.InstanceID), Epoch: m.MemberEpoch, Has: m.Assignment, Target: m.TargetAssignment})
		}
		return g, nil
	}
	failure := newer[name].Err
	mayBeClassic := errors.Is(failure, kerr.GroupIDNotFound) || errors.Is(failure, kerr.UnsupportedVersion)
	if failure != nil && !mayBeClassic {
		return Group{Name: name, Err: failure}, nil
	}
	older, err := admin.DescribeGroups(ctx, name)
	d := older[name]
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
			Instance: instance(m.InstanceID), Has: has})
	}
	return g, err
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

// CommittedOffsets returns all offsets of a group. It fails if one can't be fetched, because that partition would look
// as if it had none.
func CommittedOffsets(ctx context.Context, admin *kadm.Client, group string) (kadm.OffsetResponses, error) {
	committed, err := admin.FetchOffsets(ctx, group)
	if err != nil {
		return nil, err
	}
	for _, o := range committed.Sorted() {
		if o.Err != nil {
			return nil, fmt.Errorf("cannot fetch the committed offset of partition %d of %s: %w", o.Partition, o.Topic, o.Err)
		}
	}
	return committed, nil
}
