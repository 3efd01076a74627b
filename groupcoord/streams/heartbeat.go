package streams

import (
	"cmp"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HeartbeatCallback receives a heartbeat response and the application's missing internal topics.
type HeartbeatCallback func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic)

// heartbeat holds the state of one heartbeat request while it is being processed. Processing only collects the records
// to write. The group changes later, when the shard replays those records.
type heartbeat struct {
	g       *Group
	out     *coord.Output
	r       *kmsg.StreamsGroupHeartbeatRequest
	records []coord.Record

	// before and after are the member's state before and after the heartbeat.
	before, after *member
	// isNew is set if the group doesn't have the member yet.
	isNew bool
	// replaced is the static member that this one replaces, or nil.
	replaced *member
	// owned holds the tasks that the member reports. It is valid only if ownedKnown is set.
	owned      tasksByRole
	ownedKnown bool

	topology    *topology
	plan        *plan
	planVersion uint64 // the new value of Group.planVersion
	statuses    []kmsg.StreamsGroupHeartbeatResponseStatus
	// hasNewAssignment is set if the records contain a new target assignment. Only in that case may the records be split
	// across several batches.
	hasNewAssignment bool
	// bumpReason says why the records bump the group epoch. It is empty if they don't.
	bumpReason string
}

// Heartbeat handles a StreamsGroupHeartbeat request, which must have passed Check.
func (g *Group) Heartbeat(out *coord.Output, c modern.Caller, r *kmsg.StreamsGroupHeartbeatRequest,
	done HeartbeatCallback) {
	if r.MemberEpoch == modern.LeaveEpoch || r.MemberEpoch == modern.StaticLeaveEpoch {
		g.leave(out, r, done)
		return
	}
	h := &heartbeat{g: g, out: out, r: r, statuses: []kmsg.StreamsGroupHeartbeatResponseStatus{}}
	h.owned, h.ownedKnown = reportedTasks(r)
	kafkaErr := h.findMember()
	if kafkaErr == nil {
		kafkaErr = h.update(c)
	}
	if kafkaErr == nil {
		kafkaErr = h.resolveTopology()
	}
	if kafkaErr != nil {
		reject(out, r, kafkaErr, done)
		return
	}
	epoch := h.bumpEpoch()
	target, targetEpoch := h.target(epoch)
	next, ok := g.reconcile(h.after, target, targetEpoch, h.owned, h.ownedKnown)
	if !ok {
		reject(out, r, h.fenced(), done)
		return
	}
	h.after = next
	if !next.sameAssignment(h.before) {
		h.records = append(h.records, g.assignmentRecord(next))
	}
	h.write(done)
}

// findMember finds the member, or creates one, and checks its epoch.
func (h *heartbeat) findMember() *metadata.APIError {
	m, replaces, kafkaErr := h.g.Find(h.r.MemberID, h.r.InstanceID, h.r.MemberEpoch)
	switch {
	case kafkaErr != nil:
		return h.g.memberError(kafkaErr, h.r, m)
	case replaces:
		h.replace(m)
	case m == nil:
		h.before, h.isNew = newMember(h.r.MemberID), true
	default:
		h.before = m
	}
	return h.checkEpoch()
}

// checkEpoch validates the epoch that the member has sent. It may also accept the member's previous epoch, because the
// member may have missed the last response.
func (h *heartbeat) checkEpoch() *metadata.APIError {
	m, epoch := h.before, h.r.MemberEpoch
	if epoch == modern.JoinEpoch || epoch == m.Epoch {
		return nil
	}
	if epoch > m.Epoch || epoch != m.PreviousEpoch || !h.ownedKnown {
		return h.fenced()
	}
	for r := range numRoles {
		for t := range h.owned[r] {
			if !m.assigned[r].has(t) {
				return h.fenced()
			}
		}
	}
	return nil
}

func (h *heartbeat) fenced() *metadata.APIError {
	relation := "smaller"
	if h.r.MemberEpoch > h.before.Epoch {
		relation = "greater"
	}
	return metadata.NewAPIError(kerr.FencedMemberEpoch, "The streams group member has a %s member epoch (%d) than the "+
		"one known by the group coordinator (%d). The member must abandon all its partitions and rejoin.",
		relation, h.r.MemberEpoch, h.before.Epoch)
}

// memberError adds a message to an error of modern.BaseGroup.Find. m is the member that Find returned with the error.
func (g *Group) memberError(kafkaErr *kerr.Error, r *kmsg.StreamsGroupHeartbeatRequest, m *member) *metadata.APIError {
	switch kafkaErr {
	case kerr.GroupMaxSizeReached:
		return metadata.NewAPIError(kafkaErr, "The streams group has reached its maximum size of %d members.", len(g.Members))
	case kerr.UnreleasedInstanceID:
		return metadata.NewAPIError(kafkaErr, "Static member %s still owns instance ID %s. "+
			"That member must leave the group before another member can use the instance ID.", m.ID, *r.InstanceID)
	case kerr.FencedInstanceID:
		return metadata.NewAPIError(kafkaErr, "The member was fenced by member %s, which now owns instance ID %s.", m.ID,
			*r.InstanceID)
	}
	return metadata.NewAPIError(kafkaErr, "Member %s is not a member of group %s.", r.MemberID, r.Group)
}

// replace makes the member take over a static member's instance ID and tasks.
func (h *heartbeat) replace(static *member) {
	g := h.g
	m := *static
	m.BaseMember, m.endpointCache, m.offsets = modern.BaseMember{ID: h.r.MemberID}, nil, taskOffsets{}
	h.before, h.replaced = &m, static
	h.records = append(h.records, g.MemberRemovalRecords(static.ID)...)
	h.records = append(h.records, g.memberRecord(&m), g.targetRecord(m.ID, g.targets[static.ID]), g.assignmentRecord(&m))
}

// update applies the request's fields to the member. A null field leaves the member's value unchanged.
func (h *heartbeat) update(c modern.Caller) *metadata.APIError {
	r, m := h.r, *h.before
	m.clientID, m.clientHost, m.endpointCache = c.ClientID, c.ClientHost, nil
	if r.InstanceID != nil {
		m.instanceID = r.InstanceID
	}
	if r.RackID != nil {
		m.rackID = r.RackID
	}
	if r.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMillis = r.RebalanceTimeoutMillis
	}
	if r.Topology != nil {
		m.topologyEpoch = r.Topology.Epoch
	}
	if r.ProcessID != nil {
		m.processID = *r.ProcessID
	}
	if r.UserEndpoint != nil {
		m.endpoint = &endpoint{r.UserEndpoint.Host, r.UserEndpoint.Port}
	} else if r.MemberEpoch == modern.JoinEpoch {
		m.endpoint = nil
	}
	if r.ClientTags != nil {
		m.tags = make([]pair, 0, len(r.ClientTags))
		for _, t := range r.ClientTags {
			m.tags = append(m.tags, pair{t.Key, t.Value})
		}
		slices.SortFunc(m.tags, func(a, b pair) int { return cmp.Compare(a.key, b.key) })
	}
	if !m.offsets.update(r) {
		return metadata.NewAPIError(kerr.InvalidRequest, "TaskOffsets or TaskEndOffsets lists the same task twice.")
	}
	added := m.size()
	switch {
	case h.replaced != nil:
		added -= h.replaced.size()
	case !h.isNew:
		added -= h.before.size()
	}
	h.after = &m
	if added > 0 && h.g.bytes+added > h.g.Host.MaxBytes {
		return metadata.NewAPIError(kerr.GroupMaxSizeReached,
			"The metadata of the streams group's members would exceed the limit of %d bytes.", h.g.Host.MaxBytes)
	}
	return nil
}

// resolveTopology resolves the topology against the current topics.
func (h *heartbeat) resolveTopology() *metadata.APIError {
	g := h.g
	h.topology, h.plan = g.topology, g.plan
	if requested := h.r.Topology; requested != nil && (g.topology == nil || requested.Epoch >= g.topology.epoch) {
		t := newTopology(requested.Epoch, requested.Subtopologies)
		if g.topology == nil {
			h.topology = t
		} else if !t.equal(g.topology) {
			return metadata.NewAPIError(kerr.InvalidRequest,
				"The topology differs from the group's topology. Topology updates are not supported yet.")
		}
	}
	if h.topology == nil {
		return metadata.NewAPIError(kerr.InvalidRequest, "The streams group has no topology. Rejoin with a topology.")
	}
	if h.after.topologyEpoch < h.topology.epoch {
		h.statuses = append(h.statuses, staleTopology.withDetail(
			"The member's topology epoch %d is behind the group's topology epoch %d.",
			h.after.topologyEpoch, h.topology.epoch))
	}
	h.planVersion = g.Host.Topics.TopicsVersion() + 1
	if h.plan == nil || h.planVersion != g.planVersion {
		p, kafkaErr := resolveTopology(h.topology, g.Host.Topics)
		if kafkaErr != nil {
			return kafkaErr
		}
		h.plan = p
	}
	if !h.plan.ready() {
		return nil
	}
	for _, has := range h.owned {
		for t := range has {
			if n, ok := h.plan.numTasks[t.subtopology]; !ok || t.partition < 0 || t.partition >= n {
				return metadata.NewAPIError(kerr.InvalidRequest, "Task %s_%d does not exist in the topology.", t.subtopology,
					t.partition)
			}
		}
	}
	return nil
}

// bumpEpoch appends the records for the member's and the topology's changes to h.records, and bumps the group epoch if
// tasks may have to move. It returns the resulting group epoch.
func (h *heartbeat) bumpEpoch() (epoch int32) {
	g, before, after := h.g, h.before, h.after
	bump := h.isNew || !before.sameAssignmentInputs(&after.memberValue)
	if h.isNew || !before.sameMetadata(&after.memberValue) {
		h.records = append(h.records, g.memberRecord(after))
		bump = bump || h.r.InstanceID == nil
	}
	if g.topology == nil {
		h.records = append(h.records, g.Record(modern.StreamsTopology, "",
			&topologyValue{h.topology.epoch, h.topology.subtopologies}))
	}
	now := g.groupValue
	if h.planVersion != g.planVersion {
		now.topicsHash = modern.MetadataHash(g.Host.Topics, h.topology.requiredTopics)
	}
	now.readyTopology = -1
	if h.plan.ready() {
		now.readyTopology = h.topology.epoch
	}
	now.settings = g.assignmentSettings()

	switch {
	case h.isNew:
		h.bumpReason = modern.MemberJoined
	case bump:
		h.bumpReason = "member metadata changed"
	case now.topicsHash != g.topicsHash || now.readyTopology != g.readyTopology:
		h.bumpReason = modern.TopicsChanged
	case !slices.Equal(now.settings, g.groupValue.settings):
		h.bumpReason = "the group's assignment configs changed"
	}
	if h.bumpReason != "" {
		now.epoch++
		h.records = append(h.records, g.Record(modern.StreamsMetadata, "", &now))
	}
	return now.epoch
}

// target returns the member's target assignment and the target epoch. It computes a new assignment if one is due.
func (h *heartbeat) target(epoch int32) (tasksByRole, int32) {
	g, now := h.g, h.out.Real
	// The first member to join an empty group starts the initial rebalance delay (rule STRM-06 in kafka-rules.md).
	if len(g.Members) == 0 && now >= g.delayedUntil {
		g.delayedUntil = now + int64(g.Settings().Int(config.Group, "streams.initial.rebalance.delay.ms"))
	}
	old := g.targets[h.after.ID]
	if h.replaced != nil {
		old = g.targets[h.replaced.ID]
	}
	switch {
	case now < g.delayedUntil:
		h.statuses = append(h.statuses,
			assignmentDelayed.withDetail("Assignment delayed due to the configured initial rebalance delay."))
		return tasksByRole{}, g.Target.Epoch
	case g.Target.Epoch >= epoch:
		return old, g.Target.Epoch
	case !g.MayAssign(h.out):
		h.statuses = append(h.statuses,
			assignmentDelayed.withDetail("Assignment delayed due to the configured assignment interval."))
		return old, g.Target.Epoch
	}
	h.hasNewAssignment = true
	return h.assign(epoch), epoch
}

// assign computes a new assignment, and returns the member's part of it.
func (h *heartbeat) assign(epoch int32) tasksByRole {
	g := h.g
	members := make([]*member, 0, len(g.Members)+1)
	for _, id := range g.MemberIDs() {
		if m := g.Members[id]; id != h.after.ID && m != h.replaced {
			members = append(members, m)
		}
	}
	members = append(members, h.after)
	slices.SortFunc(members, func(a, b *member) int { return cmp.Compare(a.ID, b.ID) })
	var given []*worker
	if h.plan.ready() {
		given = assignTasks(members, h.topology, h.plan.numTasks, g.numStandbys())
	}
	var target tasksByRole
	for i, m := range members {
		old, has := g.targets[m.ID]
		if m == h.after && h.replaced != nil {
			old, has = g.targets[h.replaced.ID], true
		}
		w := &worker{}
		if given != nil {
			w = given[i]
		}
		if !has || !w.hasExactly(old) {
			h.records = append(h.records, g.Record(modern.StreamsMemberTarget, m.ID, &targetValue{w.lists()}))
		}
		if m == h.after {
			target = w.tasksByRole()
		}
	}
	h.records = append(h.records, g.NewAssignmentRecord(h.out, epoch, h.out.Wall))
	return target
}

// write writes the records, and responds once they are committed.
func (h *heartbeat) write(done HeartbeatCallback) {
	g, r, before, after := h.g, h.r, h.before, h.after
	settings := g.Settings()
	resp := response(r)
	resp.MemberID, resp.MemberEpoch = after.ID, after.Epoch
	resp.HeartbeatIntervalMillis = g.HeartbeatIntervalMillis(settings)
	resp.TaskOffsetIntervalMillis = int32(settings.Int(config.Group, "streams.task.offset.interval.ms"))
	resp.AcceptableRecoveryLag = settings.Long(config.Group, "streams.acceptable.recovery.lag")

	tasksChanged := !before.assigned.equal(after.assigned)
	// If a member reports tasks that differ from its assignment, it may have missed a response, so resend the assignment
	// (STRM-14).
	reportsOtherTasks := h.ownedKnown && !h.owned.sameTasks(after.assigned)
	if r.MemberEpoch == modern.JoinEpoch || tasksChanged || reportsOtherTasks {
		resp.ActiveTasks, resp.StandbyTasks = after.assigned[active].toResponse(), after.assigned[standby].toResponse()
		resp.WarmupTasks = after.assigned[warmup].toResponse()
	}

	endpointsEpoch := g.endpointsEpoch
	endpointChanged := !modern.EqualNullable(before.endpoint, after.endpoint)
	endpointHasOtherTasks := tasksChanged && after.endpoint != nil
	if endpointChanged || endpointHasOtherTasks {
		endpointsEpoch++
	}
	// Send the endpoint information only if the member's copy is out of date (STRM-08).
	if endpointsEpoch != r.EndpointInformationEpoch {
		resp.PartitionsByUserEndpoint = h.endpoints()
	}
	// As in Kafka, the heartbeat that creates a group changes only what its records contain. It doesn't update unpersisted
	// state, such as the endpoint information epoch.
	isFirst := !g.InLog
	if !isFirst {
		resp.EndpointInformationEpoch = endpointsEpoch
	}

	shutdownMember := g.shutdownMember
	if shutdownMember == "" && r.ShutdownApplication {
		shutdownMember = after.ID // see rule STRM-07 in kafka-rules.md
	}
	h.addStatuses(shutdownMember)
	resp.Status = h.statuses

	revokes := !before.sameAssignment(after)
	g.WriteHeartbeat(h.out, after.ID, h.records, h.hasNewAssignment, h.bumpReason, func(out *coord.Output, m *member) {
		if !isFirst {
			g.plan, g.planVersion, g.endpointsEpoch, g.shutdownMember = h.plan, h.planVersion, endpointsEpoch, shutdownMember
			g.bytes += after.offsets.size() - m.offsets.size()
			m.offsets = after.offsets
		}
		if revokes {
			g.watchRevocation(out, m)
		}
	}, func(out *coord.Output, err error) { respond(out, resp, h.plan.missing, err, done) })
}

// addStatuses adds the statuses to the response (STRM-03).
func (h *heartbeat) addStatuses(shutdownMember string) {
	if h.plan.problem != nil {
		h.statuses = append(h.statuses, *h.plan.problem)
	}
	if shutdownMember != "" {
		h.statuses = append(h.statuses, shutdownApplication.withDetail(
			"Streams group member %s encountered a fatal error and requested a shutdown for the entire application.",
			shutdownMember))
	}
	if h.r.Version < 1 {
		return
	}
	var missing []string
	for _, tag := range h.g.Settings().List(config.Group, rackTags) {
		if !slices.ContainsFunc(h.after.tags, func(p pair) bool { return p.key == tag }) {
			missing = append(missing, tag)
		}
	}
	if len(missing) > 0 {
		h.statuses = append(h.statuses, missingClientTags.withDetail("Missing required client tags for rack-aware "+
			"standby assignment: [%s]. Configure them via 'client.tag.<tagKey>' in your Streams config.",
			strings.Join(missing, ", ")))
	}
}

func response(r *kmsg.StreamsGroupHeartbeatRequest) *kmsg.StreamsGroupHeartbeatResponse {
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.Version, resp.Status = r.Version, []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp
}

// respond sends the response once a write has succeeded or failed.
func respond(out *coord.Output, resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic, err error,
	done HeartbeatCallback) {
	if err != nil {
		resp, missing = FailureResponse(resp.Version, err), nil
	}
	out.Reply(func() { done(resp, missing) })
}

// FailureResponse returns the response to a heartbeat that the coordinator failed to process.
func FailureResponse(version int16, err error) *kmsg.StreamsGroupHeartbeatResponse {
	resp := response(&kmsg.StreamsGroupHeartbeatRequest{Version: version})
	resp.ErrorCode = coord.ResponseCode(err)
	return resp
}

func reject(out *coord.Output, r *kmsg.StreamsGroupHeartbeatRequest, kafkaErr *metadata.APIError,
	done HeartbeatCallback) {
	out.Reply(func() { done(ErrorResponse(r, kafkaErr), nil) })
}

// ErrorResponse returns the response to a heartbeat that is rejected.
func ErrorResponse(r *kmsg.StreamsGroupHeartbeatRequest,
	kafkaErr *metadata.APIError) *kmsg.StreamsGroupHeartbeatResponse {
	resp := response(r)
	resp.ErrorCode, resp.ErrorMessage = kafkaErr.Kafka.Code, &kafkaErr.Message
	return resp
}
