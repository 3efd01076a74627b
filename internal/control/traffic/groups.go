package traffic

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is a classic group of consumers, or a consumer group (KIP-848).
type Group struct {
	ID      string
	Classic bool
	Stable  bool
	// Streams is set for a stable classic group of Kafka Streams, whose assignments also list tasks.
	Streams   bool
	Members   []Member
	Committed Offsets
}

// Member is a member of a Group.
type Member struct {
	ID, ClientID string
	Assigned     []Partition
	// Subscription is known only in a stable classic group.
	Subscription
}

// Subscription is what a member of a classic group sends when it joins.
type Subscription struct {
	Topics []string
	// Claimed lists the partitions that a cooperative member owned when it joined.
	Claimed []Partition
}

// ParseSubscription decodes the metadata of a classic consumer. Invalid metadata gives an empty Subscription.
func ParseSubscription(metadata []byte) (s Subscription) {
	m := kmsg.NewConsumerMemberMetadata()
	// Some clients send a version whose later fields they omit, so use what could be read despite an error.
	_ = m.ReadFrom(metadata)
	s.Topics = m.Topics
	for _, t := range m.OwnedPartitions {
		for _, p := range t.Partitions {
			s.Claimed = append(s.Claimed, Partition{t.Topic, p})
		}
	}
	return s
}

// Member returns a member by its ID, or nil. g may be nil.
func (g *Group) Member(id string) *Member {
	return g.find(func(m Member) bool { return m.ID == id })
}

// Owner returns the member that is assigned a partition, or nil. g may be nil.
func (g *Group) Owner(p Partition) *Member {
	return g.find(func(m Member) bool { return slices.Contains(m.Assigned, p) })
}

// Assigned lists the partitions of all members.
func (g *Group) Assigned() (all []Partition) {
	for _, m := range g.Members {
		all = append(all, m.Assigned...)
	}
	return all
}

func (g *Group) find(match func(Member) bool) *Member {
	if g == nil {
		return nil
	}
	if i := slices.IndexFunc(g.Members, match); i >= 0 {
		return &g.Members[i]
	}
	return nil
}

// Reached reports whether the group has committed at least these offsets. g may be nil.
func (g *Group) Reached(offsets Offsets) bool {
	if g == nil {
		return false
	}
	for p, offset := range offsets {
		if g.Committed[p] < offset {
			return false
		}
	}
	return true
}
