package scenarios

import (
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// commitLimit is how long waits are held for the commit of the first records. It is three times the usual
// auto.commit.interval.ms. A later commit still triggers the scenario.
const commitLimit = 15 * time.Second

type redeliveryPhase int

const (
	awaitingCommit redeliveryPhase = iota
	memberRemoved
	partitionsLost
	partitionsAssignable
	redeliveryOver
)

// redelivery removes a member from its group just before the coordinator handles the commit of its first records. The
// commit fails, and the partitions' next owner fetches the records again.
//
// In production, another member would take the partitions meanwhile. The script plays that member's part, because some
// clients would otherwise rejoin and continue where they were: it keeps the partitions out of a classic group until
// it is stable again, and keeps their offsets from advancing until the records have been fetched again.
type redelivery struct {
	*stage
	phase  redeliveryPhase
	starts starts
	// delivered holds the offset of the first record that a group has fetched from a partition.
	delivered starts

	groupID, memberID string
	// assigned lists the partitions that the member had.
	assigned []traffic.Partition
	// lost holds the offsets of the commit that failed.
	lost      traffic.Offsets
	refetched map[traffic.Partition]bool
}

func newRedelivery(s *stage) *redelivery {
	s.Summary = "no member of a consumer group has fetched records"
	return &redelivery{stage: s, starts: starts{}, delivered: starts{}, refetched: map[traffic.Partition]bool{}}
}

func (r *redelivery) fetch(f fetch) {
	for p, offset := range f.positions {
		r.starts.add(r.stage, f.clientID, p, offset)
	}
}

func (r *redelivery) deliver(f fetch, records []traffic.Delivery) fetchChange {
	for _, d := range records {
		if r.phase != awaitingCommit {
			r.noteRefetch(f, d)
			continue
		}
		r.starts.add(r.stage, f.clientID, d.Partition, f.first(d))
		if !r.covers(d.Topic) {
			continue
		}
		first := len(r.delivered) == 0
		r.delivered.add(r.stage, f.clientID, d.Partition, f.first(d))
		if first && len(r.delivered) > 0 {
			r.waitFor(commitLimit, "waiting for the commit of the first records")
		}
	}
	return fetchChange{}
}

func (r *redelivery) noteRefetch(f fetch, d traffic.Delivery) {
	// A fetch always names a position that has moved back. The removed member's other fetches continue further on.
	_, named := f.positions[d.Partition]
	owner := r.group(r.groupID).Owner(d.Partition)
	if r.phase == redeliveryOver || !named || f.first(d) >= r.lost[d.Partition] || r.refetched[d.Partition] ||
		owner == nil || owner.ClientID != f.clientID {
		return
	}
	r.refetched[d.Partition] = true
	r.TookEffect = true
	r.note("fetched twice", d.Partition, f.first(d), min(d.Next, r.lost[d.Partition]))
}

func (r *redelivery) commit(c traffic.Commit) (replaced traffic.Offsets) {
	g := r.group(c.Group)
	if g == nil || r.TookEffect || r.phase == redeliveryOver {
		return nil
	}
	if r.phase == awaitingCommit {
		r.removeMember(g, c)
		return nil
	}
	replaced = traffic.Offsets{}
	for p := range r.lost {
		if offset, has := g.Committed[p]; has && g.ID == r.groupID && c.Offsets[p] > offset {
			replaced[p] = offset
		}
	}
	return replaced
}

// removeMember starts the scenario if a member commits records that it has fetched since the scenario was added.
func (r *redelivery) removeMember(g *traffic.Group, c traffic.Commit) {
	m := g.Member(c.MemberID)
	if m == nil {
		return
	}
	lost := traffic.Offsets{}
	for p, offset := range c.Offsets {
		if first, fetched := r.delivered[groupPartition{g.ID, p}]; fetched && offset > max(first, g.Committed[p]) {
			lost[p] = offset
		}
	}
	if len(lost) == 0 {
		return
	}
	r.groupID = g.ID
	r.focus = g.ID // the group may become empty
	r.memberID = m.ID
	r.lost = lost
	// A member of a consumer group (KIP-848) always gives up its partitions when it is removed. So does Kafka Streams,
	// which fails if its partitions don't match its tasks.
	r.phase = partitionsAssignable
	if g.Classic && !g.Streams {
		r.phase = memberRemoved
		r.assigned = m.Assigned
	}
	r.starts.commit(r.stage, g)
	r.change(func(cluster Cluster) { cluster.Evict(c.Group, c.MemberID) })
	r.waitFor(stepLimit, r.describe("the records have yet to be fetched again and committed"))
}

func (r *redelivery) assign(group string) []traffic.Partition {
	// The other members may complete a rebalance before the removed one has rejoined, so this applies to several.
	if group != r.groupID || r.phase != memberRemoved && r.phase != partitionsLost {
		return nil
	}
	r.phase = partitionsLost
	return r.assigned
}

func (r *redelivery) withheld(group string) []traffic.Partition {
	if group != r.groupID || r.phase == redeliveryOver {
		return nil
	}
	return r.assigned
}

func (r *redelivery) heartbeat(group, _ string) hold {
	if g := r.group(group); group == r.groupID && r.phase == partitionsLost && g != nil && g.Stable {
		r.returnPartitions()
	}
	return hold{}
}

// returnPartitions starts another rebalance, unless all partitions have an owner.
func (r *redelivery) returnPartitions() {
	r.phase = partitionsAssignable
	g, group := r.group(r.groupID), r.groupID
	if slices.ContainsFunc(r.assigned, func(p traffic.Partition) bool { return g.Owner(p) == nil }) {
		r.change(func(c Cluster) { c.Rebalance(group) })
	}
}

func (r *redelivery) advance() {
	switch {
	case r.phase == redeliveryOver:
	case r.phase == awaitingCommit:
		if r.timedOut() {
			r.settle("records were fetched, but no member has committed them")
		}
	case r.TookEffect && r.group(r.groupID).Reached(r.lost):
		r.finish("the records were delivered again")
	case r.timedOut() && r.TookEffect:
		r.finish(fmt.Sprintf("the records were delivered again, but not committed within %v", stepLimit))
	case r.timedOut():
		r.finish(fmt.Sprintf("no member fetched the records again within %v", stepLimit))
	}
}

func (r *redelivery) finish(outcome string) {
	r.end()
	r.settle(r.describe(outcome))
}

func (r *redelivery) end() {
	if r.phase == partitionsLost {
		r.returnPartitions()
	}
	r.phase = redeliveryOver
}

func (r *redelivery) describe(outcome string) string {
	return fmt.Sprintf("member %s was removed from group %s as it committed; %s", r.memberID, r.groupID, outcome)
}
