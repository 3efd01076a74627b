package consumer

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// leave removes a member. A static member that leaves temporarily (epoch -2) stays in the group and keeps its
// assignment (rules NGRP-13, NGRP-14 in kafka-rules.md).
func (g *Group) leave(out *coord.Output, r *kmsg.ConsumerGroupHeartbeatRequest,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	m, kafkaErr := g.ValidateMember(r.MemberID, r.InstanceID)
	if kafkaErr != nil {
		reject(out, r, kafkaErr, done)
		return
	}
	g.ReportLeave(out, m, nil)
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version, resp.MemberID, resp.MemberEpoch = r.Version, &r.MemberID, r.MemberEpoch
	written := func(out *coord.Output, err error) { respond(out, resp, err, done) }
	if r.MemberEpoch == modern.StaticLeaveEpoch {
		left := *m
		left.Epoch, left.assigned, left.revoking = modern.StaticLeaveEpoch, m.assigned.withEpochZero(), nil
		out.Write(coord.Write{Records: []coord.Record{g.assignmentRecord(&left)}, Done: written})
		return
	}
	g.remove(out, []*member{m}, modern.Cause{Reason: modern.MembersLeft, Member: m.ID}, written)
}

// removalRecords returns the records that remove members and bump the group epoch.
func (g *Group) removalRecords(members ...*member) []coord.Record {
	c := subscriptionChange{leaving: map[*subscription]int{}}
	for _, m := range members {
		c.leaving[m.subscription]++
	}
	var changes []coord.Record
	for _, p := range g.subs.unused(c) {
		changes = append(changes, g.Record(modern.ConsumerRegex, p, nil))
	}
	hash, _ := g.topicsHashAfter(c)
	changes = append(changes, g.metadataRecord(g.epoch+1, hash))
	return g.RemovalRecords(members, g.epoch+1, changes...)
}
