package streams

import (
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
)

// Group is a streams group. Its shard calls it, one call at a time.
type Group struct {
	modern.Roster[*member]

	// What the log has:

	// groupValue has the group's epoch, which is raised by each change that needs a new assignment. A new group begins
	// at 1, its first member makes it 2.
	groupValue
	topology *topology // nil as long as there was no member
	// reachable has the members with an endpoint, by id.
	reachable map[string]*member
	// targets is the last assignment, by member id.
	targets map[string]duties

	// What follows from that:

	// runs counts the members that process a task or still have to give it up.
	runs map[task]int
	// holds counts the members of a process that have a task in a role or still have to give it up.
	holds map[holding]int
	// bytes is how much memory members take, about.
	bytes int

	// What ends with this coordinator:

	// plan is what the topology means with the topics that there were at planned, modern.Topics.TopicsVersion plus 1.
	plan    *plan
	planned uint64
	// delayedUntil is the Output.Real from which on a group that was empty may assign.
	delayedUntil int64
	// endpointsEpoch counts changes of what can be asked where.
	endpointsEpoch int32
	// endedBy is the member that wants the whole application to shut down; "" for none.
	endedBy string
}

// holding is a task that a process has.
type holding struct {
	task
	role    role
	process string
}

// New makes an empty group.
func New(id string, host modern.Host) *Group {
	g := &Group{groupValue: groupValue{epoch: 1, readyTopology: -1, stored: -1, failed: -1},
		reachable: map[string]*member{}, targets: map[string]duties{}, runs: map[task]int{}, holds: map[holding]int{}}
	g.Roster = modern.NewRoster(id, host, modern.Kind[*member]{Type: modern.Streams, Enroll: g.enroll, Remove: g.remove,
		WatchRevocation: g.watchRevocation, Since: g.since})
	return g
}

var _ modern.Group = (*Group)(nil)

// State is part of modern.Group.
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
		if !m.settled(g.Target.Epoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// Subscribes is part of modern.Group.
func (g *Group) Subscribes(topic string) bool {
	return len(g.Members) > 0 && g.topology != nil && g.topology.bySource[topic] != ""
}

// Tombstones is part of modern.Group.
func (g *Group) Tombstones() []coord.Record {
	records := g.MemberTombstones()
	return append(records, g.Record(modern.StreamsMetadata, "", nil), g.Record(modern.StreamsTopology, "", nil))
}

// rackTags is the setting with the client tags by which standby tasks are to be spread.
const rackTags = "streams.rack.aware.assignment.tags"

// numStandbys returns how many standby copies of each stateful task the group wants.
func (g *Group) numStandbys() int {
	s := g.Settings()
	return min(s.Int(config.Group, "streams.num.standby.replicas"),
		s.Int(config.Broker, "group.streams.max.standby.replicas"))
}

// assignmentSettings returns the settings that assignments depend on, as the group's record has them.
func (g *Group) assignmentSettings() []pair {
	list := []pair{{"num.standby.replicas", strconv.Itoa(g.numStandbys())}}
	if tags := g.Settings().List(config.Group, rackTags); len(tags) > 0 {
		list = append(list, pair{"rack.aware.assignment.tags", strings.Join(tags, ",")})
	}
	return list
}
