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
	g   *Group
	out *coord.Output
	r   *kmsg.ConsumerGroupHeartbeatRequest
	// matched holds the regular expressions that were resolved for this request.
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
	// bumpReason says why the records bump the group epoch. It is empty if they don't.
	bumpReason string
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

	// The request can still be abandoned here, because nothing has been written.
	isFirstCall := matched == nil
	if isFirstCall {
		unmatched = g.unresolvedPatterns(out, h.after.subscription)
		if len(unmatched) > 0 {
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

// computeChanges collects the records for what the heartbeat changes. Each step depends on the previous one: the
// member's metadata, the group epoch, the target assignment, and the member's current assignment.
func (h *heartbeat) computeChanges() *kerr.Error {
	if h.exceedsMaxBytes() {
		return kerr.GroupMaxSizeReached
	}
	if h.isNew || !h.before.sameMetadata(h.after) {
		h.records = append(h.records, h.g.memberRecord(h.after))
	}
	groupEpoch := h.updateGroupEpoch()
	target, targetEpoch := h.target(groupEpoch)
	return h.reconcile(target, targetEpoch)
}

// exceedsMaxBytes reports whether the heartbeat adds metadata for which the group has no memory left.
func (h *heartbeat) exceedsMaxBytes() bool {
	addedBytes := 0
	if sub := h.after.subscription; sub.members == 0 { // members with equal subscriptions share one
		addedBytes += sub.size()
	}
	if h.after.classic != h.before.classic {
		addedBytes += h.after.classic.size()
	}
	usedBytes := h.g.subs.bytes + h.g.classic.bytes
	return addedBytes > 0 && usedBytes+addedBytes > h.g.Host.MaxBytes
}

// findMember sets h.before to the member that sent the request, or to a new one, and checks its epoch.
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
		h.before = g.newMember(r.MemberID)
		h.isNew = true
	default:
		h.before = m
	}
	return h.before.checkEpoch(r.MemberEpoch, r.Topics)
}

// checkEpoch validates the epoch that a member has sent (NGRP-11).
func (m *member) checkEpoch(epoch int32, reported reportedPartitions) *kerr.Error {
	if epoch == modern.JoinEpoch || epoch == m.Epoch {
		return nil
	}
	// The member may have missed the response with its current epoch. It may continue if all partitions that it owns are
	// still assigned to it.
	isPreviousEpoch := epoch == m.PreviousEpoch && epoch < m.Epoch
	if isPreviousEpoch && reported.isSubsetOf(m.assigned) {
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

// update sets h.after to a copy of the member with the request's fields. A null field leaves the member's value
// unchanged (NGRP-05).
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
	m.clientID, m.clientHost = c.ClientID, c.ClientHost
	m.classic = nil // JoinClassic sets it afterwards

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

// updateGroupEpoch collects the records for the group's subscriptions, and bumps the group epoch if partitions may have
// to move (NGRP-18). It returns the resulting group epoch.
func (h *heartbeat) updateGroupEpoch() (epoch int32) {
	g, before, after := h.g, h.before, h.after
	change := subscriptionChange{matched: h.matched}
	if h.isNew {
		change.joining = after.subscription
	} else if before.subscription != after.subscription {
		change.leaving = map[*subscription]int{before.subscription: 1}
		change.joining = after.subscription
	}

	matchesChanged := h.updatePatterns(change)
	hash, version := g.topicsHashAfter(change)
	h.topicsVersion = version

	switch resubscribed := h.resubscribed(); {
	case resubscribed && h.isNew:
		h.bumpReason = modern.MemberJoined
	case resubscribed:
		h.bumpReason = modern.SubscriptionChanged
	case h.changesAssignor():
		h.bumpReason = "the group's assignor changed"
	case matchesChanged || hash != g.topicsHash:
		h.bumpReason = modern.TopicsChanged
	}

	epoch = g.epoch
	if h.bumpReason != "" {
		epoch++
		h.records = append(h.records, g.metadataRecord(epoch, hash))
	}
	if len(h.records) > 0 && g.hasTopicsRecord { // delete the obsolete record, if there is a write anyway
		h.records = append(h.records, g.Record(modern.ConsumerTopics, "", nil))
	}
	return epoch
}

// resubscribed reports whether the heartbeat changes the member's topic names or regular expression.
func (h *heartbeat) resubscribed() bool {
	before, after := h.before.subscription, h.after.subscription
	if before == after {
		return false
	}
	return !slices.Equal(before.topics, after.topics) || before.pattern != after.pattern
}

// changesAssignor reports whether the member's new preference gives the group another assignor (NGRP-16).
func (h *heartbeat) changesAssignor() bool {
	before, after := h.before.assignor, h.after.assignor
	if modern.EqualNullable(before, after) {
		return false
	}
	return h.g.assignor(nil, nil) != h.g.assignor(before, after)
}

// updatePatterns collects the records that delete the regular expressions that are unused after a change, and those
// that store the new matches of the others. It reports whether any expression matches other topics than before.
func (h *heartbeat) updatePatterns(change subscriptionChange) (matchesChanged bool) {
	g := h.g
	unused := g.subs.unused(change)
	for _, pattern := range unused {
		h.records = append(h.records, g.Record(modern.ConsumerRegex, pattern, nil))
	}

	for _, pattern := range slices.Sorted(maps.Keys(h.matched)) {
		// Members may have left while the expression was being matched.
		usedByGroup := g.subs.patterns[pattern] > 0 && !slices.Contains(unused, pattern)
		if !usedByGroup && pattern != h.after.subscription.pattern {
			delete(h.matched, pattern)
			continue
		}

		matches, old := h.matched[pattern], g.subs.matches[pattern]
		if old == nil || !slices.Equal(old.Topics, matches.Topics) {
			matchesChanged = true
		}
		h.records = append(h.records, g.Record(modern.ConsumerRegex, pattern, &matchesValue{*matches}))
	}
	return matchesChanged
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

// target returns the member's target assignment and the target epoch. It computes a new assignment if the current one
// is for an earlier group epoch, and the assignment interval has elapsed (NGRP-28).
func (h *heartbeat) target(groupEpoch int32) (assign.Partitions, int32) {
	g := h.g
	if g.Target.Epoch < groupEpoch && g.MayAssign(h.out) {
		h.hasNewAssignment = true
		return h.assign(groupEpoch), groupEpoch
	}

	if h.replaced != nil { // the target is stored under the old member ID until the records are replayed
		return g.targets[h.replaced.ID], g.Target.Epoch
	}
	return g.targets[h.after.ID], g.Target.Epoch
}

// write writes the records, and responds once they are committed. A heartbeat that changes nothing has no records, and
// waits only for earlier writes.
func (h *heartbeat) write(done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	g, r, before, after := h.g, h.r, h.before, h.after
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version = r.Version
	resp.MemberID, resp.MemberEpoch = &after.ID, after.Epoch
	resp.HeartbeatIntervalMillis = g.HeartbeatIntervalMillis(g.Settings())
	// An omitted assignment means that it is unchanged (NGRP-04).
	if r.MemberEpoch == modern.JoinEpoch || isFullRequest(r) || !before.assigned.equal(after.assigned) {
		resp.Assignment = after.assigned.toResponse()
	}

	assignmentChanged := !before.sameAssignment(after)
	onAppended := func(out *coord.Output, m *member) {
		g.topicsVersion = h.topicsVersion
		g.noteDenied(h.matched)
		if assignmentChanged {
			g.watchRevocation(out, m)
		}
	}
	onDone := func(out *coord.Output, err error) { respond(out, resp, err, done) }
	g.WriteHeartbeat(h.out, after.ID, h.records, h.hasNewAssignment, h.bumpReason, onAppended, onDone)
}

// isFullRequest reports whether a heartbeat has the fields that a client may omit while they are unchanged.
func isFullRequest(r *kmsg.ConsumerGroupHeartbeatRequest) bool {
	hasSubscription := r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil
	return hasSubscription && r.RebalanceTimeoutMillis != -1 && r.Topics != nil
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
