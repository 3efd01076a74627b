package consumer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// ClassicGroup is a group whose members all use the classic protocol: the source of an upgrade, or the result of a
// downgrade.
type ClassicGroup struct {
	Generation int32
	// Protocol is the selected protocol, or "" if the converted group has to select one itself.
	Protocol string
	Members  []ClassicGroupMember
	// Reconciled is set if all members have reached their target assignment, so that no rebalance is needed.
	Reconciled bool
}

// ClassicGroupMember is a member of a ClassicGroup.
type ClassicGroupMember struct {
	ID                     string
	InstanceID             *string
	ClientID, ClientHost   string
	RebalanceTimeoutMillis int32
	ClassicMember
	Assignment []byte
}

var (
	// errUserData rejects an upgrade in which the user data of a custom assignor would be lost.
	errUserData = errors.New("an unsupported custom assignor is in use. Please refer to the documentation or switch " +
		"to a default assignor before re-attempting the upgrade")
	errTwoOwners = errors.New("a partition is assigned to two members of the classic group")
)

// Upgrade returns the records of a consumer group that takes over the members and assignments of a classic group (rule
// MIGR-02 in kafka-rules.md). The generation ID becomes the group epoch and every member's epoch.
//
// A member may still own the partitions that it reported in its last JoinGroup request, even if its new assignment
// omits them. It must revoke those partitions before another member gets them. If the classic group was rebalancing,
// some partitions may be unassigned. In that case Upgrade writes 0 as the metadata hash, so that the next heartbeat
// bumps the epoch and computes a new assignment.
func Upgrade(id string, host modern.Host, c ClassicGroup) ([]coord.Record, error) {
	g := New(id, host)
	var members, targets, assignments []coord.Record
	all, reported := make([]*member, len(c.Members)), make([]assign.Partitions, len(c.Members))
	var topics []string
	for i := range c.Members {
		w := &c.Members[i]
		metadata := w.Protocols[0].Metadata
		for _, p := range w.Protocols {
			if p.Name == c.Protocol {
				metadata = p.Metadata
			}
		}
		s, err := readSubscription(metadata)
		if err != nil {
			return nil, fmt.Errorf("member %s: %w", w.ID, err)
		}
		assigned, hasUserData, err := readAssignment(w.Assignment)
		if err != nil {
			return nil, fmt.Errorf("member %s: %w", w.ID, err)
		}
		if hasUserData {
			return nil, errUserData
		}
		m := g.newMember(w.ID)
		m.instanceID, m.rackID, m.clientID, m.clientHost = w.InstanceID, s.rack, w.ClientID, w.ClientHost
		m.rebalanceTimeoutMillis, m.classic = w.RebalanceTimeoutMillis, &w.ClassicMember
		m.subscription = g.subs.find(s.topics, "")
		m.Epoch, m.PreviousEpoch = c.Generation, c.Generation
		target := g.byID(assigned)
		for _, topic := range assign.SortedIDs(target) {
			t := ownedTopic{id: topic}
			for _, p := range target[topic] {
				if _, held := g.owners[topic][p]; held {
					return nil, errTwoOwners
				}
				t.add(p, c.Generation)
			}
			m.assigned = append(m.assigned, t)
		}
		g.setAssignment(m, m.assigned, nil)
		g.subs.add(m.subscription)
		members = append(members, g.memberRecord(m))
		targets = append(targets, g.targetRecord(m.ID, target))
		all[i], reported[i] = m, g.byID(s.owned)
		topics = append(topics, s.topics...)
	}
	hash, _ := g.topicsHashAfter(subscriptionChange{})
	if slices.ContainsFunc(topics, func(name string) bool {
		topic, partitions, ok := host.Topics.TopicByName(name)
		return ok && len(g.owners[topic]) < int(partitions)
	}) {
		hash = 0
	}
	for i, m := range all {
		var more owned
		for _, topic := range assign.SortedIDs(reported[i]) {
			t := ownedTopic{id: topic}
			for _, p := range reported[i][topic] {
				if _, held := g.owners[topic][p]; !held {
					t.add(p, c.Generation)
				}
			}
			more = appendTopic(more, t)
		}
		if len(more) > 0 {
			m.state = unrevokedPartitions
			g.setAssignment(m, m.assigned, more)
		}
		assignments = append(assignments, g.assignmentRecord(m))
	}
	records := append(members, g.metadataRecord(c.Generation, hash))
	records = append(records, targets...)
	records = append(records, g.TargetRecord(c.Generation, 0))
	return append(records, assignments...), nil
}

// remove removes members from the group. If all remaining members use the classic protocol, it instead downgrades the
// group to a classic group that contains only those remaining members.
func (g *Group) remove(out *coord.Output, members []*member, cause modern.Cause, done func(*coord.Output, error)) {
	removeOnly := func(out *coord.Output) {
		out.Write(coord.Write{Records: g.removalRecords(members...), AllowSplit: len(members) > 1,
			Appended: g.Rebalancing(cause), Done: done})
	}
	downgraded := g.downgrade(out, members, func(out *coord.Output, err error) {
		if errors.Is(err, coord.ErrTooLarge) {
			removeOnly(out)
			return
		}
		done(out, err)
	})
	if !downgraded {
		removeOnly(out)
	}
}

// downgrade converts the group to a classic group without the leaving members, provided that all remaining members are
// classic (MIGR-06). It reports whether it started the conversion.
func (g *Group) downgrade(out *coord.Output, leaving []*member, done func(*coord.Output, error)) bool {
	if g.Downgrade == nil || len(g.Members) == len(leaving) {
		return false
	}
	remainingClassic := g.classic.members
	for _, m := range leaving {
		if m.classic != nil {
			remainingClassic--
		}
	}
	if remainingClassic != len(g.Members)-len(leaving) {
		return false
	}
	if policy := g.policy(); policy != "bidirectional" && policy != "downgrade" {
		return false
	}

	removed := map[*member]bool{}
	for _, m := range leaving {
		removed[m] = true
	}
	c := ClassicGroup{Generation: g.epoch, Reconciled: len(leaving) == 0 && g.State() == "Stable"}
	for _, id := range g.MemberIDs() {
		m := g.Members[id]
		if removed[m] {
			continue
		}
		c.Members = append(c.Members, ClassicGroupMember{
			ID: m.ID, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: m.rebalanceTimeoutMillis, ClassicMember: *m.classic,
			// Use the owned partitions, not the target. Otherwise a partition that this member still owns could be assigned to
			// another member (MIGR-02).
			Assignment: g.classicAssignment(m.classic, m.assigned.with(m.revoking).byTopic()),
		})
	}
	return g.Downgrade(out, c, done)
}

// byTopic returns the partitions without their epochs.
func (o owned) byTopic() assign.Partitions {
	p := make(assign.Partitions, len(o))
	for _, t := range o {
		p[t.id] = t.partitions
	}
	return p
}
