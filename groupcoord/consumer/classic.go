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

// protocolType is what classic members call a group of consumers.
const protocolType = "consumer"

// ClassicJoin is the JoinGroup of a client that joins a consumer group, or joins it again.
type ClassicJoin struct {
	// MemberID is "" for a client that has none yet.
	MemberID               string
	InstanceID             *string
	RebalanceTimeoutMillis int32
	ProtocolType           string
	ClassicMember
	// NeedsID says that a new client must come back with the member id that it gets (KIP-394).
	NeedsID bool
}

// ClassicPlace is the answer to a ClassicJoin.
type ClassicPlace struct {
	MemberID string
	// Epoch is the member's epoch, which it knows as the group's generation.
	Epoch int32
	// Protocol is the protocol for which the member's assignments are made, the first that it offers.
	Protocol string
}

// classicCounts say which protocols the classic members of a group have in common.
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
		modern.Count(c.protocols, by, p.Name)
	}
	c.bytes += by * m.size()
}

// size returns about how much memory the member's protocols take.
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

// JoinClassic lets a client that uses JoinGroup take part in the group. It is assigned like the other members, and told
// so as a follower: no leader, and its epoch as the generation (MIGR-04).
func (g *Group) JoinClassic(out *coord.Output, c modern.Caller, j *ClassicJoin,
	done func(out *coord.Output, place ClassicPlace, code int16)) {
	asked := j.MemberID
	refuse := func(refused *kerr.Error) { done(out, ClassicPlace{MemberID: asked}, refused.Code) }
	isNew := asked == ""
	if isNew {
		j.MemberID = g.Host.NewID()
	}
	supported := func(p ClassicProtocol) bool { return g.classic.protocols[p.Name] == g.classic.members }
	switch {
	case g.policy() == "disabled", j.ProtocolType != protocolType, !slices.ContainsFunc(j.Protocols, supported):
		refuse(kerr.InconsistentGroupProtocol)
		return
	case isNew && j.NeedsID && j.InstanceID == nil:
		done(out, ClassicPlace{MemberID: j.MemberID}, kerr.MemberIDRequired.Code)
		return
	}
	reads, err := readSubscription(j.Protocols[0].Metadata)
	if err != nil {
		refuse(kerr.InconsistentGroupProtocol)
		return
	}

	// The rest is a heartbeat that says everything.
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.MemberID, r.InstanceID, r.RackID, r.RebalanceTimeoutMillis = j.MemberID, j.InstanceID, reads.rack,
		j.RebalanceTimeoutMillis
	r.SubscribedTopicNames, r.SubscribedTopicRegex = append([]string{}, reads.topics...), new("")
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for id, partitions := range g.byID(reads.owned) {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: partitions})
	}
	h := &heartbeat{g: g, out: out, r: r, topicsVersion: g.topicsVersion}
	if refused := h.findClassic(isNew); refused != nil {
		refuse(refused)
		return
	}
	h.update(c)
	if h.after.classic = &j.ClassicMember; h.before.classic.equal(&j.ClassicMember) {
		h.after.classic = h.before.classic
	}
	if refused := h.proceed(); refused != nil {
		refuse(refused)
		return
	}
	h.writeClassic(j, done)
}

// findClassic finds a classic member or makes a new one. Any member id will do, but that of an instance. Who says that
// it has partitions has been in the group, and must learn that it is out: others may have them.
func (h *heartbeat) findClassic(isNew bool) *kerr.Error {
	g, r := h.g, h.r
	known, static := g.Members[r.MemberID], g.Static(r.InstanceID)
	switch {
	case g.Rejects(r.MemberID, r.InstanceID):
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

func (h *heartbeat) writeClassic(j *ClassicJoin, done func(*coord.Output, ClassicPlace, int16)) {
	g, place := h.g, ClassicPlace{h.after.ID, h.after.Epoch, j.Protocols[0].Name}
	g.WriteHeartbeat(h.out, place.MemberID, h.records, h.assigns, func(out *coord.Output, m *member) {
		g.topicsVersion = h.topicsVersion
		g.awaitClassic(out, m, "it did not send SyncGroup in time")
		if h.replaced != nil && h.replaced.classic == nil {
			g.downgrade(out, nil, nil)
		}
	}, func(out *coord.Output, err error) {
		if err != nil {
			done(out, ClassicPlace{}, coord.ResponseCode(err))
			return
		}
		done(out, place, 0)
	})
}

// awaitClassic gives a classic member its rebalance timeout to join again or to ask for its assignment.
func (g *Group) awaitClassic(out *coord.Output, m *member, reason string) {
	g.SetDeadline(out, m, m.rebalanceTimeoutMillis, reason)
}

// mustRejoin makes sure that a classic member joins again in time.
func (g *Group) mustRejoin(out *coord.Output, m *member) *kerr.Error {
	if !m.HasDeadline() {
		g.awaitClassic(out, m, "it did not rejoin in time")
	}
	return kerr.RebalanceInProgress
}

// classicMember finds the classic member that a request names.
func (g *Group) classicMember(id string, instanceID *string, generation int32) (*member, *kerr.Error) {
	m, refused := g.Named(id, instanceID)
	switch {
	case refused != nil:
		return nil, refused
	case m.classic == nil:
		return nil, kerr.UnknownMemberID
	case m.Epoch != generation:
		return nil, kerr.IllegalGeneration
	}
	return m, nil
}

// HeartbeatClassic answers a Heartbeat. The member must join again if there is a new assignment, if it has to give
// partitions up, and once partitions that it waits for are free (MIGR-03).
func (g *Group) HeartbeatClassic(out *coord.Output, r *kmsg.HeartbeatRequest) *kerr.Error {
	m, refused := g.classicMember(r.MemberID, r.InstanceID, r.Generation)
	if refused != nil {
		return refused
	}
	g.StartSession(out, m)
	if m.Epoch < g.Target.Epoch || m.state == revoking || m.state == waiting && !g.waits(m) || g.idles(out) {
		return g.mustRejoin(out, m)
	}
	return nil
}

// idles says that a new assignment is due, and all members are classic. None of them makes one until it joins again.
// Such a group may not become a classic one, or is too large for that.
func (g *Group) idles(out *coord.Output) bool {
	return g.classic.members == len(g.Members) && g.MayAssign(out) &&
		(g.epoch > g.Target.Epoch || g.topicsVersion != g.Host.Topics.TopicsVersion()+1)
}

// waits says whether another member still has something of the member's target.
func (g *Group) waits(m *member) bool {
	for id, partitions := range g.targets[m.ID] {
		has := m.assigned.topic(id)
		for _, p := range partitions {
			if _, own := has.epoch(p); own {
				continue
			}
			if _, held := g.holders[id][p]; held {
				return true
			}
		}
	}
	return false
}

// SyncClassic answers a SyncGroup with the member's assignment.
func (g *Group) SyncClassic(out *coord.Output, r *kmsg.SyncGroupRequest,
	done func(out *coord.Output, assignment []byte, code int16)) {
	m, refused := g.classicMember(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case refused != nil:
	case r.ProtocolType != nil && *r.ProtocolType != protocolType,
		r.Protocol != nil && *r.Protocol != m.classic.Protocols[0].Name:
		refused = kerr.InconsistentGroupProtocol
	case m.Epoch < g.Target.Epoch && m.state != revoking:
		refused = g.mustRejoin(out, m)
	}
	if refused != nil {
		done(out, nil, refused.Code)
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

// LeaveClassic removes the members that a LeaveGroup names, whichever protocol they use, and answers once that is
// committed.
func (g *Group) LeaveClassic(out *coord.Output, leaving []kmsg.LeaveGroupRequestMember,
	done func(out *coord.Output, answers []kmsg.LeaveGroupResponseMember, code int16)) {
	var members []*member
	named := map[*member]bool{}
	answers := make([]kmsg.LeaveGroupResponseMember, len(leaving))
	for i, l := range leaving {
		m := g.Members[l.MemberID]
		if l.InstanceID != nil {
			m = g.Static(l.InstanceID)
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
		}
		answers[i] = a
	}
	if len(members) == 0 {
		done(out, answers, 0)
		return
	}
	g.remove(out, members, func(out *coord.Output, err error) { done(out, answers, coord.ResponseCode(err)) })
}

// policy says which groups may change their protocol while they have members: "bidirectional", "upgrade", "downgrade"
// or "disabled" (MIGR-01).
func (g *Group) policy() string { return Policy(g.Settings()) }

// Policy returns group.consumer.migration.policy in lower case.
func Policy(settings config.Layers) string {
	return strings.ToLower(settings.Effective(config.Broker, "group.consumer.migration.policy"))
}
