package share

import (
	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// assignor is the name of the only assignor.
const assignor = "simple"

// Group is a share group (KIP-932). Its shard serializes all calls.
type Group struct {
	modern.BaseGroup[*member]

	// epoch is bumped by each change that needs a new assignment. It is 1 in a new group, and 2 after the first member
	// joins.
	epoch int32
	// subscribers counts the members that subscribe to each topic, by topic name.
	subscribers map[string]int
	// bytes estimates the memory used by the members' metadata.
	bytes  int
	states states

	// targets is the target assignment, by member ID.
	targets map[string]assign.Partitions

	// topicsHash is the metadata hash of the subscribed topics. A change of the hash bumps the group epoch.
	topicsHash int64
	// upToDateVersion lets a heartbeat skip the search for uninitialized and unassigned partitions. It is
	// modern.Topics.TopicsVersion plus 1, as of the last search that found none. Any change to the group, except to a
	// member's current assignment, resets it to 0.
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
		Remove: g.remove, Epoch: func() int32 { return g.epoch }, IsReconciled: g.isReconciled})
	return g
}

var _ modern.Group = (*Group)(nil)

// State implements modern.Group.
func (g *Group) State() string {
	if len(g.Members) == 0 {
		return "Empty"
	}
	return "Stable"
}

// isReconciled implements modern.Hooks.IsReconciled. State doesn't show it: a member needs to revoke nothing first.
func (g *Group) isReconciled() bool {
	for _, m := range g.Members {
		if m.Epoch != g.epoch {
			return false
		}
	}
	return true
}

// Subscribes implements modern.Group.
func (g *Group) Subscribes(topic string) bool { return g.subscribers[topic] > 0 }

// CheckCommit implements modern.Group. A share group has no committed offsets (rule SHARE-03 in kafka-rules.md).
func (g *Group) CheckCommit(modern.Commit) (func([16]byte, int32) *kerr.Error, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

// CheckFetch implements modern.Group. As in Kafka, fetching a share group's offsets is not an error; there are none.
func (g *Group) CheckFetch(string, int32) *kerr.Error { return nil }

// Tombstones implements modern.Group.
func (g *Group) Tombstones() []coord.Record {
	records := g.MemberTombstones()
	return append(records, g.Record(modern.ShareInitialized, "", nil), g.Record(modern.ShareMetadata, "", nil))
}
