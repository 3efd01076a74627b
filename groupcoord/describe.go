package groupcoord

import (
	"slices"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// typeClassic is the type of a classic group in ListGroups.
const typeClassic = "classic"

// Describe describes a classic group. The protocol and the member metadata are returned only for a stable group (rule
// CGRP-43 in kafka-rules.md). The members' latest assignments are returned in every state.
func (s *Shard) Describe(id string, version int16) kmsg.DescribeGroupsResponseGroup {
	d := kmsg.NewDescribeGroupsResponseGroup()
	d.Group = id
	g := s.groups[id]
	if g == nil {
		d.State = dead.String()
		// From v6 on, an unknown group is reported as an error (KIP-1043).
		if version >= 6 {
			d.ErrorCode, d.ErrorMessage = kerr.GroupIDNotFound.Code, new("Group "+id+" not found.")
			if s.modernGroup(id) != nil {
				d.ErrorMessage = new("Group " + id + " is not a classic group.")
			}
		}
		return d
	}
	d.State, d.ProtocolType = g.state.String(), g.protocolType
	stable := g.state == stable && g.protocol != nil
	if stable {
		d.Protocol = *g.protocol
	}
	for _, m := range g.members {
		w := kmsg.NewDescribeGroupsResponseGroupMember()
		w.MemberID, w.InstanceID, w.ClientID, w.ClientHost = m.id, m.instanceID, m.clientID, m.clientHost
		w.ProtocolMetadata, w.MemberAssignment = []byte{}, []byte{}
		if stable {
			if metadata := m.metadata(*g.protocol); metadata != nil {
				w.ProtocolMetadata = metadata
			}
		}
		if m.assignment != nil {
			w.MemberAssignment = m.assignment
		}
		d.Members = append(d.Members, w)
	}
	return d
}

// notFoundMessage explains why there is no group of the requested type with this ID.
func (s *Shard) notFoundMessage(id, groupType string) *string {
	if s.groups[id] != nil || s.modernGroup(id) != nil {
		return new("Group " + id + " is not a " + groupType + " group.")
	}
	return new("Group " + id + " not found.")
}

// List returns the groups that match both filters. An empty filter matches all groups, and matching is case-insensitive
// (CGRP-42).
func (s *Shard) List(states, types []string) []kmsg.ListGroupsResponseGroup {
	var listed []kmsg.ListGroupsResponseGroup
	for _, id := range s.allIDs() {
		l := kmsg.NewListGroupsResponseGroup()
		l.Group = id
		if g := s.modernGroup(id); g != nil {
			l.ProtocolType, l.GroupState, l.GroupType = g.Type(), g.State(), g.Type()
		} else {
			g := s.groups[id]
			l.ProtocolType, l.GroupState, l.GroupType = g.protocolType, g.state.String(), typeClassic
		}
		if matchesFilter(types, l.GroupType) && matchesFilter(states, l.GroupState) {
			listed = append(listed, l)
		}
	}
	return listed
}

func matchesFilter(filter []string, value string) bool {
	for _, f := range filter {
		if strings.EqualFold(f, value) {
			return true
		}
	}
	return len(filter) == 0
}

// delete deletes empty groups and their offsets (CGRP-44).
func (s *Shard) delete(out *coord.Output, ids []string, done func([]kmsg.DeleteGroupsResponseGroup)) {
	results := make([]kmsg.DeleteGroupsResponseGroup, 0, len(ids))
	var records []coord.Record
	var deleted []string
	for _, id := range ids {
		a := kmsg.NewDeleteGroupsResponseGroup()
		a.Group = id
		switch g, m := s.groups[id], s.modernGroup(id); {
		case g == nil && m == nil:
			a.ErrorCode = kerr.GroupIDNotFound.Code
		case g != nil && g.state != empty, m != nil && m.NumMembers() > 0:
			a.ErrorCode = kerr.NonEmptyGroup.Code
		default:
			records = append(records, s.tombstones(id)...)
			deleted = append(deleted, id)
		}
		results = append(results, a)
	}
	onAppended := func(*coord.Output) {
		s.history.delete(deleted)
		s.reportDeletions(deleted)
	}
	onDone := func(out *coord.Output, err error) {
		if err != nil {
			for i := range results {
				results[i].ErrorCode = responseCode(err)
			}
		}
		out.Reply(func() { done(results) })
	}
	out.Write(coord.Write{Records: records, AllowSplit: true, Appended: onAppended, Done: onDone})
}

// tombstones returns the records that delete a group and its offsets.
func (s *Shard) tombstones(id string) []coord.Record {
	var records []coord.Record
	offsets := s.offsets.committed[id]
	for _, topic := range offsets.topics() {
		for _, p := range offsets.partitions(topic) {
			records = append(records, offsetTombstone(id, topic, p))
		}
	}
	s.offsets.eachPending(id, func(topic string, p int32, _ *offset) {
		if offsets.get(topic, p) == nil {
			records = append(records, offsetTombstone(id, topic, p))
		}
	})
	if m := s.modernGroup(id); m != nil {
		return append(records, m.Tombstones()...)
	}
	return append(records, groupTombstone(id))
}

// CommittedOffset is one committed offset of a group.
type CommittedOffset struct {
	Topic     string
	Partition int32
	Offset    int64
}

// Groups describes all groups, sorted by ID.
func (s *Shard) Groups(count groups.PartitionCounts) []groups.Group {
	all := make([]groups.Group, 0, len(s.groups)+len(s.modern))
	for _, id := range s.allIDs() {
		if g, found := s.Group(id, count); found {
			all = append(all, g)
		}
	}
	return all
}

// Group describes a group of any type, with its committed offsets. A share group has none: the share coordinator stores
// its offsets, and Service.DescribeShareGroupOffsets returns them.
func (s *Shard) Group(id string, count groups.PartitionCounts) (g groups.Group, found bool) {
	switch m := s.modernGroup(id); {
	case m == nil && s.groups[id] == nil:
		return g, false
	case m == nil:
		g = groups.FromClassic(new(s.Describe(id, 0)))
	case m.Type() == modern.Consumer:
		g = groups.FromConsumer(new(s.DescribeConsumerGroup(id)))
	case m.Type() == modern.Share:
		g = groups.FromShare(new(s.DescribeShareGroup(id)))
	default:
		g = groups.FromStreams(new(s.DescribeStreamsGroup(id)), count)
	}
	if m := s.modernGroup(id); m != nil {
		g.ID = id // a description that fails has neither ID nor state
		g.State = m.State()
	}
	offsets := s.offsets.committed[id]
	for _, topic := range offsets.topics() {
		g.Partitions = slices.Grow(g.Partitions, len(offsets[topic]))
		for _, p := range offsets.partitions(topic) {
			g.AddOffset(topic, p, offsets.get(topic, p).offset)
		}
	}
	return g, true
}

// Offsets lists the committed offsets of a group, sorted.
func (s *Shard) Offsets(id string) (all []CommittedOffset) {
	offsets := s.offsets.committed[id]
	for _, topic := range offsets.topics() {
		for _, p := range offsets.partitions(topic) {
			all = append(all, CommittedOffset{topic, p, offsets.get(topic, p).offset})
		}
	}
	return all
}
