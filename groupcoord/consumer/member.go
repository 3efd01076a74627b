package consumer

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// memberState is a member's reconciliation state. The values match Kafka's.
type memberState int8

const (
	// stable means that the member owns its entire target assignment.
	stable memberState = 0
	// unrevokedPartitions means that the member must first acknowledge that it has revoked partitions.
	unrevokedPartitions memberState = 1
	// unreleasedPartitions means that other members still own partitions of this member's target assignment.
	unreleasedPartitions memberState = 2
)

// member is a member of a group.
type member struct {
	modern.BaseMember
	instanceID, rackID     *string // nil for none
	clientID, clientHost   string
	rebalanceTimeoutMillis int32
	// assignor is the server assignor that the member requested, or nil if it has no preference.
	assignor     *string
	subscription *subscription
	// classic is set if the member uses the classic protocol.
	classic *ClassicMember

	state    memberState
	assigned owned
	// revoking are the partitions that the member must revoke.
	revoking owned
}

// isReconciled reports whether the member has reached the target assignment of an epoch.
func (m *member) isReconciled(targetEpoch int32) bool {
	return m.state == stable && m.Epoch == targetEpoch
}

// sameMetadata reports whether m and n, two snapshots of the same member, are equal apart from their assignment.
func (m *member) sameMetadata(n *member) bool {
	return m.subscription == n.subscription && modern.EqualNullable(m.instanceID, n.instanceID) &&
		modern.EqualNullable(m.rackID, n.rackID) &&
		modern.EqualNullable(m.assignor, n.assignor) && m.clientID == n.clientID && m.clientHost == n.clientHost &&
		m.rebalanceTimeoutMillis == n.rebalanceTimeoutMillis && m.classic == n.classic
}

// sameAssignment reports whether m and n, two snapshots of the same member, have the same assignment.
func (m *member) sameAssignment(n *member) bool {
	return m.Epoch == n.Epoch && m.PreviousEpoch == n.PreviousEpoch && m.state == n.state &&
		m.assigned.equal(n.assigned) && m.revoking.equal(n.revoking)
}

// ClassicSession implements modern.Member.
func (m *member) ClassicSession() (millis int32, isClassic bool) {
	if m.classic == nil {
		return 0, false
	}
	return m.classic.SessionTimeoutMillis, true
}

// assignmentEpoch implements modern.Hooks.AssignmentEpoch.
func (m *member) assignmentEpoch(topic [16]byte, partition int32) (epoch int32, has bool) {
	if epoch, has = m.assigned.epoch(topic, partition); has {
		return epoch, true
	}
	return m.revoking.epoch(topic, partition)
}

// watchRevocation sets a deadline that removes the member unless it revokes its partitions within its rebalance timeout
// (rule NGRP-08 in kafka-rules.md).
func (g *Group) watchRevocation(out *coord.Output, m *member) {
	g.CancelDeadline(m)
	if m.state == unrevokedPartitions && m.classic == nil {
		g.AwaitNextEpoch(out, m, m.rebalanceTimeoutMillis, "partitions were not revoked within the rebalance timeout")
	}
}

// Client implements modern.Member.
func (m *member) Client() string { return m.clientID }
