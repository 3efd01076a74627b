package share

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicNameBytes is the memory that a subscribed topic name uses in addition to its characters.
const topicNameBytes = 16

// member is a member of a group.
type member struct {
	modern.BaseMember
	rackID               *string // nil for none
	clientID, clientHost string
	// topics are the names of the topics that the member subscribes to, sorted.
	topics []string

	assigned assign.Partitions
}

// newMember returns an empty member that isn't part of the group yet.
func newMember(id string) *member { return &member{BaseMember: modern.NewBaseMember(id)} }

// size estimates the memory, in bytes, used by the data that the member's client has sent.
func (m *member) size() int {
	n := len(m.ID) + len(m.clientID) + len(m.clientHost)
	if m.rackID != nil {
		n += len(*m.rackID)
	}
	for _, name := range m.topics {
		n += topicNameBytes + len(name)
	}
	return n
}

// sameMetadata reports whether m and n, two snapshots of the same member, are equal apart from their assignment.
func (m *member) sameMetadata(n *member) bool {
	return m.clientID == n.clientID && m.clientHost == n.clientHost && slices.Equal(m.topics, n.topics) &&
		modern.EqualNullable(m.rackID, n.rackID)
}

// leave removes a member.
func (g *Group) leave(out *coord.Output, r *kmsg.ShareGroupHeartbeatRequest, done HeartbeatCallback) {
	g.ReportLeave(out, g.Members[r.MemberID], nil)
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.Version, resp.MemberID, resp.MemberEpoch = r.Version, &r.MemberID, r.MemberEpoch
	out.Write(coord.Write{
		Records:  g.removalRecords(g.Members[r.MemberID]),
		Appended: g.Rebalancing(modern.Cause{Reason: modern.MembersLeft, Member: r.MemberID}),
		Done: func(out *coord.Output, err error) {
			respond(out, resp, err, func(resp *kmsg.ShareGroupHeartbeatResponse) { done(resp, nil, false) })
		},
	})
}

// removalRecords returns the records that remove members and bump the group epoch.
func (g *Group) removalRecords(members ...*member) []coord.Record {
	subscribers := maps.Clone(g.subscribers)
	for _, m := range members {
		modern.AddCounts(subscribers, -1, m.topics...)
	}
	now := groupValue{g.epoch + 1, modern.MetadataHash(g.Host.Topics, slices.Sorted(maps.Keys(subscribers)))}
	return g.RemovalRecords(members, now.epoch, g.Record(modern.ShareMetadata, "", &now))
}

// remove implements modern.Hooks.Remove.
func (g *Group) remove(out *coord.Output, members []*member, cause modern.Cause, done func(*coord.Output, error)) {
	out.Write(coord.Write{Records: g.removalRecords(members...), AllowSplit: true, Appended: g.Rebalancing(cause),
		Done: done})
}

// Client implements modern.Member.
func (m *member) Client() string { return m.clientID }
