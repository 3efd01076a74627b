package consumer

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// Group is a consumer group (KIP-848). Its shard serializes all calls.
type Group struct {
	modern.BaseGroup[*member]
	// Downgrade writes the records that convert the group to a classic one, and calls done once the write is committed or
	// has failed. It returns false, and writes nothing, if the group can't be converted. If Downgrade is nil, the group is
	// never downgraded.
	Downgrade func(out *coord.Output, c ClassicGroup, done func(*coord.Output, error)) bool

	// epoch is bumped by each change that needs a new assignment. It is 1 in a new group, and 2 after the first member
	// joins.
	epoch int32
	subs  subscriptions
	// assignors counts the members that request each assignor.
	assignors map[string]int
	// classic counts the members that use the classic protocol.
	classic classicCounts
	// owners maps a topic ID and partition to the member that owns it or has yet to revoke it.
	owners map[[16]byte]map[int32]string

	// targets is the target assignment, by member ID.
	targets map[string]assign.Partitions

	// topicsHash is the metadata hash of the subscribed topics. A change of the hash bumps the group epoch.
	topicsHash int64
	// topicsVersion identifies the topic metadata from which topicsHash was computed. It is modern.Topics.TopicsVersion
	// plus 1, so that 0 can mean unknown.
	topicsVersion uint64
	// hasTopicsRecord is set if the log has a partition metadata record, which only Kafka before 4.1 wrote.
	hasTopicsRecord bool

	// The group's regular expressions must be resolved again when Topics.TopicsVersion differs from matchedVersion, or
	// when the broker's clock (Output.Wall) reaches matchedUntil. nextMatchAt limits how often that happens: it is the
	// earliest time for the next resolution, on the system clock (Output.Real).
	matchedVersion, matchedUntil, nextMatchAt int64
}

// New creates an empty group.
func New(id string, host modern.Host) *Group {
	g := &Group{epoch: 1, subs: newSubscriptions(), assignors: map[string]int{},
		owners: map[[16]byte]map[int32]string{}, targets: map[string]assign.Partitions{}}
	g.BaseGroup = modern.NewBaseGroup(id, host, modern.Hooks[*member]{Type: modern.Consumer, AddMember: g.addMember,
		Remove: g.remove, WatchRevocation: g.watchRevocation, AssignmentEpoch: (*member).assignmentEpoch,
		Epoch: func() int32 { return g.epoch }, IsReconciled: func() bool { return g.State() == "Stable" },
		Subscription: g.subs.combined})
	return g
}

var _ modern.Group = (*Group)(nil)

// State implements modern.Group.
func (g *Group) State() string {
	switch {
	case len(g.Members) == 0:
		return "Empty"
	case g.epoch > g.Target.Epoch:
		return "Assigning"
	}
	for _, m := range g.Members {
		if !m.isReconciled(g.Target.Epoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// Subscribes implements modern.Group.
func (g *Group) Subscribes(topic string) bool { return g.subs.topics[topic] > 0 }

// Tombstones implements modern.Group.
func (g *Group) Tombstones() []coord.Record {
	records := g.MemberTombstones()
	for _, pattern := range slices.Sorted(maps.Keys(g.subs.matches)) {
		records = append(records, g.Record(modern.ConsumerRegex, pattern, nil))
	}
	return append(records, g.Record(modern.ConsumerTopics, "", nil), g.Record(modern.ConsumerMetadata, "", nil))
}
