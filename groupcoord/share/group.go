package share

import (
	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// assignor is the name of the only assignor.
const assignor = "simple"

// Group is a share group. Its shard calls it, one call at a time.
type Group struct {
	modern.BaseGroup[*member]

	// epoch is bumped by each change that needs a new assignment. It is 1 in a new group, and 2 after the first member
	// joins.
	epoch int32
	// subscribers counts the members that read a topic, by the topic's name.
	subscribers map[string]int
	// bytes is the total size of the members' data.
	bytes  int
	states states

	// targets is the last assignment, by member ID.
	targets map[string]assign.Partitions

	// topicsHash is a hash of the topics that the group reads, with their partitions. If it changes, so does epoch.
	topicsHash int64
	// upToDateVersion is the modern.Topics.TopicsVersion, plus 1, for which nothing is left to do: all partitions that the
	// group reads are ready and assigned. Any change of the group sets it to 0.
	upToDateVersion uint64
	// pending are the partitions for which a response from the share coordinator is outstanding.
	pending assign.Partitions
	// waiters are called when the share coordinator has responded.
	waiters []func()
}

// New creates an empty group.
func New(id string, host modern.Host) *Group {
	g := &Group{epoch: 1, subscribers: map[string]int{}, targets: map[string]assign.Partitions{},
		pending: assign.Partitions{}}
	g.BaseGroup = modern.NewBaseGroup(id, host, modern.Hooks[*member]{Type: modern.Share, AddMember: g.addMember,
		Remove: g.remove})
	return g
}

var _ modern.Group = (*Group)(nil)

// State is part of modern.Group.
func (g *Group) State() string {
	if len(g.Members) == 0 {
		return "Empty"
	}
	return "Stable"
}

// Subscribes is part of modern.Group.
func (g *Group) Subscribes(topic string) bool { return g.subscribers[topic] > 0 }

// CheckCommit is part of modern.Group. A share group has no committed offsets (SHARE-03).
func (g *Group) CheckCommit(modern.Commit) (func([16]byte, int32) *kerr.Error, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

// CheckFetch is part of modern.Group. As in Kafka, fetching a share group's offsets is not an error; there are none.
func (g *Group) CheckFetch(string, int32) *kerr.Error { return nil }

// Tombstones is part of modern.Group.
func (g *Group) Tombstones() []coord.Record {
	records := g.MemberTombstones()
	return append(records, g.Record(modern.ShareInitialized, "", nil), g.Record(modern.ShareMetadata, "", nil))
}
