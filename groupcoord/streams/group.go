package streams

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
)

// Group is a streams group (KIP-1071). Its shard serializes all calls.
type Group struct {
	modern.BaseGroup[*member]

	// Persistent state:

	// groupValue holds the group epoch, which is bumped by each change that needs a new assignment. The epoch is 1 in a
	// new group, and 2 after the first member joins.
	groupValue
	topology *topology // nil until the first member joins
	// withEndpoint holds the members that have a user endpoint, by member ID.
	withEndpoint map[string]*member
	// targets is the target assignment, by member ID.
	targets map[string]tasksByRole

	// Derived state:

	// activeOwners counts, for each task, the members that run it as an active task or have yet to revoke it.
	activeOwners map[task]int
	// processOwners counts, for each task, role and process, the members that own the task or have yet to revoke it.
	processOwners map[processTask]int
	// bytes estimates the memory used by the members.
	bytes int

	// In-memory state, which is lost on coordinator failover:

	// plan is the topology resolved against the existing topics. planVersion identifies the topic metadata that was used:
	// it is modern.Topics.TopicsVersion plus 1.
	plan        *plan
	planVersion uint64
	// delayedUntil is when the initial rebalance delay ends, on the system clock (Output.Real).
	delayedUntil int64
	// endpointsEpoch is the endpoint information epoch. It is bumped whenever the mapping from partitions to user
	// endpoints changes.
	endpointsEpoch int32
	// shutdownMember is the member that requested the shutdown of the whole application, or "".
	shutdownMember string
}

// processTask identifies a task, the process that owns it, and its role there (active, standby or warm-up).
type processTask struct {
	task
	role    role
	process string
}

// New creates an empty group.
func New(id string, host modern.Host) *Group {
	g := &Group{groupValue: groupValue{epoch: 1, readyTopology: -1, storedTopologyEpoch: -1, failedTopologyEpoch: -1},
		withEndpoint: map[string]*member{}, targets: map[string]tasksByRole{}, activeOwners: map[task]int{},
		processOwners: map[processTask]int{}}
	g.BaseGroup = modern.NewBaseGroup(id, host, modern.Hooks[*member]{Type: modern.Streams, AddMember: g.addMember,
		Remove: g.remove, WatchRevocation: g.watchRevocation, AssignmentEpoch: g.assignmentEpoch,
		Epoch: func() int32 { return g.epoch }, IsReconciled: func() bool { return g.State() == "Stable" },
		Subscription: g.sourceTopics})
	return g
}

var _ modern.Group = (*Group)(nil)

// State implements modern.Group.
func (g *Group) State() string {
	switch {
	case len(g.Members) == 0:
		return "Empty"
	case g.topology == nil || g.topology.epoch != g.readyTopology:
		return "NotReady"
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
func (g *Group) Subscribes(topic string) bool {
	return len(g.Members) > 0 && g.topology != nil && g.topology.bySource[topic] != ""
}

// sourceTopics implements modern.Hooks.Subscription.
func (g *Group) sourceTopics() modern.Subscription {
	if g.topology == nil {
		return modern.Subscription{}
	}
	return modern.Subscription{Topics: slices.Sorted(maps.Keys(g.topology.bySource))}
}

// Tombstones implements modern.Group.
func (g *Group) Tombstones() []coord.Record {
	records := g.MemberTombstones()
	return append(records, g.Record(modern.StreamsMetadata, "", nil), g.Record(modern.StreamsTopology, "", nil))
}

// rackTags is the config that lists the client tags for rack-aware standby assignment.
const rackTags = "streams.rack.aware.assignment.tags"

// numStandbys returns the number of standby replicas for each stateful task.
func (g *Group) numStandbys() int {
	s := g.Settings()
	return min(s.Int(config.Group, "streams.num.standby.replicas"),
		s.Int(config.Broker, "group.streams.max.standby.replicas"))
}

// assignmentSettings returns the configs that affect the assignment, in the form in which they are persisted.
func (g *Group) assignmentSettings() []pair {
	list := []pair{{"num.standby.replicas", strconv.Itoa(g.numStandbys())}}
	if tags := g.Settings().List(config.Group, rackTags); len(tags) > 0 {
		list = append(list, pair{"rack.aware.assignment.tags", strings.Join(tags, ",")})
	}
	return list
}
