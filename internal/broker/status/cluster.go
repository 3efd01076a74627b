package status

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// maxUnresponsive is how long a node of the metadata quorum may be unresponsive before it is reported as a problem.
const maxUnresponsive = 5 * time.Second

// statusBuilder builds the cluster status from the metadata.
type statusBuilder struct {
	img    *metadata.Image
	quorum quorum.Quorum
	static *config.Static
	self   int32
	// notServing is true while this node is starting, or has lost its lease.
	notServing bool
	// full is true if this broker's disk is full. This can't be read from img, because a full disk is recorded in the
	// metadata only if another broker can take over the partitions.
	full bool
	// memoryExhausted is true if this in-memory broker has exhausted its memory budget.
	memoryExhausted bool
	// maxListed is the maximum number of unhealthy partitions to list.
	maxListed int
	versions  map[int32]string // versions of the other running nodes; nil if unknown
	silent    []int32          // see availability
	// deletedEarly holds, by broker, the bytes that were deleted before their retention expired.
	deletedEarly map[int32]int64
	// slowDisks lists the brokers whose syncs have a lasting backlog.
	slowDisks []int32
	// splitOff lists the running nodes of other clusters with the same ID.
	splitOff []int32
}

// setMembers records what the other running nodes say about themselves. img must be set.
func (m *statusBuilder) setMembers(members []gossip.Member) {
	m.versions = map[int32]string{}
	own := m.img.FormationDigest()
	for _, other := range members {
		switch {
		case other.NodeID < 0 || !other.Formed:
		case own != 0 && other.Formation != 0 && other.Formation != own:
			m.splitOff = append(m.splitOff, other.NodeID)
		default:
			m.versions[other.NodeID] = other.Version
			m.deletedEarly[other.NodeID] = other.DeletedEarlyBytes
			if other.DiskTooSlow {
				m.slowDisks = append(m.slowDisks, other.NodeID)
			}
		}
	}
	slices.Sort(m.splitOff)
}

func (m statusBuilder) availability() availability {
	return availability{img: m.img, self: m.self, noController: m.quorum.LeaderID < 0, notServing: m.notServing,
		versions: m.versions, silent: m.silent}
}

// eachPartition calls fn for every partition, sorted by topic and number.
func (m statusBuilder) eachPartition(fn func(httpapi.PartitionStatus)) {
	a := m.availability()
	for _, name := range m.img.TopicNames() {
		minISR := m.img.Layers(m.static, m.self, name).Int(config.Topic, "min.insync.replicas")
		for i, p := range m.img.Topic(name).Partitions {
			leader, isr := a.leader(p), a.isr(p)
			fn(httpapi.PartitionStatus{
				Topic: name, Partition: int32(i), Leader: leader, Replicas: p.Replicas, ISR: isr,
				UnderReplicated: len(isr) < len(p.Replicas)-len(p.Adding),
				UnderMinISR:     len(isr) < p.EffectiveMinISR(minISR),
				Offline:         leader < 0,
			})
		}
	}
}

// addPartitions counts the partitions and lists the unhealthy ones. It returns each broker's leaders and replicas.
func (m statusBuilder) addPartitions(s *httpapi.ClusterStatus) (leaders, replicas map[int32]int) {
	leaders, replicas = map[int32]int{}, map[int32]int{}
	m.eachPartition(func(p httpapi.PartitionStatus) {
		leaders[p.Leader]++
		for _, id := range p.Replicas {
			replicas[id]++
		}
		s.Partitions.Total++
		s.Partitions.UnderReplicated += countIf(p.UnderReplicated)
		s.Partitions.UnderMinISR += countIf(p.UnderMinISR)
		s.Partitions.Offline += countIf(p.Offline)
		if p.UnderReplicated || p.UnderMinISR || p.Offline {
			s.Unhealthy = append(s.Unhealthy, p)
		}
	})

	slices.SortStableFunc(s.Unhealthy, usersAndWorstFirst)
	listed := min(len(s.Unhealthy), m.maxListed)
	s.UnhealthyOmitted = len(s.Unhealthy) - listed
	s.Unhealthy = s.Unhealthy[:listed]
	return leaders, replicas
}

// usersAndWorstFirst orders unhealthy partitions, so that the many partitions of internal topics hide no others.
func usersAndWorstFirst(a, b httpapi.PartitionStatus) int {
	return cmp.Or(
		countIf(metadata.IsInternalTopic(a.Topic))-countIf(metadata.IsInternalTopic(b.Topic)),
		countIf(b.Offline)-countIf(a.Offline),
		countIf(b.UnderMinISR)-countIf(a.UnderMinISR),
	)
}

func (m statusBuilder) isFull(b *metadata.BrokerInfo) bool {
	if b.ID == m.self && (m.full || m.memoryExhausted) {
		return true
	}
	return b.Full
}

func (m statusBuilder) fullProblem(id int32) httpapi.Problem {
	if m.memoryExhausted && id == m.self {
		return httpapi.Problemf(httpapi.ProblemFullMemory, "the memory budget of broker %d is exhausted", id)
	}
	return httpapi.Problemf(httpapi.ProblemFullDisk, "the disk of broker %d is full", id)
}

func (m statusBuilder) status() httpapi.ClusterStatus {
	s := httpapi.ClusterStatus{
		ClusterID: m.img.ClusterID, Node: m.self, Problems: []string{}, Controller: m.quorum.LeaderID,
		Nodes: []httpapi.NodeStatus{}, Unhealthy: []httpapi.PartitionStatus{}, ProblemDetails: []httpapi.Problem{},
		Quorum: httpapi.QuorumStatus{
			LeaderEpoch: m.quorum.LeaderEpoch, HighWatermark: m.quorum.HighWatermark, LogEndOffset: m.quorum.LogEndOffset,
			AppliedOffset: int64(m.img.Index),
			Voters:        m.members(m.quorum.Voters), Observers: m.members(m.quorum.Learners),
		},
	}
	leaders, replicas := m.addPartitions(&s)

	a := m.availability()
	for _, b := range m.img.Brokers() {
		n := httpapi.NodeStatus{
			ID: b.ID, State: httpapi.NodeActive, Role: m.role(b.ID), Version: m.versions[b.ID], Endpoints: []string{},
			Internal: b.Internal,
			Leaders:  leaders[b.ID], Replicas: replicas[b.ID],
		}
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		switch {
		case b.Fenced:
			n.State = httpapi.NodeFenced
		case a.missing(b.ID):
			n.State = httpapi.NodeMissing
		case b.Draining:
			n.State = httpapi.NodeDraining
		case m.isFull(b):
			n.State = httpapi.NodeFull
		}
		for _, e := range b.Endpoints {
			n.Endpoints = append(n.Endpoints, e.Listener+"://"+net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
		}
		s.Nodes = append(s.Nodes, n)
	}
	for _, c := range m.img.Controllers() {
		n := httpapi.NodeStatus{ID: c.ID, ControllerOnly: true, State: httpapi.NodeActive, Role: m.role(c.ID),
			Version: m.versions[c.ID], Endpoints: []string{}, Internal: c.Internal}
		if a.unreachable(c.ID) {
			n.State = httpapi.NodeMissing
		}
		n.Rack = c.Rack
		s.Nodes = append(s.Nodes, n)
	}
	m.addSlowDisks(&s)
	m.addEarlyDeletions(&s)
	m.addCordons(&s)
	m.addReassignments(&s)
	s.AddProblems(m.problems(&s)...)
	for _, id := range m.splitOff {
		s.AddProblems(httpapi.Problemf(httpapi.ProblemSeparateClusters, "node %d belongs to another cluster with the same "+
			"ID and has separate data; stop the nodes of the cluster that is empty, or from before a restore. If it is "+
			"another deployment, remove its addresses from --join instead, and restart these nodes one at a time", id))
	}
	for _, id := range m.nonMembers() {
		// If this cluster has only one node, a non-member is reported as a problem instead of a warning. It and this node
		// were most likely meant to form one cluster, but each formed its own.
		finding := fmt.Sprintf("node %d is running with this cluster's ID, but is not a member", id)
		if len(s.Nodes) == 1 {
			s.AddProblems(httpapi.Problemf(httpapi.ProblemNotMember, "%s and has separate data", finding))
		} else {
			s.Warnings = append(s.Warnings, finding+"; stop it if it was decommissioned")
		}
	}
	s.LastBackup = m.lastBackup()
	for _, l := range m.img.Links() {
		if l.Restored && !l.Ending {
			s.Warnings = append(s.Warnings, l.RestoredNotice())
		}
	}
	m.addRackWarnings(&s)
	m.addSpreadWarning(&s)
	return s
}

// problems lists the cluster's problems, with the most serious one last.
func (m statusBuilder) problems(s *httpapi.ClusterStatus) (all []httpapi.Problem) {
	add := func(kind httpapi.ProblemKind, format string, args ...any) {
		all = append(all, httpapi.Problemf(kind, format, args...))
	}
	for _, n := range s.Nodes {
		switch n.State {
		case httpapi.NodeFenced:
			all = append(all, fencedProblem(n, s.Nodes))
		case httpapi.NodeMissing:
			add(httpapi.ProblemMissing, "%s %d is missing", kindOf(n), n.ID)
		case httpapi.NodeFull:
			all = append(all, m.fullProblem(n.ID))
		}
	}
	for _, id := range m.quorum.StalledDisks {
		add(httpapi.ProblemStalledDisk, "a disk of node %d is stalled", id)
	}
	for _, r := range slices.Concat(s.Quorum.Voters, s.Quorum.Observers) {
		if r.SilentMillis != nil && *r.SilentMillis > maxUnresponsive.Milliseconds() && !isReplaced(r.ID, s.Nodes) {
			add(httpapi.ProblemUnresponsive, "node %d of the quorum has been unresponsive for %s", r.ID,
				(time.Duration(*r.SilentMillis) * time.Millisecond).Round(time.Second))
		}
	}
	if a := m.availability(); m.notServing && !a.noController && a.active(m.self) {
		add(httpapi.ProblemNotServing, "broker %d is starting, stopping or cannot reach the controller", m.self)
	}
	all = append(all, m.partitionProblems(s.Partitions)...)
	if wanted := m.wantedVoters(s.Nodes); len(m.quorum.Voters) < wanted {
		add(httpapi.ProblemMissingVoters, "the metadata quorum has %d of %d voters", len(m.quorum.Voters), wanted)
	}
	if s.Controller < 0 {
		add(httpapi.ProblemNoController, noController)
	}
	return all
}

func (m statusBuilder) partitionProblems(counts httpapi.PartitionsStatus) (all []httpapi.Problem) {
	add := func(kind httpapi.ProblemKind, n int, state string) {
		switch {
		case n == 1:
			all = append(all, httpapi.Problemf(kind, "1 partition is %s", state))
		case n > 1:
			all = append(all, httpapi.Problemf(kind, "%d partitions are %s", n, state))
		}
	}
	if !m.availability().cutOff() { // otherwise all partitions are offline, which says it all
		add(httpapi.ProblemUnderReplicated, counts.UnderReplicated, "under-replicated")
		add(httpapi.ProblemUnderMinISR, counts.UnderMinISR, "under min.insync.replicas")
	}
	add(httpapi.ProblemOffline, counts.Offline, "offline")
	return all
}

// behind returns the reason why this node has not caught up, or "" if it has. To have caught up, all of the node's
// replicas must be in sync. The node must also be a voter, unless the quorum already has enough voters. Replicas that a
// reassignment is adding are ignored. Those that it is removing count, because producers need them until it completes.
func (m statusBuilder) behind() string {
	if m.quorum.LeaderID < 0 {
		return noController
	}
	broker := m.img.Broker(m.self)
	inactive := broker != nil && !broker.Active()
	unregistered := broker == nil && m.img.Controller(m.self) == nil
	if inactive || unregistered {
		return "this node is fenced, shutting down or not registered"
	}
	outOfSync := 0
	for t := range m.img.Topics() {
		for _, p := range t.Partitions {
			outOfSync += countIf(slices.Contains(p.Replicas, m.self) && !slices.Contains(p.ISR, m.self) &&
				!slices.Contains(p.Adding, m.self))
		}
	}
	if outOfSync > 0 {
		return "out of sync in " + text.Counted(outOfSync, "partition")
	}
	var nodes []int32
	for _, b := range m.img.Brokers() {
		if !b.Fenced {
			nodes = append(nodes, b.ID)
		}
	}
	for _, c := range m.img.Controllers() {
		nodes = append(nodes, c.ID)
	}
	if !slices.Contains(m.quorum.Voters, m.self) && len(m.quorum.Voters) < quorum.WantedVotersOf(m.img, nodes) {
		return "the metadata quorum is missing a voter"
	}
	return ""
}

// nonMembers returns the nodes that gossip reports, but that are neither registered nor in the quorum.
func (m statusBuilder) nonMembers() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.versions)), func(id int32) bool {
		return m.img.Broker(id) != nil || m.img.Controller(id) != nil || m.role(id) != httpapi.RoleNone
	})
}

// lastBackup returns the timestamp of the latest backup, or the zero time if there is none.
func (m statusBuilder) lastBackup() time.Time {
	if millis, ok := m.img.LastBackupMillis(); ok {
		return time.UnixMilli(millis).UTC()
	}
	return time.Time{}
}

func kindOf(n httpapi.NodeStatus) string {
	if n.ControllerOnly {
		return "controller"
	}
	return "broker"
}

// wantedVoters returns how many voters the quorum should have, given the nodes that are up. The actual number can be
// lower, because a node that restarted without its data becomes a voter again only after a delay. Until then, one more
// failure may cost the quorum its majority.
func (m statusBuilder) wantedVoters(nodes []httpapi.NodeStatus) int {
	var up []int32
	for _, n := range nodes {
		if n.State != httpapi.NodeFenced && (!n.ControllerOnly || n.State != httpapi.NodeMissing) {
			up = append(up, n.ID)
		}
	}
	return max(1, quorum.WantedVotersOf(m.img, up))
}

func (m statusBuilder) role(id int32) string {
	switch {
	case id == m.quorum.LeaderID:
		return httpapi.RoleController
	case slices.Contains(m.quorum.Voters, id):
		return httpapi.RoleVoter
	case slices.Contains(m.quorum.Learners, id):
		return httpapi.RoleObserver
	}
	return httpapi.RoleNone
}

// members describes the given nodes of the metadata quorum. Their lag is available only from the controller.
func (m statusBuilder) members(ids []int32) []httpapi.QuorumReplica {
	all := make([]httpapi.QuorumReplica, 0, len(ids))
	for _, id := range slices.Sorted(slices.Values(ids)) {
		r := httpapi.QuorumReplica{ID: id}
		lag, idleMillis := int64(0), int64(0)
		p, known := m.quorum.Progress[id]
		switch {
		case id == m.quorum.LeaderID && m.quorum.Progress != nil:
			r.Lag, r.SilentMillis = &lag, &idleMillis
		case known:
			lag = max(0, m.quorum.LogEndOffset-int64(p.Match))
			r.Lag = &lag
			if p.LastContactMillis > 0 {
				idleMillis = m.quorum.AsOfMillis() - p.LastContactMillis
				r.SilentMillis = &idleMillis
			}
		}
		all = append(all, r)
	}
	return all
}

func (m statusBuilder) stats() httpapi.ClusterStats {
	s := httpapi.ClusterStats{
		ActiveController: m.quorum.LeaderID == m.self, Term: m.quorum.LeaderEpoch, CommittedOffset: m.quorum.HighWatermark,
		AppliedOffset: int64(m.img.Index),
		Voters:        len(m.quorum.Voters), Observers: len(m.quorum.Learners),
	}
	m.eachPartition(func(p httpapi.PartitionStatus) {
		s.Offline += countIf(p.Offline)
		s.Replicas += countIf(slices.Contains(p.Replicas, m.self))
		if p.Leader != m.self {
			return
		}
		s.Leaders++
		s.UnderReplicated += countIf(p.UnderReplicated)
		s.UnderMinISR += countIf(p.UnderMinISR)
	})
	a := m.availability()
	for _, b := range m.img.Brokers() {
		s.Fenced += countIf(b.Fenced)
		s.Active += countIf(a.active(b.ID))
	}
	if m.hasSeveralRacks() {
		s.MajorityRack, s.MajorityAvoidable = quorum.MajorityRack(m.img, m.quorum.Voters)
	}
	s.LastBackup = m.lastBackup()
	if s.ActiveController {
		s.VoterLag = map[int32]int64{}
		for id, p := range m.quorum.Progress {
			s.VoterLag[id] = max(0, m.quorum.LogEndOffset-int64(p.Match))
		}
	}
	return s
}

func countIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
