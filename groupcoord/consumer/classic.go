package consumer

import (
	"bytes"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// protocolType is the protocol type that consumers send in JoinGroup.
const protocolType = "consumer"

// ClassicJoin is the JoinGroup request of a classic protocol client that joins or rejoins a consumer group.
type ClassicJoin struct {
	// MemberID is "" for a client that has none yet.
	MemberID               string
	InstanceID             *string
	RebalanceTimeoutMillis int32
	ProtocolType           string
	ClassicMember
	// RequiresKnownID is set if a new client must rejoin with the member ID that it is given (KIP-394).
	RequiresKnownID bool
}

// ClassicJoinResult is the result of a ClassicJoin.
type ClassicJoinResult struct {
	MemberID string
	// Epoch is the member epoch, which the client sees as the generation ID.
	Epoch int32
	// Protocol is the selected protocol: the first one in the member's request.
	Protocol string
}

// classicCounts tracks which protocols the classic members of a group have in common.
type classicCounts struct {
	members   int
	protocols map[string]int
	bytes     int
}

func (c *classicCounts) add(m *ClassicMember, by int) {
	if m == nil {
		return
	}
	if c.protocols == nil {
		c.protocols = map[string]int{}
	}
	c.members += by
	for _, p := range m.Protocols {
		modern.AddCounts(c.protocols, by, p.Name)
	}
	c.bytes += by * m.size()
}

// size estimates the memory used by the member's protocols.
func (m *ClassicMember) size() (n int) {
	if m != nil {
		for _, p := range m.Protocols {
			n += len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

func (m *ClassicMember) equal(n *ClassicMember) bool {
	return m != nil && m.SessionTimeoutMillis == n.SessionTimeoutMillis &&
		slices.EqualFunc(m.Protocols, n.Protocols, func(a, b ClassicProtocol) bool {
			return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
		})
}

// JoinClassic adds a classic protocol member to the group. The coordinator computes its assignment like that of any
// other member, so the response names no group leader, and its generation ID is the member epoch (rule MIGR-04 in
// kafka-rules.md).
func (g *Group) JoinClassic(out *coord.Output, c modern.Caller, j *ClassicJoin,
	done func(out *coord.Output, result ClassicJoinResult, code int16)) {
	// Unlike a classic group, a consumer group doesn't echo the member ID in a rejection.
	rejectWith := func(kafkaErr *kerr.Error) { done(out, ClassicJoinResult{}, kafkaErr.Code) }
	isNew := j.MemberID == ""
	if isNew {
		j.MemberID = g.Host.NewID()
	}
	supported := func(p ClassicProtocol) bool { return g.classic.protocols[p.Name] == g.classic.members }
	switch {
	case g.policy() == "disabled", j.ProtocolType != protocolType, !slices.ContainsFunc(j.Protocols, supported):
		rejectWith(kerr.InconsistentGroupProtocol)
		return
	case isNew && j.RequiresKnownID && j.InstanceID == nil:
		done(out, ClassicJoinResult{MemberID: j.MemberID}, kerr.MemberIDRequired.Code)
		return
	}
	sub, err := readSubscription(j.Protocols[0].Metadata)
	if err != nil {
		rejectWith(kerr.InconsistentGroupProtocol)
		return
	}

	// From here on, the join is handled like a ConsumerGroupHeartbeat request that has all of its fields set.
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.MemberID, r.InstanceID, r.RackID, r.RebalanceTimeoutMillis = j.MemberID, j.InstanceID, sub.rack,
		j.RebalanceTimeoutMillis
	r.SubscribedTopicNames, r.SubscribedTopicRegex = append([]string{}, sub.topics...), new("")
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for id, partitions := range g.byID(sub.owned) {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: partitions})
	}
	h := &heartbeat{g: g, out: out, r: r, topicsVersion: g.topicsVersion}
	if kafkaErr := h.findClassic(isNew); kafkaErr != nil {
		rejectWith(kafkaErr)
		return
	}
	h.update(c)
	h.after.classic = &j.ClassicMember
	if h.before.classic.equal(&j.ClassicMember) {
		h.after.classic = h.before.classic
	}
	if kafkaErr := h.computeChanges(); kafkaErr != nil {
		rejectWith(kafkaErr)
		return
	}
	h.writeClassic(j, done)
}

// findClassic finds the member that sent a JoinGroup request, or creates it. An unknown member ID is accepted, with two
// exceptions. A static member must use the member ID that belongs to its instance ID. A client that reports owned
// partitions must have been removed from the group earlier; it gets UNKNOWN_MEMBER_ID, because other members may own
// those partitions now.
func (h *heartbeat) findClassic(isNew bool) *kerr.Error {
	g, r := h.g, h.r
	known, static := g.Members[r.MemberID], g.StaticMember(r.InstanceID)
	switch {
	case g.IsFullFor(r.MemberID, r.InstanceID):
		return kerr.GroupMaxSizeReached
	case r.InstanceID != nil && static != nil && isNew:
		h.replace(static)
	case r.InstanceID != nil && static == nil && !isNew:
		return kerr.UnknownMemberID
	case static != nil && static.ID != r.MemberID:
		return kerr.FencedInstanceID
	case known != nil:
		h.before = known
	case !isNew && len(r.Topics) > 0:
		return kerr.UnknownMemberID
	default:
		h.before, h.isNew = g.newMember(r.MemberID), true
	}
	return nil
}

func (h *heartbeat) writeClassic(j *ClassicJoin, done func(*coord.Output, ClassicJoinResult, int16)) {
	g, result := h.g, ClassicJoinResult{h.after.ID, h.after.Epoch, j.Protocols[0].Name}
	onAppended := func(out *coord.Output, m *member) {
		g.topicsVersion = h.topicsVersion
		g.awaitClassic(out, m, "SyncGroup was not received within the rebalance timeout")
		if h.replaced != nil && h.replaced.classic == nil {
			g.downgrade(out, nil, nil)
		}
	}
	onDone := func(out *coord.Output, err error) {
		if err != nil {
			done(out, ClassicJoinResult{}, coord.ResponseCode(err))
			return
		}
		done(out, result, 0)
	}
	g.WriteHeartbeat(h.out, result.MemberID, h.records, h.hasNewAssignment, h.bumpReason, onAppended, onDone)
}

// awaitClassic sets a deadline that removes a classic member unless it sends its JoinGroup or SyncGroup request within
// its rebalance timeout.
func (g *Group) awaitClassic(out *coord.Output, m *member, reason string) {
	g.SetDeadline(out, m, m.rebalanceTimeoutMillis, reason)
}

// requireRejoin starts the timeout within which a classic member must rejoin, and returns REBALANCE_IN_PROGRESS, which
// makes the member rejoin.
func (g *Group) requireRejoin(out *coord.Output, m *member) *kerr.Error {
	if !m.HasDeadline() {
		g.awaitClassic(out, m, "JoinGroup was not received within the rebalance timeout")
	}
	return kerr.RebalanceInProgress
}

// classicMember finds the classic member that a request identifies.
func (g *Group) classicMember(id string, instanceID *string, generation int32) (*member, *kerr.Error) {
	m, kafkaErr := g.ValidateMember(id, instanceID)
	switch {
	case kafkaErr != nil:
		return nil, kafkaErr
	case m.classic == nil:
		return nil, kerr.UnknownMemberID
	case m.Epoch != generation:
		return nil, kerr.IllegalGeneration
	}
	return m, nil
}

// HeartbeatClassic handles a Heartbeat. A classic member's assignment changes only when it joins, so the member is told
// to rejoin whenever that would make progress (MIGR-03).
func (g *Group) HeartbeatClassic(out *coord.Output, r *kmsg.HeartbeatRequest) *kerr.Error {
	m, kafkaErr := g.classicMember(r.MemberID, r.InstanceID, r.Generation)
	if kafkaErr != nil {
		return kafkaErr
	}
	g.StartSession(out, m)
	if g.canReconcile(m) || g.needsClassicRejoin(out) {
		return g.requireRejoin(out, m)
	}
	return nil
}

// canReconcile reports whether a member can take a step toward its target assignment.
func (g *Group) canReconcile(m *member) bool {
	switch {
	case m.Epoch < g.Target.Epoch: // there is a new assignment
		return true
	case m.state == unrevokedPartitions:
		return true
	case m.state == unreleasedPartitions:
		return !g.awaitsPartitions(m)
	}
	return false
}

// needsClassicRejoin reports whether a new assignment is due while all members use the classic protocol. A classic
// Heartbeat request doesn't compute an assignment, so a member must rejoin to trigger one. This case is rare: such a
// group is downgraded to a classic group, unless the migration policy forbids that or the group is too large.
func (g *Group) needsClassicRejoin(out *coord.Output) bool {
	return g.classic.members == len(g.Members) && g.MayAssign(out) &&
		(g.epoch > g.Target.Epoch || g.topicsVersion != g.Host.Topics.TopicsVersion()+1)
}

// awaitsPartitions reports whether another member still owns a partition in m's target assignment.
func (g *Group) awaitsPartitions(m *member) bool {
	for id, partitions := range g.targets[m.ID] {
		has := m.assigned.topic(id)
		for _, p := range partitions {
			if _, own := has.epoch(p); own {
				continue
			}
			if _, held := g.owners[id][p]; held {
				return true
			}
		}
	}
	return false
}

// SyncClassic responds to a SyncGroup with the member's assignment.
func (g *Group) SyncClassic(out *coord.Output, r *kmsg.SyncGroupRequest,
	done func(out *coord.Output, assignment []byte, code int16)) {
	m, kafkaErr := g.classicMember(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case kafkaErr != nil:
	case r.ProtocolType != nil && *r.ProtocolType != protocolType,
		r.Protocol != nil && *r.Protocol != m.classic.Protocols[0].Name:
		kafkaErr = kerr.InconsistentGroupProtocol
	case m.Epoch < g.Target.Epoch && m.state != unrevokedPartitions:
		kafkaErr = g.requireRejoin(out, m)
	}
	if kafkaErr != nil {
		done(out, nil, kafkaErr.Code)
		return
	}
	g.CancelDeadline(m)
	g.StartSession(out, m)
	assignment := g.classicAssignment(m.classic, m.assigned.byTopic())
	out.Write(coord.Write{Done: func(out *coord.Output, err error) {
		if err != nil {
			done(out, nil, coord.ResponseCode(err))
			return
		}
		done(out, assignment, 0)
	}})
}

// LeaveClassic removes the members listed in a LeaveGroup request, whichever protocol they use, and responds once the
// removal is committed.
func (g *Group) LeaveClassic(out *coord.Output, leaving []kmsg.LeaveGroupRequestMember,
	done func(out *coord.Output, results []kmsg.LeaveGroupResponseMember, code int16)) {
	var members []*member
	named := map[*member]bool{}
	results := make([]kmsg.LeaveGroupResponseMember, len(leaving))
	for i, l := range leaving {
		m := g.Members[l.MemberID]
		if l.InstanceID != nil {
			m = g.StaticMember(l.InstanceID)
		}
		a := kmsg.NewLeaveGroupResponseMember()
		a.MemberID, a.InstanceID = l.MemberID, l.InstanceID
		switch {
		case m == nil:
			a.ErrorCode = kerr.UnknownMemberID.Code
		case l.MemberID != "" && l.MemberID != m.ID:
			a.ErrorCode = kerr.FencedInstanceID.Code
		case !named[m]:
			named[m] = true
			members = append(members, m)
			g.ReportLeave(out, m, l.Reason)
		}
		results[i] = a
	}
	if len(members) == 0 {
		done(out, results, 0)
		return
	}
	cause := modern.Cause{Reason: modern.MembersLeft, Member: members[0].ID}
	g.remove(out, members, cause, func(out *coord.Output, err error) { done(out, results, coord.ResponseCode(err)) })
}

// policy returns which online migrations are allowed: "bidirectional", "upgrade", "downgrade" or "disabled" (MIGR-01).
func (g *Group) policy() string { return Policy(g.Settings()) }

// Policy returns group.consumer.migration.policy in lower case.
func Policy(settings config.Layers) string {
	return strings.ToLower(settings.Effective(config.Broker, "group.consumer.migration.policy"))
}
