package scenarios

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

const (
	// stepLimit is how long a scenario in progress waits for clients to recover before it gives up.
	stepLimit = 30 * time.Second
	// maxPartitions is how many partitions a script tracks. It ignores further ones.
	maxPartitions = 10_000
)

// script is the core of one scenario. Its methods are called in turn, and change nothing but the script and its stage.
type script interface {
	// fetch is called with a consumer's request, and deliver with the records of the response. deliver must not add
	// changes, because it may run inside an append.
	fetch(f fetch)
	deliver(f fetch, records []traffic.Delivery) fetchChange
	heartbeat(group, memberID string) (delay hold)
	// commit returns the offsets to store instead of those in the request.
	commit(c traffic.Commit) (replaced traffic.Offsets)
	// assign is called when the leader of a classic group sends an assignment. It returns the partitions to omit.
	assign(group string) []traffic.Partition
	// write is called before records are appended. It returns what to do with each partition's records.
	write(w write) []writeChange
	// advance is called after each of the above except deliver, and when stage.wakeAt has passed.
	advance()
	// withheld lists the partitions that may have no owner in a group because of the scenario.
	withheld(group string) []traffic.Partition
	// end undoes whatever would outlast the scenario.
	end()
}

// fetch is a consumer's fetch request.
type fetch struct {
	clientID string
	// positions is empty if the request arrived before the scenario started.
	positions traffic.Offsets
}

// first returns the offset of the first record that a consumer takes from a delivery.
func (f fetch) first(d traffic.Delivery) int64 { return max(d.First, f.positions[d.Partition]) }

// fetchChange is a change to a fetch response.
type fetchChange struct {
	// omit is the partition whose records are removed from the response, or nil.
	omit  *traffic.Partition
	delay hold
}

// hold delays a response until its gate opens, but by no more than limit. The zero hold doesn't delay it.
type hold struct {
	gate  gate
	limit time.Duration
}

// gate identifies a set of delayed responses. A gate that was opened stays open.
type gate int

const (
	untilEnd gate = iota // opens when the scenario ends
	recordsGate
	heartbeatGate
	numGates
)

// write is a Produce request or a records call.
type write struct {
	// partitions is in the order of the request.
	partitions []traffic.Partition
	// byTest is set for a records call. A client may be the test or the service.
	byTest        bool
	transactional bool
	// fingerprints identifies a client's records in each partition. Only redelivery gets them.
	fingerprints [][]uint64
}

// writeChange is what happens to the records that are written to one partition.
type writeChange int

const (
	unchanged writeChange = iota
	withMarker
	rejected
)

// stage is what a script knows about the cluster, and what it has decided.
type stage struct {
	State
	now   time.Time
	test  testActivity
	input input
	// duplicates become warnings when the scenario ends.
	duplicates []Duplicate
	// groups holds the groups that the scenario applies to, as they were at the latest request.
	groups []traffic.Group
	// focus is a group that the script needs even while it is empty, or "". It may be set only where changes may be
	// added.
	focus string
	// wakeAt is when advance must be called even if no request arrives, or zero.
	wakeAt time.Time

	// changes and opened hold decisions that have yet to be applied.
	changes []func(Cluster)
	opened  []gate
}

// nothingFetched returns the summary of a scenario that waits for a kind of group. It names the scenario's target.
func (s *stage) nothingFetched(kindOfGroup string) string {
	summary := "no member of a " + kindOfGroup
	if s.Group != "" {
		summary += " named " + s.Group
	}
	summary += " has fetched records of the test"
	if s.Topic != "" {
		summary += " from " + s.Topic
	}
	return summary
}

// Most scripts ignore most events.
func (*stage) fetch(fetch)                                   {}
func (*stage) deliver(fetch, []traffic.Delivery) fetchChange { return fetchChange{} }
func (*stage) heartbeat(string, string) hold                 { return hold{} }
func (*stage) commit(traffic.Commit) traffic.Offsets         { return nil }
func (*stage) assign(string) []traffic.Partition             { return nil }
func (*stage) withheld(string) []traffic.Partition           { return nil }
func (*stage) write(write) []writeChange                     { return nil }
func (*stage) advance()                                      {}
func (*stage) end()                                          {}

// newScript returns the script of a valid scenario.
func newScript(s *stage) script {
	switch s.Name {
	case Redelivery:
		return newRedelivery(s)
	case Rebalance:
		return newRebalance(s)
	case OffsetGaps:
		return newOffsetGaps(s)
	case LatePartition:
		return newLatePartition(s)
	}
	return newRejectedBatch(s)
}

func (s *stage) change(apply func(Cluster)) { s.changes = append(s.changes, apply) }

// waitFor keeps the scenario in progress, and calls advance after at most d.
func (s *stage) waitFor(d time.Duration, summary string) {
	s.InProgress = true
	s.Summary = summary
	s.wakeAt = s.now.Add(d)
}

// timedOut reports whether the time that waitFor allowed is over.
func (s *stage) timedOut() bool { return s.InProgress && !s.now.Before(s.wakeAt) }

// settle lets waits return.
func (s *stage) settle(summary string) {
	s.InProgress = false
	s.Summary = summary
	s.wakeAt = time.Time{}
}

// note adds evidence about the offsets from first up to, but not including, next.
func (s *stage) note(what string, p traffic.Partition, first, next int64) {
	if len(s.Evidence) < maxEvidence {
		s.Evidence = append(s.Evidence,
			Evidence{What: what, Topic: p.Topic, Partition: p.Index, FirstOffset: first, LastOffset: next - 1})
	}
}

// group returns a group that the scenario applies to, or nil.
func (s *stage) group(id string) *traffic.Group {
	if i := slices.IndexFunc(s.groups, func(g traffic.Group) bool { return g.ID == id }); i >= 0 {
		return &s.groups[i]
	}
	return nil
}

// readers lists the groups in which a client is assigned a partition. A fetch doesn't name its group, so the client ID
// is the only link between the two.
func (s *stage) readers(clientID string, p traffic.Partition) (groups []*traffic.Group) {
	for i := range s.groups {
		if owner := s.groups[i].Owner(p); owner != nil && owner.ClientID == clientID {
			groups = append(groups, &s.groups[i])
		}
	}
	return groups
}

// isConsumed reports whether a partition is assigned in one of the groups.
func (s *stage) isConsumed(p traffic.Partition) bool {
	return slices.ContainsFunc(s.groups, func(g traffic.Group) bool { return g.Owner(p) != nil })
}

// groupPartition is a partition that a group reads.
type groupPartition struct {
	group string
	traffic.Partition
}

// starts holds the offsets at which groups were first seen reading their partitions.
type starts map[groupPartition]int64

// add records a client's position, unless an earlier one is known.
func (st starts) add(s *stage, clientID string, p traffic.Partition, offset int64) {
	for _, g := range s.readers(clientID, p) {
		key := groupPartition{g.ID, p}
		if _, known := st[key]; !known && len(st) < maxPartitions {
			st[key] = offset
		}
	}
}

// commit commits the start of each assigned partition that has no committed offset, as a group that has been running
// for a while would have done. Otherwise a member with auto.offset.reset=latest would skip records when it rejoins.
func (st starts) commit(s *stage, g *traffic.Group) {
	offsets := traffic.Offsets{}
	for _, p := range g.Assigned() {
		offset, known := st[groupPartition{g.ID, p}]
		if !known {
			offset = UnknownOffset
		}
		offsets[p] = offset
	}
	id := g.ID
	s.change(func(c Cluster) { c.CommitMissing(id, offsets) })
}
