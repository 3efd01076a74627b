package streams

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// memberState is a member's reconciliation state. The values match Kafka's.
type memberState int8

const (
	// stable means that the member owns its entire target assignment.
	stable memberState = 1
	// unrevokedTasks means that the member must first acknowledge that it has revoked tasks.
	unrevokedTasks memberState = 2
	// unreleasedTasks means that other members still own tasks of this member's target assignment.
	unreleasedTasks memberState = 3
)

// member is a member of a group.
type member struct {
	modern.BaseMember
	memberValue
	// endpointCache caches the partitions that can be queried at the member's endpoint. It is nil if it must be
	// recomputed.
	endpointCache *endpointCache
	// offsets are the member's task offsets. They are not persisted.
	offsets taskOffsets

	state    memberState
	assigned tasksByRole
	// revoking are the tasks that the member must revoke.
	revoking tasksByRole
}

func newMember(id string) *member {
	return &member{BaseMember: modern.BaseMember{ID: id}, state: stable,
		memberValue: memberValue{rebalanceTimeoutMillis: -1, topologyEpoch: -1}}
}

// isReconciled reports whether the member has reached the target assignment of an epoch.
func (m *member) isReconciled(targetEpoch int32) bool {
	return m.state == stable && m.Epoch == targetEpoch
}

func (m *member) sameAssignment(n *member) bool {
	return m.Epoch == n.Epoch && m.PreviousEpoch == n.PreviousEpoch && m.state == n.state &&
		m.assigned.equal(n.assigned) && m.revoking.equal(n.revoking)
}

// sameMetadata reports whether v and w, two snapshots of the same member, have the same metadata.
func (v *memberValue) sameMetadata(w *memberValue) bool {
	return v.sameAssignmentInputs(w) && modern.EqualNullable(v.instanceID, w.instanceID) && v.clientID == w.clientID &&
		v.clientHost == w.clientHost && v.rebalanceTimeoutMillis == w.rebalanceTimeoutMillis &&
		modern.EqualNullable(v.endpoint, w.endpoint)
}

// sameAssignmentInputs reports whether the metadata that affects the assignment is unchanged.
func (v *memberValue) sameAssignmentInputs(w *memberValue) bool {
	return v.topologyEpoch == w.topologyEpoch && v.processID == w.processID && modern.EqualNullable(v.rackID, w.rackID) &&
		slices.Equal(v.tags, w.tags)
}

// assignmentEpoch implements modern.Hooks.AssignmentEpoch. A member may commit offsets only for its active tasks.
func (g *Group) assignmentEpoch(m *member, topic [16]byte, partition int32) (epoch int32, has bool) {
	if g.topology == nil {
		return 0, false
	}
	name, _ := g.Host.Topics.TopicByID(topic)
	t := task{g.topology.bySource[name], partition}
	if epoch, has = m.assigned[active][t]; !has {
		epoch, has = m.revoking[active][t]
	}
	return epoch, has
}

// watchRevocation sets a deadline that removes the member unless it revokes its tasks within its rebalance timeout.
func (g *Group) watchRevocation(out *coord.Output, m *member) {
	g.CancelDeadline(m)
	if m.state == unrevokedTasks {
		g.AwaitNextEpoch(out, m, m.rebalanceTimeoutMillis, "tasks were not revoked within the rebalance timeout")
	}
}

// Client implements modern.Member.
func (m *member) Client() string { return m.clientID }
