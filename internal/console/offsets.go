package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/lag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// move is a planned change of a group's offset in one partition.
type move struct {
	partitionID
	// From is the committed offset when the move was planned, or -1 if there was none.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Skipped is the number of offsets that the group skips. It is negative if the group rereads records.
	Skipped int64 `json:"skipped"`
	// Undecided is how many of those may turn out not to be visible records. Only planResume sets it, and it also leaves
	// transaction markers and aborted records out of Skipped.
	Undecided int64 `json:"undecided,omitempty"`
	// Lag is the group's lag after the change.
	Lag int64 `json:"lag"`
	// Barrier is an open transaction whose start the group skips.
	Barrier *lag.Transaction `json:"barrier,omitempty"`
}

// plan is the preview of an offset reset.
type plan struct {
	Moves           []move `json:"moves"`
	Members         int    `json:"members"`
	Cooperative     bool   `json:"cooperative"`
	AssignorUnknown bool   `json:"assignorUnknown"`
}

func (g *group) plan(moves []move) plan {
	return plan{Moves: moves, Members: len(g.Members), Cooperative: g.cooperative(),
		AssignorUnknown: g.Type == groups.Classic && g.Assignor == ""}
}

func (g *group) committed() map[partitionID]int64 {
	offsets := make(map[partitionID]int64, len(g.Progress))
	for _, p := range g.Progress {
		offsets[partitionID(p.ID)] = p.Committed
	}
	return offsets
}

// planOffsets previews an offset reset without applying it. The "to" parameter is "start", "end", an offset, a time, or
// a shift such as +1.
func (c *call) planOffsets() (any, error) {
	g, err := c.group(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	ids, err := c.plannedPartitions(g)
	if err != nil {
		return nil, err
	}
	to, spans := strings.TrimSpace(c.query.Get("to")), c.spans(c.ctx, ids)
	var targets map[partitionID]int64
	shift, err := strconv.ParseInt(to, 10, 48)
	shifts := err == nil && (to[0] == '+' || to[0] == '-')
	if !shifts {
		p, err := parsePosition(to)
		if err != nil {
			return nil, err
		}
		targets = c.locate(p, spans)
	}
	moves, committed := []move{}, g.committed()
	for _, id := range ids {
		s, known := spans[id]
		m := move{partitionID: id, From: unknown}
		if from, ok := committed[id]; ok {
			m.From = from
		}
		if shifts {
			m.To = s.asRange().Shift(s.clamp(m.From), shift)
		} else {
			m.To, known = targets[id]
		}
		if !known {
			return nil, unreachable(id)
		}
		m.Skipped, m.Lag = m.To-s.clamp(m.From), s.asRange().Lag(m.To)
		moves = append(moves, m)
	}
	if err := c.addCrossedBarriers(moves); err != nil {
		return nil, err
	}
	return g.plan(moves), nil
}

// plannedPartitions returns the partitions given by the parameters, or else all partitions that the group reads.
func (c *call) plannedPartitions(g *group) (ids []partitionID, err error) {
	if c.query.Get("topic") != "" {
		t, err := c.topic(kmsg.ACLOperationDescribe)
		if err != nil {
			return nil, err
		}
		return c.partitions(t)
	}
	for _, p := range g.Progress {
		if c.canDescribeTopic(p.Topic) {
			ids = append(ids, partitionID(p.ID))
		}
	}
	return ids, nil
}

// moveOffsets applies a previewed offset reset.
func (c *call) moveOffsets() (any, error) {
	g, err := c.group(kmsg.ACLOperationRead)
	if err != nil {
		return nil, err
	}
	var in struct {
		Moves []move
		// Evict removes the members first. Their clients then rejoin and fetch the new offsets.
		Evict bool
		// Relative is set if the new offsets were computed from the committed ones. The plan is then valid only as long as
		// the committed offsets are unchanged.
		Relative bool
	}
	if err := c.body(&in); err != nil {
		return nil, err
	}
	if len(in.Moves) == 0 {
		return nil, invalid("the offset reset lists no partitions")
	}
	for _, m := range in.Moves {
		t, err := c.topicNamed(kmsg.ACLOperationRead, m.Topic)
		if err != nil {
			return nil, err
		}
		if _, err := partitionOf(t, m.Partition); err != nil {
			return nil, err
		}
		if m.To < 0 {
			return nil, invalid("invalid offset %d: must not be negative", m.To)
		}
	}
	if len(g.Members) > 0 && in.Evict {
		if g, err = c.awaitStableOffsets(g); err != nil {
			return nil, err
		}
	}
	committed := g.committed()
	for _, m := range in.Moves {
		if now, ok := committed[m.partitionID]; ok && in.Relative && now != m.From {
			return nil, statusErrorf(http.StatusConflict,
				"nothing was changed: since the preview, the group has advanced to offset %d in %s. Check the new "+
					"preview and try again",
				now, m.partitionID)
		}
	}
	if len(g.Members) > 0 && !in.Evict {
		return nil, statusErrorf(http.StatusConflict,
			"nothing was changed: the group now has active members. Try again to evict them, or stop the clients")
	}
	if err := c.evict(g, g.Members); err != nil {
		return nil, err
	}
	slices.SortFunc(in.Moves, func(a, b move) int { return cmp.Compare(a.Topic, b.Topic) })
	var code int16
	var absent int
	switch {
	case g.Type == groups.Share:
		code, err = c.alterShareOffsets(g, in.Moves)
	case g.cooperative():
		code, absent, err = c.commitAsTempMember(g, in.Moves)
	default:
		code, err = c.commitOffsets(g, "", noGeneration, in.Moves)
	}
	switch code {
	case kerr.UnknownMemberID.Code, kerr.NonEmptyGroup.Code, kerr.IllegalGeneration.Code:
		return nil, statusErrorf(http.StatusConflict,
			"no offset was changed: a client joined the group before the offsets were committed. Try again, or stop the "+
				"clients")
	}
	return map[string]int{"absent": absent}, cmp.Or(err, brokerError(code, nil))
}

// noGeneration is the generation ID for an offset commit from a client that isn't a group member.
const noGeneration = -1

// commitOffsets commits offsets and returns the first error code in the response. moves must be sorted by topic.
func (c *call) commitOffsets(g *group, memberID string, generation int32, moves []move) (code int16, err error) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = g.Name, memberID, generation
	for i, m := range moves {
		if i == 0 || moves[i-1].Topic != m.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: m.Topic})
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = m.Partition, m.To
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := sendRequest[*kmsg.OffsetCommitResponse](c.ctx, c.kafka, g.Node, 9, req)
	if err != nil {
		return 0, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return code, nil
}

// alterShareOffsets is like commitOffsets, for share groups.
func (c *call) alterShareOffsets(g *group, moves []move) (code int16, err error) {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: g.Name}
	for i, m := range moves {
		if i == 0 || moves[i-1].Topic != m.Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: m.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions,
			kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: m.Partition, StartOffset: m.To})
	}
	resp, err := sendRequest[*kmsg.AlterShareGroupOffsetsResponse](c.ctx, c.kafka, g.Node, 0, req)
	if err != nil {
		return 0, err
	}
	code = resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return code, nil
}

func (c *call) evictMembers() (any, error) {
	g, err := c.group(kmsg.ACLOperationRead)
	if err != nil {
		return nil, err
	}
	var in struct{ Member string }
	if err := c.body(&in); err != nil {
		return nil, err
	}
	i := slices.IndexFunc(g.Members, func(m *member) bool { return m.ID == in.Member })
	if i < 0 {
		return nil, statusErrorf(http.StatusNotFound, "group %s no longer has the member %s", g.Name, in.Member)
	}
	if _, err := c.awaitStableOffsets(g); err != nil {
		return nil, err
	}
	return done{}, c.evict(g, g.Members[i:i+1])
}

// evictionConcurrency is the number of members that are evicted concurrently. The value is high so that all members are
// removed before any of them can rejoin.
const evictionConcurrency = 64

// evict removes members by sending leave requests on their behalf.
func (c *call) evict(g *group, members []*member) error {
	var leaving errgroup.Group
	leaving.SetLimit(evictionConcurrency)
	for _, m := range members {
		leaving.Go(func() error {
			code, err := c.leave(c.ctx, g, m)
			if code == kerr.UnknownMemberID.Code { // the member has already left
				return nil
			}
			return cmp.Or(err, brokerError(code, nil))
		})
	}
	return leaving.Wait()
}

// leaveEpoch is the member epoch that a heartbeat carries to leave a consumer, share or streams group permanently.
const leaveEpoch = -1

func (c *call) leave(ctx context.Context, g *group, m *member) (code int16, err error) {
	var req kmsg.Request
	var version int16
	switch g.Type {
	case groups.Consumer:
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = g.Name, m.ID, m.Instance(), leaveEpoch
		req, version = r, 1
	case groups.Share:
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch = g.Name, m.ID, leaveEpoch
		req, version = r, 1
	case groups.Streams:
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = g.Name, m.ID, m.Instance(), leaveEpoch
		req = r
	default:
		req, version = &kmsg.LeaveGroupRequest{Group: g.Name, Members: []kmsg.LeaveGroupRequestMember{
			{MemberID: m.ID, InstanceID: m.Instance(), Reason: new("evicted in the console")}}}, 5
	}
	resp, err := sendRequest[kmsg.Response](ctx, c.kafka, g.Node, version, req)
	switch r := resp.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		code = r.ErrorCode
	case *kmsg.ShareGroupHeartbeatResponse:
		code = r.ErrorCode
	case *kmsg.StreamsGroupHeartbeatResponse:
		code = r.ErrorCode
	case *kmsg.LeaveGroupResponse:
		code = r.ErrorCode
		for _, left := range r.Members {
			code = cmp.Or(code, left.ErrorCode)
		}
	}
	return code, err
}
