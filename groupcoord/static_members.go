package groupcoord

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replaceStatic handles the JoinGroup request of a static member that has restarted, and so has lost its member ID. The
// member gets newID and keeps its assignment, and the old ID is fenced (rule CGRP-28 in kafka-rules.md).
func (s *Shard) replaceStatic(out *coord.Output, g *group, old *member, newID string, j *joinContext) {
	m := &member{
		id:                     newID,
		instanceID:             old.instanceID,
		clientID:               old.clientID,
		clientHost:             old.clientHost,
		assignment:             old.assignment,
		protocols:              j.protocols,
		rebalanceTimeoutMillis: j.rebalanceTimeoutMillis,
		sessionTimeoutMillis:   j.sessionTimeoutMillis,
	}

	switch g.state {
	case stable:
		s.replaceInStableGroup(out, g, old, m, j)
	case completingRebalance:
		// The leader may already be assigning partitions to the old member ID, so start a new rebalance (CGRP-30).
		s.replaceMember(out, g, old, m, j.response)
		s.prepareRebalance(out, g, modern.Cause{Reason: "static member rejoined while the group was awaiting its assignment",
			Member: m.id, ClientReason: j.reason})
	default: // in the join phase, the request counts as the member's rejoin
		s.replaceMember(out, g, old, m, j.response)
		s.maybeCompleteJoin(out, g)
	}
}

// replaceInStableGroup replaces a static member without a rebalance, unless that changes the selected protocol
// (CGRP-29) or the member's topics.
func (s *Shard) replaceInStableGroup(out *coord.Output, g *group, old, m *member, j *joinContext) {
	replaced := g.metadata()
	replaced.members = slices.Clone(g.members)
	replaced.members[slices.Index(g.members, old)] = m
	if g.leader == old.id {
		replaced.leader = m.id
	}

	var reason string
	switch selected, _ := selectProtocol(replaced.members); {
	case g.protocol == nil || selected != *g.protocol:
		reason = "static member changed its protocols"
	case g.usesConsumerProtocol() && topicsChanged(old, m, selected):
		reason = "static member changed its topics"
	}
	if reason != "" {
		s.replaceMember(out, g, old, m, j.response)
		s.prepareRebalance(out, g, modern.Cause{Reason: reason, Member: m.id, ClientReason: j.reason})
		return
	}

	// Persist the new member ID, so that it survives a coordinator failover. The group changes only once the record is
	// appended: if that fails, the old member ID stays valid.
	oldLeader := g.leader
	onAppended := func(out *coord.Output) { s.replaceMember(out, g, old, m, j.response) }
	onDone := func(out *coord.Output, err error) {
		if j.response.responded {
			return // a rebalance has already completed the request
		}
		if m.join == j.response {
			g.takeDelayedJoin(m)
			// Restart the session timer, which may have fired during the write (CGRP-23).
			s.renewSession(out, g, m)
		}
		j.response.reply(out, g.replacementResponse(m, oldLeader, j.response.version, err))
	}
	s.writeGroup(out, g, groupRecord(g.id, replaced), onAppended, onDone)
}

// topicsChanged reports whether a consumer has restarted with another set of topics. Kafka doesn't check that, so its
// group stays stable while no member reads a new topic.
func topicsChanged(old, m *member, protocol string) bool {
	before, after := map[string]struct{}{}, map[string]struct{}{}
	if !addSubscription(before, old.metadata(protocol)) || !addSubscription(after, m.metadata(protocol)) {
		return false
	}
	// A consumer with a pattern may join before it has metadata. An equal subscription is no change, even if the member
	// is assigned a topic outside it.
	if len(after) == 0 || maps.Equal(before, after) {
		return false
	}

	// With a pattern, Kafka Streams reads the internal topics that it has created before its subscription lists them.
	for _, topic := range consumer.AssignedTopics(old.assignment) {
		before[topic] = struct{}{}
	}
	return !maps.Equal(before, after)
}

// replacementResponse returns the JoinGroup response for a static member that has rejoined without a rebalance.
// oldLeader is the leader's member ID before that, and writeErr is the result of persisting the new member ID.
//
// The generation already has its assignment, so a leader must not compute another. From version 9, the response can
// tell it to skip that (KIP-814). In earlier versions, the response names the old member ID as the leader, so that the
// member acts as a follower (CGRP-31).
func (g *group) replacementResponse(m *member, oldLeader string, version int16,
	writeErr error) *kmsg.JoinGroupResponse {
	resp := joinResponse(m.id)
	resp.Generation = g.generation
	resp.ProtocolType = g.protocolTypeOrNil()
	resp.Protocol = g.protocol
	resp.LeaderID = oldLeader

	if writeErr != nil {
		resp.MemberID = ""
		resp.ErrorCode = responseCode(writeErr)
		return resp
	}
	if version < 9 {
		return resp
	}
	resp.LeaderID = g.leader
	if g.leader == m.id {
		resp.SkipAssignment = true
		resp.Members = g.membersForLeader()
	}
	return resp
}

// replaceMember fences the static member old, and puts m in its place. join becomes m's delayed JoinGroup request.
func (s *Shard) replaceMember(out *coord.Output, g *group, old, m *member, join *delayedJoin) {
	g.failDelayed(out, old, old.id, kerr.FencedInstanceID)
	s.timers.Cancel(old.session)

	g.replace(old, m)

	s.renewSession(out, g, m)
	g.delayJoin(out, m, join)
}
