package groupcoord

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// The rebalance of a classic group has two phases:
//
//	            prepareRebalance         completeJoin           completeSync
//	Empty or Stable ------> PreparingRebalance ------> CompletingRebalance ------> Stable
//	                           (join phase)               (sync phase)
//
// A rebalance starts when a member joins, leaves, is removed or changes its protocols, or when the leader of a stable
// group rejoins. The other members get REBALANCE_IN_PROGRESS for their next Heartbeat, and rejoin. A static member that
// restarts usually causes no rebalance (static_members.go).
//
// In the join phase (this file), JoinGroup requests are delayed. The phase ends as soon as every member has rejoined
// and no member ID is pending, or else when the rebalance timeout expires. A group that was empty instead waits for its
// initial rebalance delay (initial_delay.go). completeJoin then removes the members that haven't rejoined, except
// static ones, starts the next generation and responds to the JoinGroup requests. If no member is left, the group
// becomes Empty, and there is no sync phase.
//
// In the sync phase (sync.go), SyncGroup requests are delayed. The leader's request contains the assignment, which is
// written to __consumer_offsets. Once that write is committed, completeSync makes the group Stable and responds to the
// SyncGroup requests. This ends the rebalance: it doesn't wait for the other members' requests. The group returns to
// the join phase if the write fails, or if anything happens that starts a rebalance. That includes the removal of the
// members that send no SyncGroup within the rebalance timeout.

// rebalance starts a rebalance. If the group is already in the join phase, it instead checks whether that phase can
// end.
func (s *Shard) rebalance(out *coord.Output, g *group, cause modern.Cause) {
	if g.state == preparingRebalance {
		s.maybeCompleteJoin(out, g)
		return
	}
	s.prepareRebalance(out, g, cause)
}

// prepareRebalance starts the join phase, in which all members must rejoin.
func (s *Shard) prepareRebalance(out *coord.Output, g *group, cause modern.Cause) {
	// Abandon the previous generation's sync phase. Its timeout may still be running in a stable group.
	if g.state == completingRebalance {
		s.resetAssignments(out, g, kerr.RebalanceInProgress.Code)
	}
	s.stopAwaitingSync(g)

	g.transition(preparingRebalance, out.Wall)
	s.endRebalance(out, g, modern.RebalanceInterrupted)
	g.rebalance = modern.StartRebalance(out, &s.host, g.id, groups.Classic, cause)
	s.reportSubscription(g, modern.SubscriptionSeen)
	s.log.Debug("preparing to rebalance group", "group", g.id, "generation", g.generation, "reason", cause.Reason,
		"member", cause.Member, "client_reason", g.rebalance.ClientReason)

	switch {
	case g.inInitialDelay():
		s.startInitialDelay(out, g)
	case g.allJoined(): // for example, the only member has rejoined, or the last one has left
		s.completeJoin(out, g)
	default:
		s.completeJoinAt(g, out.Now+g.rebalanceTimeoutMillis())
	}
}

// endRebalance reports the group's running rebalance, if it has one.
func (s *Shard) endRebalance(out *coord.Output, g *group, result modern.RebalanceResult) {
	if g.rebalance != nil {
		g.rebalance.End(out, &s.host, result, g.generation, len(g.members))
		g.rebalance = nil
	}
}

// completeJoinAt sets the time at which the join phase ends even if members are missing (rule CGRP-09 in
// kafka-rules.md).
func (s *Shard) completeJoinAt(g *group, deadline int64) {
	s.timers.Cancel(g.joinTimer)
	g.joinTimer = coord.NewTimer(func(out *coord.Output) { s.completeJoin(out, g) })
	s.timers.Set(g.joinTimer, deadline)
}

// maybeCompleteJoin ends the join phase if all members have joined. It doesn't end the initial rebalance delay, which
// waits for members that the group doesn't know yet.
func (s *Shard) maybeCompleteJoin(out *coord.Output, g *group) {
	if g.state == preparingRebalance && !g.inInitialDelay() && g.allJoined() {
		s.completeJoin(out, g)
	}
}

// maybeCompleteJoinAfterRemoval is like maybeCompleteJoin, but also ends the initial rebalance delay. It is called when
// the coordinator itself has removed a member or a pending member ID, and not for a LeaveGroup request.
func (s *Shard) maybeCompleteJoinAfterRemoval(out *coord.Output, g *group) {
	if g.state == preparingRebalance && g.allJoined() {
		s.completeJoin(out, g)
	}
}

// completeJoin ends the join phase and starts the next generation (CGRP-12). The group then enters the sync phase, or
// becomes Empty. The only exception is a group that has static members, but no member that has rejoined.
func (s *Shard) completeJoin(out *coord.Output, g *group) {
	s.timers.Cancel(g.joinTimer)
	if g.state != preparingRebalance {
		return
	}

	s.removeMembersNotJoined(out, g)
	hasLeader := g.electLeader()
	if !hasLeader && len(g.members) > 0 {
		// Only static members are left, and none has rejoined. Keep waiting until they rejoin or their sessions expire.
		s.completeJoinAt(g, out.Now+max(g.rebalanceTimeoutMillis(), 1))
		return
	}

	g.generation++
	if len(g.members) == 0 {
		s.becomeEmpty(out, g)
		return
	}
	s.startSyncPhase(out, g)
}

// removeMembersNotJoined removes the members that have missed the rebalance timeout. Static members stay until their
// sessions expire, and are part of the next generation (CGRP-11).
func (s *Shard) removeMembersNotJoined(out *coord.Output, g *group) {
	for _, m := range slices.Clone(g.members) {
		if m.join == nil && !m.static() {
			s.log.Debug("member did not rejoin within the rebalance timeout", "group", g.id, "member", m.id)
			s.detachMember(out, g, m, modern.Departure{RemovedFor: "did not rejoin within the rebalance timeout"})
			out.Due.MembersExpired++
		}
	}
}

// becomeEmpty ends a rebalance whose generation has no members.
func (s *Shard) becomeEmpty(out *coord.Output, g *group) {
	g.protocol = nil
	s.updateSubscribedTopics(g)
	g.transition(empty, out.Wall)
	s.endRebalance(out, g, modern.RebalanceEmpty)
	s.log.Debug("group is empty", "group", g.id, "generation", g.generation)

	s.writeGroup(out, g, groupRecord(g.id, g.metadata()), nil, func(_ *coord.Output, err error) {
		if err != nil {
			// The write only records that the group is empty. If it is lost, a new coordinator loads the old members and
			// removes them when their sessions expire.
			s.log.Warn("failed to write the metadata of an empty group to __consumer_offsets", "group", g.id, "error", err)
		}
	})
}

// startSyncPhase selects the new generation's protocol, and responds to the delayed JoinGroup requests. It writes
// nothing: the generation is persisted together with its assignment.
func (s *Shard) startSyncPhase(out *coord.Output, g *group) {
	selected, _ := selectProtocol(g.members) // a member can join only if it has a protocol in common with the others
	g.protocol = &selected
	s.updateSubscribedTopics(g)
	g.transition(completingRebalance, out.Wall)
	s.log.Debug("group stabilized with a new generation",
		"group", g.id, "generation", g.generation, "members", len(g.members), "protocol", selected)

	for _, m := range g.members {
		if join := g.takeDelayedJoin(m); join != nil { // a static member may not have rejoined
			join.reply(out, g.generationResponse(m))
		}
		m.isNew = false
		s.renewSession(out, g, m)
		g.setSyncPending(m, true)
	}
	s.awaitSync(out, g)
}
