package streams

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// memberState says how far a member is on its way to its target. The numbers are Kafka's.
type memberState int8

const (
	// stable: the member has all that its target epoch gives to it.
	stable memberState = 1
	// revoking: the member must first report that it has given tasks up.
	revoking memberState = 2
	// waiting: other members still have tasks that are to be this one's.
	waiting memberState = 3
)

// member is a member of a group.
type member struct {
	modern.Seat
	memberValue
	// located is what can be asked at the member's endpoint; nil if that has to be found out again.
	located *located
	// offsets are how far the member is with the state of its tasks. They aren't in the log.
	offsets taskOffsets

	state    memberState
	assigned duties
	// revoking are tasks that the member must give up.
	revoking duties
}

func newMember(id string) *member {
	return &member{Seat: modern.Seat{ID: id}, state: stable,
		memberValue: memberValue{rebalanceTimeoutMillis: -1, topologyEpoch: -1}}
}

// settled says that the member has reached the target of an epoch.
func (m *member) settled(targetEpoch int32) bool { return m.state == stable && m.Epoch == targetEpoch }

func (m *member) sameAssignment(n *member) bool {
	return m.Epoch == n.Epoch && m.PreviousEpoch == n.PreviousEpoch && m.state == n.state &&
		m.assigned.equal(n.assigned) && m.revoking.equal(n.revoking)
}

// sameData says whether a member says the same about itself.
func (v *memberValue) sameData(w *memberValue) bool {
	return v.sameForTasks(w) && modern.Same(v.instanceID, w.instanceID) && v.clientID == w.clientID &&
		v.clientHost == w.clientHost && v.rebalanceTimeoutMillis == w.rebalanceTimeoutMillis &&
		modern.Same(v.endpoint, w.endpoint)
}

// sameForTasks says whether nothing has changed on which an assignment may depend.
func (v *memberValue) sameForTasks(w *memberValue) bool {
	return v.topologyEpoch == w.topologyEpoch && v.processID == w.processID && modern.Same(v.rackID, w.rackID) &&
		slices.Equal(v.tags, w.tags)
}

// since is modern.Kind.Since. A member commits for its active tasks.
func (g *Group) since(m *member, topic [16]byte, partition int32) (epoch int32, has bool) {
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

// watchRevocation gives a member that must give up tasks its rebalance timeout to do so.
func (g *Group) watchRevocation(out *coord.Output, m *member) {
	if g.CancelDeadline(m); m.state == revoking {
		g.AwaitNextEpoch(out, m, m.rebalanceTimeoutMillis, "it did not revoke its tasks within the rebalance timeout")
	}
}
