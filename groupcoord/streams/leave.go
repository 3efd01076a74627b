package streams

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// leave removes a member. A static member that leaves temporarily (epoch -2) stays in the group and keeps its tasks.
func (g *Group) leave(out *coord.Output, r *kmsg.StreamsGroupHeartbeatRequest, done HeartbeatCallback) {
	m, kafkaErr := g.ValidateMember(r.MemberID, r.InstanceID)
	if kafkaErr != nil {
		reject(out, r, g.memberError(kafkaErr, r, m), done)
		return
	}
	g.ReportLeave(out, m, nil)
	resp := response(r)
	resp.MemberID, resp.MemberEpoch = m.ID, r.MemberEpoch
	w := coord.Write{
		Appended: func(out *coord.Output) {
			if r.MemberEpoch != modern.StaticLeaveEpoch {
				g.Rebalancing(modern.Cause{Reason: modern.MembersLeft, Member: m.ID})(out)
			}
			if g.shutdownMember == "" && r.ShutdownApplication && len(g.Members) > 0 {
				g.shutdownMember = r.MemberID
			}
		},
		Done: func(out *coord.Output, err error) { respond(out, resp, nil, err, done) },
	}
	if r.MemberEpoch == modern.StaticLeaveEpoch {
		left := *m
		left.Epoch, left.assigned, left.revoking = modern.StaticLeaveEpoch, m.assigned.withEpoch(0), tasksByRole{}
		w.Records = []coord.Record{g.assignmentRecord(&left)}
	} else {
		w.Records = g.removalRecords(m)
	}
	out.Write(w)
}

// removalRecords returns the records that remove members and bump the group epoch.
func (g *Group) removalRecords(members ...*member) []coord.Record {
	now := g.groupValue
	now.epoch++
	return g.RemovalRecords(members, now.epoch, g.Record(modern.StreamsMetadata, "", &now))
}

// remove implements modern.Hooks.Remove.
func (g *Group) remove(out *coord.Output, members []*member, cause modern.Cause, done func(*coord.Output, error)) {
	out.Write(coord.Write{Records: g.removalRecords(members...), AllowSplit: true, Appended: g.Rebalancing(cause),
		Done: done})
}
