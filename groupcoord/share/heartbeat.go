package share

import (
	"cmp"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HeartbeatCallback receives a heartbeat response. If initialize is not nil, the callback must send that request to the
// share coordinator and pass its response to Group.Initialized. early is set if the member has no partitions while the
// share coordinator is still initializing some. The callback may then wait for those partitions with Group.Await.
type HeartbeatCallback func(resp *kmsg.ShareGroupHeartbeatResponse, initialize *kmsg.InitializeShareGroupStateRequest,
	early bool)

// heartbeat holds the state of one heartbeat request while it is being processed. Processing only collects the records
// to write. The group changes later, when the shard replays those records.
type heartbeat struct {
	g       *Group
	out     *coord.Output
	r       *kmsg.ShareGroupHeartbeatRequest
	records []coord.Record

	// before and after are the member's state before and after the heartbeat.
	before, after *member
	// isNew is set if the group doesn't have the member yet.
	isNew bool
	// subscribers is the value of Group.subscribers after the heartbeat.
	subscribers map[string]int
	// epoch is the group epoch after the heartbeat.
	epoch int32
	// hasNewAssignment is set if the records contain a new target assignment. Only in that case may the records be split
	// across several batches.
	hasNewAssignment bool
	// bumpReason says why the records bump the group epoch. It is empty if they don't.
	bumpReason string
}

// Heartbeat handles a ShareGroupHeartbeat request.
func (g *Group) Heartbeat(out *coord.Output, c modern.Caller, r *kmsg.ShareGroupHeartbeatRequest,
	done HeartbeatCallback) {
	m := g.Members[r.MemberID]
	if kafkaErr := g.check(m, r); kafkaErr != nil {
		reject(out, r, kafkaErr, done)
		return
	}
	if r.MemberEpoch == modern.LeaveEpoch {
		g.leave(out, r, done)
		return
	}
	h := &heartbeat{g: g, out: out, r: r, before: m, subscribers: g.subscribers, epoch: g.epoch}
	if m == nil {
		h.before, h.isNew = newMember(r.MemberID), true
	}
	h.update(c)
	if added := h.after.size() - h.before.size(); added > 0 && g.bytes+added > g.Host.MaxBytes {
		reject(out, r, kerr.GroupMaxSizeReached, done)
		return
	}

	// Search for unassigned and uninitialized partitions only if something has changed since the last search.
	version := g.Host.Topics.TopicsVersion() + 1
	mustSearch := g.upToDateVersion != version || h.isNew || !slices.Equal(h.before.topics, h.after.topics)
	if mustSearch {
		h.bumpEpoch()
	}
	target, targetEpoch := h.target()
	h.reconcile(target, targetEpoch)
	var initialize *kmsg.InitializeShareGroupStateRequest
	foundWork := false
	if mustSearch {
		initialize = h.initialize()
		foundWork = h.bumped() || initialize != nil || len(g.pending) > 0
	}

	upToDate := !foundWork && targetEpoch == h.epoch
	h.write(done, initialize, func() {
		if upToDate {
			g.upToDateVersion = version
		}
	})
}

// check validates the sender of a heartbeat (rule SHARE-01 in kafka-rules.md). m is nil if the sender isn't a member.
func (g *Group) check(m *member, r *kmsg.ShareGroupHeartbeatRequest) *kerr.Error {
	switch {
	case m == nil && r.MemberEpoch != modern.LeaveEpoch && g.IsFull():
		return kerr.GroupMaxSizeReached // see rule SHARE-24 in kafka-rules.md
	case m == nil && r.MemberEpoch != modern.JoinEpoch:
		return kerr.UnknownMemberID
	case m == nil, r.MemberEpoch == modern.JoinEpoch, r.MemberEpoch == modern.LeaveEpoch:
		return nil
	case r.MemberEpoch != m.Epoch && r.MemberEpoch != m.PreviousEpoch:
		return kerr.FencedMemberEpoch
	}
	return nil
}

// update applies the request's fields to the member. An omitted field leaves the member's value unchanged.
func (h *heartbeat) update(c modern.Caller) {
	m, r := *h.before, h.r
	if r.RackID != nil {
		m.rackID = r.RackID
	}
	if r.SubscribedTopicNames != nil {
		topics := slices.Sorted(slices.Values(r.SubscribedTopicNames))
		m.topics = slices.Compact(topics)
	}
	m.clientID, m.clientHost = c.ClientID, c.ClientHost
	h.after = &m
	if h.isNew || !h.before.sameMetadata(h.after) {
		h.records = append(h.records, h.g.memberRecord(h.after))
	}
	if !slices.Equal(h.before.topics, m.topics) {
		h.subscribers = maps.Clone(h.g.subscribers)
		modern.AddCounts(h.subscribers, -1, h.before.topics...)
		modern.AddCounts(h.subscribers, 1, m.topics...)
	}
}

// bumpEpoch bumps the group epoch if partitions may have to move.
func (h *heartbeat) bumpEpoch() {
	g := h.g
	hash := modern.MetadataHash(g.Host.Topics, slices.Sorted(maps.Keys(h.subscribers)))
	switch resubscribed := !slices.Equal(h.before.topics, h.after.topics); {
	case resubscribed && h.isNew:
		h.bumpReason = modern.MemberJoined
	case resubscribed:
		h.bumpReason = modern.SubscriptionChanged
	case hash != g.topicsHash:
		h.bumpReason = modern.TopicsChanged
	case g.Target.Epoch >= g.epoch && g.hasUnassigned():
		h.bumpReason = "partitions were initialized"
	}
	if h.bumped() {
		h.epoch++
		h.records = append(h.records, g.Record(modern.ShareMetadata, "", &groupValue{h.epoch, hash}))
	}
}

func (h *heartbeat) bumped() bool { return h.bumpReason != "" }

// hasUnassigned reports whether a subscribed partition has initialized state in the share coordinator, but isn't
// assigned to any member.
func (g *Group) hasUnassigned() bool {
	if len(g.Members) == 0 || len(g.states.ready) == 0 {
		return false
	}
	assigned := map[[16]byte]map[int32]bool{}
	for _, target := range g.targets {
		for id, partitions := range target {
			if assigned[id] == nil {
				assigned[id] = make(map[int32]bool, len(partitions))
			}
			for _, p := range partitions {
				assigned[id][p] = true
			}
		}
	}
	for name := range g.subscribers {
		if id, _, ok := g.Host.Topics.TopicByName(name); ok && len(assigned[id]) < len(g.states.ready[id].partitions) {
			return true
		}
	}
	return false
}

// target returns the member's target assignment and the target epoch. It computes a new assignment if one is due.
func (h *heartbeat) target() (assign.Partitions, int32) {
	g := h.g
	if g.Target.Epoch >= h.epoch || !g.MayAssign(h.out) {
		return g.targets[h.after.ID], g.Target.Epoch
	}
	h.hasNewAssignment = true
	return h.assign(), h.epoch
}

// assign computes the target assignment for the new group epoch and appends its records to h.records. It returns the
// target assignment of the member that sent the heartbeat.
func (h *heartbeat) assign() assign.Partitions {
	g := h.g
	in := assign.Group{
		Members: make([]assign.Member, 0, len(g.Members)+1), NumPartitions: map[[16]byte]int32{}, Ready: assign.Partitions{},
	}
	for id, t := range g.states.ready {
		in.Ready[id] = t.partitions
	}
	ids := make(map[string][16]byte, len(h.subscribers))
	for name := range h.subscribers {
		if id, n, ok := g.Host.Topics.TopicByName(name); ok {
			ids[name], in.NumPartitions[id] = id, n
		}
	}
	add := func(m *member) {
		known := map[[16]byte]bool{}
		for _, name := range m.topics {
			if id, ok := ids[name]; ok {
				known[id] = true
			}
		}
		in.Members = append(in.Members,
			assign.Member{ID: m.ID, Topics: assign.SortedIDs(known), Assigned: g.targets[m.ID]})
		in.Heterogeneous = in.Heterogeneous || !slices.Equal(m.topics, h.after.topics)
	}
	add(h.after)
	for id, m := range g.Members {
		if id != h.after.ID {
			add(m)
		}
	}
	slices.SortFunc(in.Members, func(a, b assign.Member) int { return cmp.Compare(a.ID, b.ID) })

	targets, wall := assign.Simple(in), int64(0)
	for _, m := range in.Members {
		if old, has := g.targets[m.ID]; !has || !old.Equal(targets[m.ID]) {
			h.records = append(h.records, g.Record(modern.ShareMemberTarget, m.ID, &targetValue{targets[m.ID]}))
		}
		if len(targets[m.ID]) > 0 {
			wall = h.out.Wall
		}
	}
	h.records = append(h.records, g.NewAssignmentRecord(h.out, h.epoch, wall))
	return targets[h.after.ID]
}

// reconcile gives the member its target assignment, except for topics that it no longer subscribes to.
func (h *heartbeat) reconcile(target assign.Partitions, targetEpoch int32) {
	m := h.after
	if targetEpoch == m.Epoch && !h.bumped() {
		return
	}
	assigned := assign.Partitions{}
	for _, name := range m.topics {
		if id, _, ok := h.g.Host.Topics.TopicByName(name); ok && len(target[id]) > 0 {
			assigned[id] = target[id]
		}
	}
	m.assigned = assigned
	if targetEpoch != m.Epoch {
		m.PreviousEpoch, m.Epoch = m.Epoch, targetEpoch
	} else if assigned.Equal(h.before.assigned) {
		return
	}
	h.records = append(h.records, h.g.assignmentRecord(m))
}

// initialize builds the InitializeShareGroupState request for the subscribed partitions that are not initialized and
// have no such request in flight. It returns nil if there are no such partitions.
func (h *heartbeat) initialize() *kmsg.InitializeShareGroupStateRequest {
	g := h.g
	next := g.states.clone()
	r := kmsg.NewPtrInitializeShareGroupStateRequest()
	r.GroupID = g.ID
	recorded := true
	for _, name := range slices.Sorted(maps.Keys(h.subscribers)) {
		id, n, ok := g.Host.Topics.TopicByName(name)
		ready, initializing := next.ready[id].partitions, next.initializing[id].partitions
		if !ok || len(ready) >= int(n) {
			continue
		}
		missing := without(without(partitionsUpTo(n), ready), g.pending[id])
		if len(missing) == 0 {
			continue
		}
		if len(ready) == 0 && len(initializing) == 0 { // the group's first subscription to the topic
			next.initializing[id] = topicPartitions{name: name, originalCount: n}
		}

		t := kmsg.NewInitializeShareGroupStateRequestTopic()
		t.TopicID = id
		for _, p := range missing {
			_, isRetry := slices.BinarySearch(initializing, p)
			row := kmsg.NewInitializeShareGroupStateRequestTopicPartition()
			row.Partition, row.StateEpoch, row.StartOffset = p, h.epoch, -1
			if next.wasAdded(id, p) {
				row.StartOffset = 0 // a partition that was added to the topic is read from its start
			}
			t.Partitions = append(t.Partitions, row)
			recorded = recorded && isRetry
		}
		r.Topics = append(r.Topics, t)
		next.markInitializing(id, name, missing)
	}
	if len(r.Topics) == 0 {
		return nil
	}
	if !recorded {
		h.records = append(h.records, g.statesRecord(next))
	}
	return r
}

// write writes the records, and responds once they are committed.
func (h *heartbeat) write(done HeartbeatCallback, initialize *kmsg.InitializeShareGroupStateRequest, appended func()) {
	g, r, after := h.g, h.r, h.after
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.Version, resp.MemberID, resp.MemberEpoch = r.Version, &after.ID, after.Epoch
	resp.HeartbeatIntervalMillis = g.HeartbeatIntervalMillis(g.Settings())
	if r.MemberEpoch == modern.JoinEpoch || r.SubscribedTopicNames != nil || !h.before.assigned.Equal(after.assigned) {
		resp.Assignment = toResponse(after.assigned)
	}
	g.WriteHeartbeat(h.out, after.ID, h.records, h.hasNewAssignment, h.bumpReason, func(*coord.Output, *member) {
		if initialize != nil {
			g.markPending(initialize)
		}
		appended()
	}, func(out *coord.Output, err error) {
		if err != nil && initialize != nil {
			g.clearPending(initialize)
			initialize = nil
		}
		early := err == nil && len(after.assigned) == 0 && len(g.pending) > 0
		respond(out, resp, err, func(resp *kmsg.ShareGroupHeartbeatResponse) { done(resp, initialize, early) })
	})
}

// toResponse converts partitions for a heartbeat response.
func toResponse(p assign.Partitions) *kmsg.ShareGroupHeartbeatResponseAssignment {
	a := kmsg.NewShareGroupHeartbeatResponseAssignment()
	a.TopicPartitions = make([]kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition, 0, len(p))
	for _, id := range assign.SortedIDs(p) {
		t := kmsg.NewShareGroupHeartbeatResponseAssignmentTopicPartition()
		t.TopicID, t.Partitions = id, p[id]
		a.TopicPartitions = append(a.TopicPartitions, t)
	}
	return &a
}

// ErrorResponse returns a heartbeat response with an error code. The message may be empty.
func ErrorResponse(version, code int16, message string) *kmsg.ShareGroupHeartbeatResponse {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.Version, resp.ErrorCode = version, code
	if message != "" {
		resp.ErrorMessage = &message
	}
	return resp
}

func reject(out *coord.Output, r *kmsg.ShareGroupHeartbeatRequest, kafkaErr *kerr.Error, done HeartbeatCallback) {
	out.Reply(func() { done(ErrorResponse(r.Version, kafkaErr.Code, kafkaErr.Description), nil, false) })
}

// respond sends the response once a write has succeeded or failed.
func respond(out *coord.Output, resp *kmsg.ShareGroupHeartbeatResponse, err error,
	done func(*kmsg.ShareGroupHeartbeatResponse)) {
	if err != nil {
		resp = ErrorResponse(resp.Version, coord.ResponseCode(err), "")
	}
	out.Reply(func() { done(resp) })
}
