package streams

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// leave lets a member go, a static one perhaps only for a while.
func (g *Group) leave(out *coord.Output, r *kmsg.StreamsGroupHeartbeatRequest, done Answer) {
	m, refused := g.Named(r.MemberID, r.InstanceID)
	if refused != nil {
		refuse(out, r, g.explain(refused, r, m), done)
		return
	}
	resp := response(r)
	resp.MemberID, resp.MemberEpoch = m.ID, r.MemberEpoch
	w := coord.Write{
		Appended: func(*coord.Output) {
			if g.endedBy == "" && r.ShutdownApplication && len(g.Members) > 0 {
				g.endedBy = r.MemberID
			}
		},
		Done: func(out *coord.Output, err error) { answer(out, resp, nil, err, done) },
	}
	if r.MemberEpoch == modern.LeavesAWhile {
		away := *m
		away.Epoch, away.assigned, away.revoking = modern.LeavesAWhile, m.assigned.withEpoch(0), duties{}
		w.Records = []coord.Record{g.assignmentRecord(&away)}
	} else {
		w.Records = g.without(m)
	}
	out.Write(w)
}

// without returns the records that remove members and raise the group's epoch.
func (g *Group) without(members ...*member) []coord.Record {
	now := g.groupValue
	now.epoch++
	return g.Without(members, now.epoch, g.Record(modern.StreamsMetadata, "", &now))
}

// remove is modern.Kind.Remove.
func (g *Group) remove(out *coord.Output, members []*member, done func(*coord.Output, error)) {
	out.Write(coord.Write{Records: g.without(members...), Splits: true, Done: done})
}
