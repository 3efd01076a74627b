package share

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicNameBytes is what a topic's name takes beside its letters.
const topicNameBytes = 16

// member is a member of a group.
type member struct {
	modern.Seat
	rackID               *string // nil for none
	clientID, clientHost string
	// topics are the names of the topics that the member reads, sorted.
	topics []string

	assigned assign.Partitions
}

// newMember returns a member of which nothing is known yet. It isn't part of the group.
func newMember(id string) *member { return &member{Seat: modern.NewSeat(id)} }

// size returns how many bytes of what the member has sent are kept.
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

// sameData says whether two states of a member differ only in what it has.
func (m *member) sameData(n *member) bool {
	return m.clientID == n.clientID && m.clientHost == n.clientHost && slices.Equal(m.topics, n.topics) &&
		modern.Same(m.rackID, n.rackID)
}

// leave lets a member go.
func (g *Group) leave(out *coord.Output, r *kmsg.ShareGroupHeartbeatRequest, done Heard) {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.Version, resp.MemberID, resp.MemberEpoch = r.Version, &r.MemberID, r.MemberEpoch
	out.Write(coord.Write{Records: g.without(g.Members[r.MemberID]), Done: func(out *coord.Output, err error) {
		answer(out, resp, err, func(resp *kmsg.ShareGroupHeartbeatResponse) { done(resp, nil, false) })
	}})
}

// without returns the records that remove members and raise the group's epoch.
func (g *Group) without(members ...*member) []coord.Record {
	readers := maps.Clone(g.readers)
	for _, m := range members {
		modern.Count(readers, -1, m.topics...)
	}
	now := groupValue{g.epoch + 1, modern.MetadataHash(g.Host.Topics, slices.Sorted(maps.Keys(readers)))}
	return g.Without(members, now.epoch, g.Record(modern.ShareMetadata, "", &now))
}

// remove is modern.Kind.Remove.
func (g *Group) remove(out *coord.Output, members []*member, done func(*coord.Output, error)) {
	out.Write(coord.Write{Records: g.without(members...), Splits: true, Done: done})
}
