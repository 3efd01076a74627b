package scenarios

import (
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

const (
	// While the test waits, a member's first records are held until its next heartbeat, for a little longer than the
	// default heartbeat interval of its type of group. Some clients send no heartbeat while they wait for a fetch.
	classicHoldLimit  = 3500 * time.Millisecond
	consumerHoldLimit = 5500 * time.Millisecond
	// In a classic group, the response to that heartbeat is held until the member's next fetch shows that it has taken
	// the records, for at most takeLimit. handOverTime is added, in which the client passes them to the application.
	takeLimit    = 1200 * time.Millisecond
	handOverTime = 300 * time.Millisecond
	// minAwayTime is how long the partitions stay away at least. They return at the next heartbeat.
	minAwayTime = time.Second
)

type rebalancePhase int

const (
	awaitingRecords rebalancePhase = iota
	holdingRecords
	partitionsAway
	partitionsReturning
	rebalanceOver
)

// rebalance makes a member learn of a rebalance just after it has received its first records. Half of the partitions
// that had records leave the group's assignment, as if another member had taken them, and return in a second
// rebalance.
//
// A deferred rebalance takes the partitions only once the test waits. Until then, the only member of a classic group
// goes through a rebalance in which it gets all its partitions back, which costs it two round trips.
type rebalance struct {
	*stage
	starts starts
	phase  rebalancePhase

	groupID, memberID, clientID string
	// held describes the records that the member received just before the rebalance.
	held    []traffic.Delivery
	leaving []traffic.Partition
	// The records are held from heldAt. At releaseAt, they are sent even without a heartbeat.
	heldAt, releaseAt time.Time
	// rejoining is set once a deferred rebalance has made the member rejoin, and left once the partitions have left it.
	rejoining, left bool
	// handedOverAt is when the heartbeat response may be sent, or zero while the member hasn't taken the records.
	handedOverAt time.Time
	// leftAt is when the partitions were last taken out of an assignment.
	leftAt   time.Time
	giveUpAt time.Time
}

func newRebalance(s *stage) *rebalance {
	s.Summary = s.nothingFetched("stable consumer group")
	return &rebalance{stage: s, starts: starts{}}
}

func (r *rebalance) write(w write) []writeChange {
	r.noteInput(w)
	return nil
}

func (r *rebalance) fetch(f fetch) {
	for p, offset := range f.positions {
		r.starts.add(r.stage, f.clientID, p, offset)
	}
	if r.phase != partitionsAway || f.clientID != r.clientID || !r.handedOverAt.IsZero() {
		return
	}
	if d := r.held[0]; f.positions[d.Partition] > d.First {
		r.handedOverAt = r.now.Add(handOverTime)
		r.wakeAt = r.handedOverAt
	}
}

func (r *rebalance) deliver(f fetch, records []traffic.Delivery) fetchChange {
	for _, d := range records {
		r.starts.add(r.stage, f.clientID, d.Partition, f.first(d))
	}
	if r.phase == awaitingRecords {
		r.chooseMember(f, records)
	}
	if r.phase != holdingRecords || f.clientID != r.clientID || !r.now.Before(r.releaseAt) {
		return fetchChange{}
	}
	var delay hold
	for _, d := range records {
		owner := r.group(r.groupID).Owner(d.Partition)
		if owner == nil || owner.ID != r.memberID || !r.covers(d.Topic) {
			continue
		}
		delay = hold{gate: recordsGate, limit: r.releaseAt.Sub(r.now)}
		if !slices.ContainsFunc(r.held, func(h traffic.Delivery) bool { return h.Partition == d.Partition }) {
			d.First = f.first(d)
			r.held = append(r.held, d)
		}
	}
	return fetchChange{delay: delay}
}

// chooseMember starts the scenario if a member of a stable group is about to receive records.
func (r *rebalance) chooseMember(f fetch, records []traffic.Delivery) {
	for _, d := range records {
		for _, g := range r.targets(f.clientID, d.Partition) {
			if !g.Stable {
				continue
			}
			r.phase = holdingRecords
			r.groupID = g.ID
			r.memberID = g.Owner(d.Partition).ID
			r.clientID = f.clientID
			r.releaseAt = r.now.Add(consumerHoldLimit)
			if g.Classic {
				r.releaseAt = r.now.Add(classicHoldLimit)
			}
			r.heldAt, r.giveUpAt = r.now, r.now.Add(stepLimit)
			r.waitFor(graceTime, "waiting for a heartbeat of member "+r.memberID)
			return
		}
	}
}

func (r *rebalance) heartbeat(group, memberID string) hold {
	g := r.group(group)
	switch {
	case group != r.groupID || g == nil:
	case r.phase == holdingRecords && r.deferring():
		r.rejoin(g)
	case r.phase == holdingRecords && memberID == r.memberID && !g.Classic:
		// librdkafka abandons a heartbeat of this protocol after one interval, and then misses its new assignment. So no
		// response is held: one heartbeat releases the records, and the next one revokes the partitions.
		if r.now.Before(r.releaseAt) {
			r.releaseAt = r.now
			r.opened = append(r.opened, recordsGate)
		} else if !r.now.Before(r.releaseAt.Add(handOverTime)) {
			r.takePartitions(g)
		}
	case r.phase == holdingRecords && memberID == r.memberID:
		r.takePartitions(g)
		if r.now.Before(r.releaseAt) {
			return hold{gate: heartbeatGate, limit: takeLimit + handOverTime}
		}
		return hold{gate: heartbeatGate, limit: handOverTime}
	case r.phase == partitionsAway && r.left && g.Stable && !r.now.Before(r.leftAt.Add(minAwayTime)):
		r.returnPartitions()
	}
	return hold{}
}

// commit starts the rebalance if the member has received its records, and commits before it sends a heartbeat.
func (r *rebalance) commit(c traffic.Commit) traffic.Offsets {
	g := r.group(c.Group)
	switch {
	case g == nil || r.phase != holdingRecords || c.MemberID != r.memberID || r.now.Before(r.releaseAt):
	case r.deferring():
		r.rejoin(g)
	default:
		r.takePartitions(g)
	}
	return nil
}

// rejoin starts one rebalance that takes no partitions, if the member has its records and needn't wait for others.
func (r *rebalance) rejoin(g *traffic.Group) {
	if r.rejoining || !g.Classic || len(g.Members) > 1 || r.now.Before(r.releaseAt) {
		return
	}
	r.rejoining = true
	r.starts.commit(r.stage, g)
	r.change(func(c Cluster) { c.Rebalance(g.ID) })
}

func (r *rebalance) takePartitions(g *traffic.Group) {
	r.phase = partitionsAway
	r.focus = g.ID
	r.leftAt, r.wakeAt = r.now, r.giveUpAt
	r.opened = append(r.opened, recordsGate)
	// Kafka Streams fails if its partitions don't match its tasks, so it rebalances without losing any.
	if !g.Streams {
		for _, d := range r.held[:(len(r.held)+1)/2] {
			r.leaving = append(r.leaving, d.Partition)
		}
	}
	r.starts.commit(r.stage, g)
	group, member, leaving := r.groupID, r.memberID, r.leaving
	if g.Classic {
		r.change(func(c Cluster) { c.Rebalance(group) })
	} else {
		r.change(func(c Cluster) { c.Revoke(group, member, leaving) })
	}
	r.Summary = r.describe("its partitions have yet to return")
}

func (r *rebalance) assign(group string) []traffic.Partition {
	if group == r.groupID && r.phase == holdingRecords && r.rejoining {
		r.noteEffect()
		r.Summary = r.describe("it got its partitions back")
	}
	if group != r.groupID || r.phase != partitionsAway {
		return nil
	}
	r.leftAt = r.now
	return r.leaving
}

func (r *rebalance) withheld(group string) []traffic.Partition {
	if group != r.groupID || r.phase == rebalanceOver {
		return nil
	}
	return r.leaving
}

func (r *rebalance) returnPartitions() {
	r.phase = partitionsReturning
	if group := r.groupID; len(r.leaving) > 0 {
		r.change(func(c Cluster) { c.Rebalance(group) })
	}
	r.Summary = r.describe("the records have yet to be committed")
}

func (r *rebalance) advance() {
	if r.phase == awaitingRecords || r.phase == rebalanceOver {
		return
	}
	if r.phase == holdingRecords {
		r.limitHold()
	}
	if r.wakeAt.Equal(r.handedOverAt) && r.timedOut() {
		r.opened = append(r.opened, heartbeatGate)
		r.wakeAt = r.giveUpAt
	}
	g := r.group(r.groupID)
	owned := 0
	for _, p := range r.leaving {
		if g.Owner(p) != nil {
			owned++
		}
	}
	stable := g != nil && g.Stable
	stopped := r.test.finishing() && (g == nil || len(g.Members) == 0)
	memberLeft := r.phase == holdingRecords && g != nil && g.Member(r.memberID) == nil
	switch {
	case stopped || memberLeft:
		r.finish("member " + r.memberID + " left its group before the scenario was over")
	case r.phase == partitionsAway && !r.left && stable && owned == 0:
		r.left = true
		r.noteEffect()
	case r.phase == partitionsReturning && stable && owned == len(r.leaving) && g.Reached(r.heldEnds()):
		r.finish(r.describe("the group is stable again"))
	case r.now.Before(r.giveUpAt):
	case r.phase == holdingRecords:
		r.finish(fmt.Sprintf("member %s sent no heartbeat within %v", r.memberID, stepLimit))
	default:
		r.finish(r.describe(fmt.Sprintf("the group didn't rejoin and commit them within %v", stepLimit)))
	}
}

// limitHold releases the held records early if the test doesn't wait.
func (r *rebalance) limitHold() {
	if r.deferring() {
		r.giveUpAt = r.now.Add(stepLimit)
	}
	r.wakeAt = r.giveUpAt
	if until := r.test.holdUntil(r.heldAt, r.releaseAt); r.now.Before(until) {
		r.wakeAt = until
	} else if r.now.Before(r.releaseAt) {
		r.releaseAt = r.now
		r.opened = append(r.opened, recordsGate)
	}
}

func (r *rebalance) noteEffect() {
	r.TookEffect = true
	r.Evidence = nil
	for i, d := range r.held {
		what := "fetched just before the rebalance"
		if i < len(r.leaving) {
			what = "fetched just before the partition was revoked"
		}
		r.note(what, d.Partition, d.First, d.Next)
	}
}

func (r *rebalance) heldEnds() traffic.Offsets {
	ends := traffic.Offsets{}
	for _, d := range r.held {
		ends[d.Partition] = d.Next
	}
	return ends
}

func (r *rebalance) finish(summary string) {
	r.end()
	r.settle(summary)
}

func (r *rebalance) end() {
	if summary := r.Summary; r.phase == partitionsAway {
		r.returnPartitions()
		r.Summary = summary
	}
	r.phase = rebalanceOver
	r.opened = append(r.opened, recordsGate, heartbeatGate)
}

func (r *rebalance) describe(outcome string) string {
	return fmt.Sprintf("group %s began to rebalance after member %s had received its first records; %s",
		r.groupID, r.memberID, outcome)
}
