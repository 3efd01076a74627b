package consumer

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat holds the state of one heartbeat request while it is being processed. Processing only collects the records
// to write. The group changes later, when the shard replays those records.
type heartbeat struct {
	g       *Group
	out     *coord.Output
	r       *kmsg.ConsumerGroupHeartbeatRequest
	matched map[string]*Matches
	records []coord.Record

	// before and after are the member's state before and after the heartbeat.
	before, after *member
	// isNew is set if the group doesn't have the member yet.
	isNew bool
	// replaced is the static member that this one replaces, or nil.
	replaced *member
	// topicsVersion is the new value of Group.topicsVersion.
	topicsVersion uint64
	// hasNewAssignment is set if the records contain a new target assignment. Only in that case may the records be split
	// across several batches.
	hasNewAssignment bool
}

// Heartbeat handles a ConsumerGroupHeartbeat request. If it returns regular expressions, it has not processed the
// request: the caller must resolve them with Match, and call Heartbeat again with the result.
func (g *Group) Heartbeat(out *coord.Output, c modern.Caller, r *kmsg.ConsumerGroupHeartbeatRequest,
	matched map[string]*Matches, done func(*kmsg.ConsumerGroupHeartbeatResponse)) (unmatched []string) {
	if r.MemberEpoch == modern.LeaveEpoch || r.MemberEpoch == modern.StaticLeaveEpoch {
		g.leave(out, r, done)
		return nil
	}
	h := &heartbeat{g: g, out: out, r: r, matched: matched, topicsVersion: g.topicsVersion}
	if kafkaErr := h.findMember(); kafkaErr != nil {
		reject(out, r, kafkaErr, done)
		return nil
	}
	h.update(c)
	if matched == nil {
		if unmatched = g.unresolvedPatterns(out, h.after.subscription); len(unmatched) > 0 {
			return unmatched
		}
	}
	if kafkaErr := h.computeChanges(); kafkaErr != nil {
		reject(out, r, kafkaErr, done)
		return nil
	}
	h.write(done)
	return nil
}

// computeChanges determines what the heartbeat changes.
func (h *heartbeat) computeChanges() *kerr.Error {
	g, sub, classic := h.g, h.after.subscription, h.after.classic
	more := 0
	if sub.members == 0 {
		more += sub.size()
	}
	if classic != h.before.classic {
		more += classic.size()
	}
	if more > 0 && g.subs.bytes+g.classic.bytes+more > g.Host.MaxBytes {
		return kerr.GroupMaxSizeReached
	}
	epoch := h.bumpEpoch()
	target, targetEpoch := h.target(epoch)
	return h.reconcile(target, targetEpoch)
}

// findMember finds the member, or creates one, and checks its epoch.
func (h *heartbeat) findMember() *kerr.Error {
	g, r := h.g, h.r
	m, replaces, kafkaErr := g.Find(r.MemberID, r.InstanceID, r.MemberEpoch)
	switch {
	case kafkaErr == kerr.UnknownMemberID && g.Members[r.MemberID] == nil && g.IsFull():
		// As in Kafka, an unknown member of a full group gets this error even if its epoch isn't 0 (rule NGRP-25 in
		// kafka-rules.md).
		return kerr.GroupMaxSizeReached
	case kafkaErr != nil:
		return kafkaErr
	case replaces:
		h.replace(m)
	case m == nil:
		h.before, h.isNew = g.newMember(r.MemberID), true
	default:
		h.before = m
	}
	return h.before.checkEpoch(r.MemberEpoch, r.Topics)
}

// checkEpoch validates the epoch that a member has sent (NGRP-11).
func (m *member) checkEpoch(epoch int32, has reportedPartitions) *kerr.Error {
	if epoch == modern.JoinEpoch || epoch == m.Epoch ||
		epoch < m.Epoch && epoch == m.PreviousEpoch && has.isSubsetOf(m.assigned) {
		return nil
	}
	return kerr.FencedMemberEpoch
}

// replace makes the member take over a static member's instance ID and partitions (NGRP-14).
func (h *heartbeat) replace(static *member) {
	g := h.g
	m := *static
	m.BaseMember = modern.BaseMember{ID: h.r.MemberID}
	h.before, h.replaced = &m, static
	h.records = append(h.records, g.MemberRemovalRecords(static.ID)...)
	h.records = append(h.records, g.memberRecord(&m), g.targetRecord(m.ID, g.targets[static.ID]), g.assignmentRecord(&m))
}

// update applies the request's fields to the member. A null field leaves the member's value unchanged (NGRP-05).
func (h *heartbeat) update(c modern.Caller) {
	r, m := h.r, *h.before
	if r.InstanceID != nil {
		m.instanceID = r.InstanceID
	}
	if r.RackID != nil {
		m.rackID = r.RackID
	}
	if r.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMillis = r.RebalanceTimeoutMillis
	}
	if r.ServerAssignor != nil {
		m.assignor = r.ServerAssignor
	}
	m.clientID, m.clientHost, m.classic = c.ClientID, c.ClientHost, nil
	if r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil {
		topics, pattern := m.subscription.topics, m.subscription.pattern
		if r.SubscribedTopicNames != nil {
			topics = r.SubscribedTopicNames
		}
		if r.SubscribedTopicRegex != nil {
			pattern = *r.SubscribedTopicRegex // an empty string removes the pattern (NGRP-20)
		}
		m.subscription = h.g.subs.find(topics, pattern)
	}
	h.after = &m
}

// bumpEpoch appends the records for the member's changes to h.records, and bumps the group epoch if partitions may have
// to move (NGRP-18). It returns the resulting group epoch.
func (h *heartbeat) bumpEpoch() (epoch int32) {
	g, before, after := h.g, h.before, h.after
	if h.isNew || !before.sameMetadata(after) {
		h.records = append(h.records, g.memberRecord(after))
	}
	c := subscriptionChange{matched: h.matched}
	if h.isNew {
		c.joining = after.subscription
	} else if before.subscription != after.subscription {
		c.leaving, c.joining = map[*subscription]int{before.subscription: 1}, after.subscription
	}
	unused := g.subs.unused(c)
	for _, p := range unused {
		h.records = append(h.records, g.Record(modern.ConsumerRegex, p, nil))
	}
	bump := !slices.Equal(before.subscription.topics, after.subscription.topics) ||
		before.subscription.pattern != after.subscription.pattern ||
		!modern.EqualNullable(before.assignor, after.assignor) &&
			g.assignor(nil, nil) != g.assignor(before.assignor, after.assignor)
	for _, p := range slices.Sorted(maps.Keys(h.matched)) {
		if p != after.subscription.pattern && (g.subs.patterns[p] == 0 || slices.Contains(unused, p)) {
			delete(h.matched, p) // no member uses this pattern any more
			continue
		}
		m, old := h.matched[p], g.subs.matches[p]
		bump = bump || old == nil || !slices.Equal(old.Topics, m.Topics)
		h.records = append(h.records, g.Record(modern.ConsumerRegex, p, &matchesValue{*m}))
	}
	hash := h.topicsHash(c)
	epoch = g.epoch
	if bump || hash != g.topicsHash {
		epoch++
		h.records = append(h.records, g.metadataRecord(epoch, hash))
	}
	if len(h.records) > 0 && g.hasTopicsRecord {
		h.records = append(h.records, g.Record(modern.ConsumerTopics, "", nil))
	}
	return epoch
}

// topicsHash returns the hash of the group's subscribed topics after a subscription change.
func (h *heartbeat) topicsHash(c subscriptionChange) int64 {
	hash, version := h.g.topicsHashAfter(c)
	h.topicsVersion = version
	return hash
}

// topicsHashAfter returns the values that Group.topicsHash and Group.topicsVersion will have after a subscription
// change.
func (g *Group) topicsHashAfter(c subscriptionChange) (hash int64, version uint64) {
	version = g.Host.Topics.TopicsVersion() + 1
	topics, changed := g.subs.topicsAfter(c)
	if !changed && version == g.topicsVersion {
		return g.topicsHash, version
	}
	if !changed {
		topics = slices.Sorted(maps.Keys(g.subs.topics))
	}
	return modern.MetadataHash(g.Host.Topics, topics), version
}

// target returns the member's target assignment and the target epoch. It computes a new assignment if one is due
// (NGRP-28).
func (h *heartbeat) target(epoch int32) (assign.Partitions, int32) {
	g := h.g
	if g.Target.Epoch >= epoch || !g.MayAssign(h.out) {
		if h.replaced != nil {
			return g.targets[h.replaced.ID], g.Target.Epoch
		}
		return g.targets[h.after.ID], g.Target.Epoch
	}
	h.hasNewAssignment = true
	return h.assign(epoch), epoch
}

// write writes the records, and responds once they are committed.
func (h *heartbeat) write(done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	g, r, after := h.g, h.r, h.after
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version, resp.MemberID, resp.MemberEpoch = r.Version, &after.ID, after.Epoch
	resp.HeartbeatIntervalMillis = g.HeartbeatIntervalMillis(g.Settings())
	full := r.RebalanceTimeoutMillis != -1 && (r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil) &&
		r.Topics != nil
	// The response includes the assignment only if the member is joining, if the request has all optional fields set (a
	// full heartbeat), or if the assignment has changed (NGRP-04).
	if r.MemberEpoch == modern.JoinEpoch || full || !h.before.assigned.equal(after.assigned) {
		resp.Assignment = after.assigned.toResponse()
	}
	revokes := !h.before.sameAssignment(after)
	g.WriteHeartbeat(h.out, after.ID, h.records, h.hasNewAssignment, func(out *coord.Output, m *member) {
		g.topicsVersion = h.topicsVersion
		if revokes {
			g.watchRevocation(out, m)
		}
	}, func(out *coord.Output, err error) { respond(out, resp, err, done) })
}

// ErrorResponse returns a heartbeat response with an error code. The message may be empty.
func ErrorResponse(version, code int16, message string) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version, resp.ErrorCode = version, code
	if message != "" {
		resp.ErrorMessage = &message
	}
	return resp
}

// respond sends the response once a write has succeeded or failed.
func respond(out *coord.Output, resp *kmsg.ConsumerGroupHeartbeatResponse, err error,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	if err != nil {
		resp = ErrorResponse(resp.Version, coord.ResponseCode(err), "")
	}
	out.Reply(func() { done(resp) })
}

func reject(out *coord.Output, r *kmsg.ConsumerGroupHeartbeatRequest, kafkaErr *kerr.Error,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	out.Reply(func() { done(ErrorResponse(r.Version, kafkaErr.Code, kafkaErr.Description)) })
}
