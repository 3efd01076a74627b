package groupcoord

import (
	"bytes"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sync handles a SyncGroup. It responds immediately or once the leader's assignment is committed (rule CGRP-18 in
// kafka-rules.md). See rebalance.go for the phases of a rebalance.
func (s *Shard) sync(out *coord.Output, r *kmsg.SyncGroupRequest, done func(*kmsg.SyncGroupResponse)) {
	response := &delayedSync{version: r.Version, done: done}
	if g := s.consumerGroup(r.Group); g != nil {
		s.syncConsumerGroup(out, g, r, response)
		return
	}

	g := s.groups[r.Group]
	if g == nil || g.state == empty {
		response.fail(out, kerr.UnknownMemberID.Code)
		return
	}
	m, invalid := g.validateSync(r)
	if invalid != nil {
		response.fail(out, invalid.Code)
		return
	}
	s.markSynced(g, m)

	if g.state == stable { // the assignment was committed before this request arrived
		response.reply(out, g.assignmentResponse(m))
		return
	}

	// The request waits for completeSync. So does the leader's, which brings the assignment.
	if m.sync != nil { // the client has abandoned the earlier request
		m.sync.fail(out, kerr.RebalanceInProgress.Code)
	}
	m.sync = response
	if g.leader == m.id {
		s.writeAssignment(out, g, r)
	}
}

// validateSync returns the member that sent a SyncGroup request, or the error to respond with.
func (g *group) validateSync(r *kmsg.SyncGroupRequest) (*member, *kerr.Error) {
	m, invalid := g.validate(r.MemberID, r.InstanceID)
	switch {
	case invalid != nil:
		return nil, invalid
	case r.Generation != g.generation:
		return nil, kerr.IllegalGeneration
	case differs(r.ProtocolType, g.protocolTypeOrNil()), differs(r.Protocol, g.protocol):
		return nil, kerr.InconsistentGroupProtocol // see rule CGRP-36 in kafka-rules.md
	case g.state == preparingRebalance:
		return nil, kerr.RebalanceInProgress
	}
	return m, nil
}

// differs reports whether two nullable strings are both set, and not equal.
func differs(a, b *string) bool { return a != nil && b != nil && *a != *b }

// assignmentResponse returns the SyncGroup response with a member's assignment.
func (g *group) assignmentResponse(m *member) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType = g.protocolTypeOrNil()
	resp.Protocol = g.protocol
	resp.MemberAssignment = m.assignment
	return resp
}

// writeAssignment writes the generation with the assignment from the leader's request, and ends the sync phase once
// that is committed. No member gets its assignment earlier, because a new coordinator might not know it (CGRP-20).
func (s *Shard) writeAssignment(out *coord.Output, g *group, r *kmsg.SyncGroupRequest) {
	assignments := make(map[string][]byte, len(r.GroupAssignment))
	for _, a := range r.GroupAssignment {
		if g.byID[a.MemberID] != nil {
			// Clone the assignment, so that the member doesn't keep the whole request in memory.
			assignments[a.MemberID] = bytes.Clone(a.MemberAssignment)
		}
	}

	assigned := g.metadata()
	assigned.assignment = func(m *member) []byte { return assignments[m.id] }
	generation := g.generation
	s.writeGroup(out, g, groupRecord(g.id, assigned), nil, func(out *coord.Output, err error) {
		// Other requests and timers have run while the write was waiting for its commit. If they have ended this sync
		// phase, they have also responded to its requests.
		sameSyncPhase := s.groups[g.id] == g && g.state == completingRebalance && g.generation == generation
		if !sameSyncPhase {
			return
		}

		if err != nil {
			s.log.Warn("failed to write the group assignment to __consumer_offsets; the group will rebalance",
				"group", g.id, "generation", generation, "error", err)
			s.resetAssignments(out, g, responseCode(err))
			s.prepareRebalance(out, g, modern.Cause{Reason: "failed to write the assignment"})
			return
		}
		s.completeSync(out, g, assignments)
	})
}

// completeSync ends the rebalance: the group becomes Stable, and the delayed SyncGroup requests get their assignments.
// A member that hasn't sent SyncGroup yet gets its assignment when it does, and awaitSync's timeout still applies to
// it.
func (s *Shard) completeSync(out *coord.Output, g *group, assignments map[string][]byte) {
	g.transition(stable, out.Wall)
	s.endRebalance(out, g, modern.RebalanceStable)
	s.reportSubscription(g, modern.SubscriptionSettled)
	for _, m := range g.members {
		g.setAssignment(m, assignments[m.id]) // empty if the leader has omitted the member (CGRP-19)
		if waiting := m.takeDelayedSync(); waiting != nil {
			waiting.reply(out, g.assignmentResponse(m))
			s.renewSession(out, g, m)
		}
	}
}

// resetAssignments clears all assignments, and fails the SyncGroup requests that are waiting for one.
func (s *Shard) resetAssignments(out *coord.Output, g *group, code int16) {
	for _, m := range g.members {
		g.setAssignment(m, nil)
		if waiting := m.takeDelayedSync(); waiting != nil {
			waiting.fail(out, code)
			s.renewSession(out, g, m)
		}
	}
}

// awaitSync gives the members one rebalance timeout to send SyncGroup (CGRP-21). The timer runs until all of them have
// sent it, even if the group is already Stable, or until the next rebalance starts.
func (s *Shard) awaitSync(out *coord.Output, g *group) {
	s.timers.Cancel(g.syncTimer)
	g.syncTimer = coord.NewTimer(func(out *coord.Output) { s.onSyncTimeout(out, g) })
	s.timers.Set(g.syncTimer, out.Now+g.rebalanceTimeoutMillis())
}

// onSyncTimeout removes the members that haven't sent SyncGroup, and makes the others rebalance.
func (s *Shard) onSyncTimeout(out *coord.Output, g *group) {
	if !g.in(completingRebalance, stable) || g.numSyncPending == 0 {
		return
	}
	cause := modern.Cause{Reason: "members did not send SyncGroup in time"}
	for _, m := range slices.Clone(g.members) {
		if m.syncPending {
			cause.Member = m.id
			s.detachMember(out, g, m, modern.Departure{RemovedFor: "did not send SyncGroup in time"})
			out.Due.MembersExpired++
		}
	}
	out.Due.Rebalances++
	s.prepareRebalance(out, g, cause)
}

// markSynced records that a member has sent SyncGroup. The last member to do so stops awaitSync's timer.
func (s *Shard) markSynced(g *group, m *member) {
	g.setSyncPending(m, false)
	if g.numSyncPending == 0 {
		s.timers.Cancel(g.syncTimer)
	}
}

// stopAwaitingSync undoes awaitSync.
func (s *Shard) stopAwaitingSync(g *group) {
	for _, m := range g.members {
		g.setSyncPending(m, false)
	}
	s.timers.Cancel(g.syncTimer)
}
