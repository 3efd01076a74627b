package groupcoord

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// state is the state of a classic group, such as Stable or PreparingRebalance.
type state int8

const (
	empty               state = iota // no members
	preparingRebalance               // the join phase of a rebalance; see rebalance.go
	completingRebalance              // the sync phase
	stable                           // the generation's assignment is committed
	dead                             // reported for a group that doesn't exist; no group is in this state
)

// String returns the state's name in Kafka's responses.
func (s state) String() string {
	switch s {
	case empty:
		return "Empty"
	case preparingRebalance:
		return "PreparingRebalance"
	case completingRebalance:
		return "CompletingRebalance"
	case stable:
		return "Stable"
	default:
		return "Dead"
	}
}

// protocolTypeConsumer is the only protocol type whose metadata the coordinator parses.
const protocolTypeConsumer = "consumer"

// group is a classic group.
type group struct {
	id              string
	state, previous state
	// stateSinceWall is when the group entered its state, in Unix milliseconds. It is -1 if that is unknown, for example
	// because the group was loaded from a record version without this timestamp.
	stateSinceWall int64
	// protocolType is "" until the first member joins.
	protocolType string
	// protocol is the protocol chosen for the generation; nil if the group has no members.
	protocol   *string
	generation int32
	leader     string // the leader's member ID, or "" if there is no leader

	members []*member // in the order in which they joined
	byID    map[string]*member
	static  map[string]*member // by instance ID
	// pending holds the member IDs issued to clients that haven't joined with them yet (KIP-394), with the timers that
	// expire them.
	pending map[string]*coord.Timer
	// supported counts, for each protocol, the members that support it.
	supported      map[string]int
	numJoining     int // members with a delayed JoinGroup request
	numSyncPending int // members that haven't sent SyncGroup in this generation
	bytes          int // memory used by the members

	// subscribed holds the topics that members of a group of type "consumer" subscribe to; nil if unknown.
	subscribed map[string]struct{}

	// newMemberAdded is set if a member joined during a new group's initial rebalance delay.
	newMemberAdded bool
	// initialDelayLimit is the time on the system clock (Output.Real) beyond which new members can't extend the initial
	// delay. See shortInitialDelayMillis.
	initialDelayLimit int64

	// joinTimer ends the join phase, after the rebalance timeout or the initial rebalance delay.
	joinTimer *coord.Timer
	// syncTimer removes the members that send no SyncGroup within the rebalance timeout.
	syncTimer *coord.Timer

	// rebalance describes the running rebalance, or is nil.
	rebalance *modern.Rebalance

	// inLog is set if the group has been persisted in __consumer_offsets.
	inLog bool
}

func newGroup(id string, wall int64) *group {
	return &group{
		id: id, state: empty, previous: dead, stateSinceWall: wall,
		byID: map[string]*member{}, static: map[string]*member{}, pending: map[string]*coord.Timer{},
		supported: map[string]int{},
	}
}

func (g *group) in(states ...state) bool { return slices.Contains(states, g.state) }

func (g *group) transition(to state, wall int64) {
	g.previous, g.state = g.state, to
	g.stateSinceWall = wall
}

// hasNoMembers reports whether the group has no members. It may still have committed offsets and pending member IDs.
func (g *group) hasNoMembers() bool { return g.state == empty }

func (g *group) usesConsumerProtocol() bool { return g.protocolType == protocolTypeConsumer }

// protocolTypeOrNil returns the protocol type for JoinGroup and SyncGroup responses.
func (g *group) protocolTypeOrNil() *string {
	if g.protocolType == "" {
		return nil
	}
	return &g.protocolType
}

// add adds a member. The first member determines the group's protocol type.
func (g *group) add(m *member, protocolType string) {
	if len(g.members) == 0 {
		g.protocolType = protocolType
	}
	g.members = append(g.members, m)
	g.byID[m.id] = m
	if m.instanceID != nil {
		g.static[*m.instanceID] = m
	}
	if g.leader == "" {
		g.leader = m.id
	}
	g.countProtocols(m, 1)
	if m.join != nil {
		g.numJoining++
	}
}

// countProtocols includes a member in g.supported and g.bytes if by is 1, and excludes it if by is -1.
func (g *group) countProtocols(m *member, by int) {
	for _, p := range m.protocols {
		g.supported[p.name] += by
		if g.supported[p.name] == 0 {
			delete(g.supported, p.name)
		}
	}
	g.bytes += by * m.size()
}

// remove removes a member. The caller handles its timer and its delayed requests.
func (g *group) remove(m *member) {
	i := slices.Index(g.members, m)
	if i < 0 {
		return
	}
	g.members = slices.Delete(g.members, i, i+1)
	delete(g.byID, m.id)
	if m.instanceID != nil && g.static[*m.instanceID] == m {
		delete(g.static, *m.instanceID)
	}
	g.countProtocols(m, -1)
	if m.join != nil {
		g.numJoining--
	}
	g.setSyncPending(m, false)
	if g.leader == m.id {
		g.leader = ""
		if len(g.members) > 0 {
			g.leader = g.members[0].id
		}
	}
}

// replace gives m the position, the instance ID and any leadership of the static member old. The caller handles their
// timers and delayed requests.
func (g *group) replace(old, m *member) {
	g.setSyncPending(old, false)
	g.countProtocols(old, -1)
	delete(g.byID, old.id)

	g.members[slices.Index(g.members, old)] = m
	g.byID[m.id] = m
	g.static[*m.instanceID] = m
	g.countProtocols(m, 1)
	if g.leader == old.id {
		g.leader = m.id
	}
}

func (g *group) setSyncPending(m *member, pending bool) {
	if m.syncPending == pending {
		return
	}
	m.syncPending = pending
	if pending {
		g.numSyncPending++
	} else {
		g.numSyncPending--
	}
}

// delayJoin holds a JoinGroup request until the join phase completes. If the member already has a delayed JoinGroup
// request, the client must have abandoned it, so that earlier request fails with REBALANCE_IN_PROGRESS.
func (g *group) delayJoin(out *coord.Output, m *member, j *delayedJoin) {
	if abandoned := g.takeDelayedJoin(m); abandoned != nil {
		abandoned.fail(out, m.id, kerr.RebalanceInProgress)
	}
	m.join = j
	g.numJoining++
}

// takeDelayedJoin removes and returns a member's delayed JoinGroup request, or nil if there is none. The caller must
// respond to it.
func (g *group) takeDelayedJoin(m *member) *delayedJoin {
	j := m.join
	if j != nil {
		m.join = nil
		g.numJoining--
	}
	return j
}

// failDelayed fails a member's delayed requests. memberID is the ID to put into the JoinGroup response.
func (g *group) failDelayed(out *coord.Output, m *member, memberID string, reason *kerr.Error) {
	if j := g.takeDelayedJoin(m); j != nil {
		j.fail(out, memberID, reason)
	}
	if waiting := m.takeDelayedSync(); waiting != nil {
		waiting.fail(out, reason.Code)
	}
}

// update replaces a member's protocols and timeouts.
func (g *group) update(m *member, protocols []protocol, rebalanceTimeoutMillis, sessionTimeoutMillis int32) {
	g.countProtocols(m, -1)
	m.protocols = protocols
	g.countProtocols(m, 1)
	m.rebalanceTimeoutMillis, m.sessionTimeoutMillis = rebalanceTimeoutMillis, sessionTimeoutMillis
}

func (g *group) setAssignment(m *member, assignment []byte) {
	g.bytes += len(assignment) - len(m.assignment)
	m.assignment = assignment
}

// allJoined reports whether the join phase has nobody left to wait for: every member has a delayed JoinGroup request,
// and no client has yet to join with a pending member ID. That is also true of a group without members.
func (g *group) allJoined() bool { return len(g.members) == g.numJoining && len(g.pending) == 0 }

// rebalanceTimeoutMillis returns the longest of the members' rebalance timeouts (CGRP-10). Each phase of a rebalance
// may take that long.
func (g *group) rebalanceTimeoutMillis() int64 {
	longest := int32(0)
	for _, m := range g.members {
		longest = max(longest, m.rebalanceTimeoutMillis)
	}
	return int64(longest)
}

// supports reports whether a member with these protocols is compatible with the group (CGRP-07).
func (g *group) supports(protocolType string, protocols []protocol) bool {
	if g.state == empty {
		return protocolType != "" && len(protocols) > 0
	}
	if g.protocolType != protocolType {
		return false
	}
	return slices.ContainsFunc(protocols, func(p protocol) bool { return g.supported[p.name] == len(g.members) })
}

// validate returns the member identified by a request, or an error if the IDs are invalid (rule CGRP-32 in
// kafka-rules.md).
func (g *group) validate(memberID string, instanceID *string) (*member, *kerr.Error) {
	if instanceID != nil {
		holder := g.static[*instanceID]
		if holder == nil {
			return nil, kerr.UnknownMemberID
		}
		if holder.id != memberID {
			return nil, kerr.FencedInstanceID
		}
	}

	m := g.byID[memberID]
	if m == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, nil
}

// electLeader keeps the current leader if it has rejoined, and otherwise elects the oldest member that has (CGRP-15).
// It returns false if no member has rejoined.
func (g *group) electLeader() bool {
	if leader := g.byID[g.leader]; leader != nil && leader.join != nil {
		return true
	}
	if g.leader == "" {
		return false
	}
	for _, m := range g.members {
		if m.join != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// selectProtocol chooses the protocol of a generation. Each member votes for the first of its protocols that all
// members support. The protocol with the most votes wins (CGRP-13). It returns false if the members have no protocol in
// common.
func selectProtocol(members []*member) (string, bool) {
	supporters := map[string]int{}
	for _, m := range members {
		for _, p := range m.protocols {
			supporters[p.name]++
		}
	}
	supportedByAll := func(p protocol) bool { return supporters[p.name] == len(members) }

	votes := map[string]int{}
	var candidates []string // in the order of their first votes
	for _, m := range members {
		first := slices.IndexFunc(m.protocols, supportedByAll)
		if first < 0 {
			continue
		}
		name := m.protocols[first].name
		if votes[name] == 0 {
			candidates = append(candidates, name)
		}
		votes[name]++
	}
	if len(candidates) == 0 {
		return "", false
	}

	// Kafka counts the votes in a HashMap, so a tie is broken by that map's iteration order. MaxFunc returns the first of
	// several maximums.
	slices.SortStableFunc(candidates, func(a, b string) int { return javaBucket(a) - javaBucket(b) })
	return slices.MaxFunc(candidates, func(a, b string) int { return votes[a] - votes[b] }), true
}

// subscribesTo reports whether the group is subscribed to a topic. If the protocol type is "consumer" but the
// subscriptions can't be parsed, the group is treated as subscribed to all topics.
func (g *group) subscribesTo(topic string) bool {
	if g.subscribed != nil {
		_, ok := g.subscribed[topic]
		return ok
	}
	return g.usesConsumerProtocol()
}

// computeSubscribedTopics computes the topics that the members subscribe to, from their metadata for the chosen
// protocol (OFFS-13).
func (g *group) computeSubscribedTopics() {
	g.subscribed = nil
	switch {
	case !g.usesConsumerProtocol():
	case len(g.members) == 0:
		g.subscribed = map[string]struct{}{}
	case g.protocol != nil:
		topics := map[string]struct{}{}
		for _, m := range g.members {
			if !addSubscription(topics, m.metadata(*g.protocol)) {
				return
			}
		}
		g.subscribed = topics
	}
}
