package scenarios

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

const (
	// commitLimit is how long waits are held for the commit of the first records. It is three times the usual
	// auto.commit.interval.ms. A later commit still triggers the scenario.
	commitLimit = 15 * time.Second
	// rejoinLimit is how long a removed member may take to rejoin an empty group after the test's body. The test may
	// have stopped its service.
	rejoinLimit = 10 * time.Second
	// writeLag is how long after its commit a service's asynchronous writes may still arrive.
	writeLag = time.Second
	// pauseTime is the least time from the removal to the second delivery. The pause separates the writes that each
	// delivery causes, and reveals those that neither does. Most clients need this long to rejoin anyway.
	pauseTime = 3 * time.Second
)

type redeliveryPhase int

const (
	awaitingCommit redeliveryPhase = iota
	memberRemoved
	partitionsLost
	partitionsAssignable
	awaitingWrites
	redeliveryOver
)

// redelivery removes a member from its group just before the coordinator handles the commit of its first records. The
// commit fails, and the partitions' next owner fetches the records again.
//
// In production, another member would take the partitions meanwhile. The script plays that member's part, because some
// clients would otherwise rejoin and continue where they were: it keeps the partitions out of a classic group until
// it is stable again, and keeps their offsets from advancing until the records have been fetched again.
//
// A deferred redelivery accepts commits until the test waits. It then takes each group in turn, once the group has
// committed all that it has received: it removes a member, and moves that member's offsets back to its first records.
type redelivery struct {
	*stage
	starts starts
	// received holds what each target group has fetched.
	received map[string]*receipts
	outputs  outputs
	// outcome describes the last removal that is over.
	outcome string
	removal
}

// receipts describes the records that a group has fetched.
type receipts struct {
	// first holds the offsets of the first records, and next those after the last.
	first, next traffic.Offsets
	// final is set if the group's commits must not be undone: it has had its turn, or it commits in transactions.
	final bool
}

// removal is the progress of the redelivery to one group.
type removal struct {
	phase                       redeliveryPhase
	groupID, memberID, clientID string
	removedAt                   time.Time
	// assigned lists the partitions that are withheld from the group, and consumed all that the group had.
	assigned, consumed []traffic.Partition
	// lost holds the offsets of the commit that failed, and handled adds the group's other committed offsets.
	lost, handled traffic.Offsets
	refetched     map[traffic.Partition]bool
	// aborted is set if the commit was part of a transaction, so that the first output was aborted with it.
	aborted bool
}

func newRedelivery(s *stage) *redelivery {
	s.Summary = s.nothingFetched("consumer group")
	return &redelivery{stage: s, starts: starts{}, received: map[string]*receipts{}}
}

func (r *redelivery) fetch(f fetch) {
	for p, offset := range f.positions {
		r.starts.add(r.stage, f.clientID, p, offset)
	}
}

func (r *redelivery) deliver(f fetch, records []traffic.Delivery) (change fetchChange) {
	if r.phase == redeliveryOver {
		return change
	}
	for _, d := range records {
		r.starts.add(r.stage, f.clientID, d.Partition, f.first(d))
		for _, g := range r.targets(f.clientID, d.Partition) {
			r.noteReceipt(g.ID, f, d)
		}
		if r.phase != awaitingCommit {
			// The removed member goes on fetching until it learns of its removal.
			if f.clientID == r.clientID && slices.Contains(r.consumed, d.Partition) {
				r.noteReceipt(r.groupID, f, d)
			}
			r.noteRefetch(f, d)
			if r.refetched[d.Partition] {
				change.delay = hold{gate: untilEnd, limit: r.removedAt.Add(pauseTime).Sub(r.now)}
			}
		}
	}
	return change
}

func (r *redelivery) noteReceipt(group string, f fetch, d traffic.Delivery) {
	if _, tracked := r.starts[groupPartition{group, d.Partition}]; !tracked {
		return
	}
	restartsLimit := len(r.received) == 0 || r.deferring()
	if r.phase == awaitingCommit && restartsLimit {
		r.waitFor(commitLimit, "waiting for the commit of the first records")
	}
	got := r.received[group]
	if got == nil {
		got = &receipts{first: traffic.Offsets{}, next: traffic.Offsets{}}
		r.received[group] = got
	}
	if _, known := got.first[d.Partition]; !known {
		got.first[d.Partition] = f.first(d)
	}
	got.next[d.Partition] = max(got.next[d.Partition], d.Next)
}

func (r *redelivery) noteRefetch(f fetch, d traffic.Delivery) {
	// A fetch always names a position that has moved back. The removed member's other fetches continue further on.
	_, named := f.positions[d.Partition]
	owner := r.group(r.groupID).Owner(d.Partition)
	if !named || f.first(d) >= r.lost[d.Partition] || r.refetched[d.Partition] ||
		owner == nil || owner.ClientID != f.clientID {
		return
	}
	r.refetched[d.Partition] = true
	r.TookEffect = true
	r.note("fetched twice", d.Partition, f.first(d), min(d.Next, r.lost[d.Partition]))
}

func (r *redelivery) commit(c traffic.Commit) (replaced traffic.Offsets) {
	g, got := r.group(c.Group), r.received[c.Group]
	if g == nil || got == nil || r.phase == redeliveryOver {
		return nil
	}
	got.final = got.final || c.Transactional
	if r.phase == awaitingCommit {
		// A transaction's commit can't be undone later, so even a deferred redelivery has to make it fail.
		lastChance := c.Transactional && r.test.waiting()
		if !r.Deferred || lastChance {
			r.failCommit(g, c)
		}
		return nil
	}
	if g.ID != r.groupID || len(r.refetched) > 0 {
		return nil
	}
	replaced = traffic.Offsets{}
	for p := range r.lost {
		if offset, has := g.Committed[p]; has && c.Offsets[p] > offset {
			replaced[p] = offset
		}
	}
	return replaced
}

// failCommit removes a member if it commits records that it has fetched since the scenario started.
func (r *redelivery) failCommit(g *traffic.Group, c traffic.Commit) {
	lost := traffic.Offsets{}
	for p, offset := range c.Offsets {
		if first, fetched := r.received[g.ID].first[p]; fetched && offset > max(first, g.Committed[p]) {
			lost[p] = offset
		}
	}
	if m := g.Member(c.MemberID); m != nil && len(lost) > 0 {
		r.removeMember(g, m, lost)
		r.aborted = c.Transactional
	}
}

// undoCommits removes a member of a group that has committed all its records, and moves that member's offsets back.
// It reports whether it has found such a member.
func (r *redelivery) undoCommits(g *traffic.Group) bool {
	got := r.received[g.ID]
	if !g.Stable || !g.Reached(got.next) {
		return false
	}
	for i, m := range g.Members {
		lost, first := traffic.Offsets{}, traffic.Offsets{}
		for _, p := range m.Assigned {
			if next, fetched := got.next[p]; fetched {
				lost[p], first[p] = next, got.first[p]
			}
		}
		if len(lost) > 0 {
			r.removeMember(g, &g.Members[i], lost)
			r.change(func(c Cluster) { c.Commit(g.ID, first) })
			return true
		}
	}
	return false
}

func (r *redelivery) removeMember(g *traffic.Group, m *traffic.Member, lost traffic.Offsets) {
	r.removal = removal{phase: partitionsAssignable, groupID: g.ID, memberID: m.ID, clientID: m.ClientID,
		removedAt: r.now, consumed: g.Assigned(), lost: lost, handled: maps.Clone(g.Committed),
		refetched: map[traffic.Partition]bool{}}
	maps.Copy(r.handled, lost)
	r.received[g.ID].final = true
	r.focus = g.ID // the group may become empty
	// A member of a consumer group (KIP-848) always gives up its partitions when it is removed. So does Kafka Streams,
	// which fails if its partitions don't match its tasks.
	if g.Classic && !g.Streams {
		r.phase = memberRemoved
		r.assigned = m.Assigned
	}
	r.starts.commit(r.stage, g)
	r.change(func(c Cluster) { c.Evict(g.ID, m.ID) })
	r.waitFor(rejoinLimit, r.describe("the records have yet to be fetched again and committed"))
}

func (r *redelivery) assign(group string) []traffic.Partition {
	// The other members may complete a rebalance before the removed one has rejoined, so this applies to several.
	withholding := r.phase == memberRemoved || r.phase == partitionsLost
	if group != r.groupID || !withholding {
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

// write looks for output that the service writes a second time.
func (r *redelivery) write(w write) []writeChange {
	r.noteInput(w)
	if w.byTest || r.phase == redeliveryOver {
		return nil
	}
	if w.transactional && r.aborted {
		return nil
	}
	why, inputs := r.causeOfWrites(), r.countInputs()
	for i, p := range w.partitions {
		consumed := slices.ContainsFunc(r.consumed, func(c traffic.Partition) bool { return c.Topic == p.Topic })
		if r.input.topics[p.Topic] || consumed || !r.outputs.add(p.Topic, w.fingerprints[i], why, inputs) {
			continue
		}
		d := Duplicate{Group: r.groupID, MemberID: r.memberID, Topic: p.Topic}
		if len(r.duplicates) < maxEvidence && !slices.Contains(r.duplicates, d) {
			r.duplicates = append(r.duplicates, d)
			r.note("written again", p, -1, 0)
		}
	}
	return nil
}

// countInputs returns how many different records the group with the most has received.
func (r *redelivery) countInputs() (most int64) {
	for _, got := range r.received {
		var n int64
		for p, next := range got.next {
			n += next - got.first[p]
		}
		most = max(most, n)
	}
	return most
}

func (r *redelivery) causeOfWrites() cause {
	if r.phase == awaitingCommit || r.now.Before(r.removedAt.Add(writeLag)) {
		return firstDelivery
	}
	unhandled := false
	for p, next := range r.received[r.groupID].next {
		unhandled = unhandled || next > r.handled[p]
	}
	switch refetched := len(r.refetched) > 0; {
	case refetched && r.now.Before(r.removedAt.Add(pauseTime)):
		return noDelivery
	case refetched && unhandled:
		return eitherDelivery
	case refetched:
		return secondDelivery
	case unhandled:
		return firstDelivery
	}
	return noDelivery
}

func (r *redelivery) advance() {
	switch r.phase {
	case redeliveryOver:
	case awaitingCommit:
		r.awaitCommit()
	case awaitingWrites:
		if r.timedOut() {
			r.finish("the records were delivered again")
		}
	default:
		r.awaitRecovery()
	}
}

// pending lists the groups that have received records, have members, and can still get the records again.
func (r *redelivery) pending() (groups []*traffic.Group) {
	for i, g := range r.groups {
		if got := r.received[g.ID]; got != nil && !got.final && len(g.Members) > 0 {
			groups = append(groups, &r.groups[i])
		}
	}
	return groups
}

func (r *redelivery) awaitCommit() {
	pending := r.pending()
	undoing := r.Deferred && r.test.waiting()
	if undoing && slices.ContainsFunc(pending, r.undoCommits) {
		return
	}
	impatient := undoing || r.test.finishing()
	hopeless := len(pending) == 0 && impatient
	switch {
	case !r.InProgress:
	case !hopeless && !r.timedOut():
	case r.outcome != "":
		r.phase = redeliveryOver
		r.settle(r.outcome)
	case hopeless:
		r.settle("the consumers of the test's records have stopped, or have committed them in a transaction")
	default:
		r.settle("records were fetched, but no member has committed them")
	}
}

func (r *redelivery) awaitRecovery() {
	g, refetched := r.group(r.groupID), len(r.refetched) > 0
	empty := g == nil || len(g.Members) == 0
	switch waited := r.now.Sub(r.removedAt); {
	case refetched && g.Reached(r.lost):
		r.end()
		r.phase = awaitingWrites
		r.waitFor(writeLag, r.describe("the records were delivered again"))
	case waited < rejoinLimit:
	case empty && r.test.finishing():
		r.finish("its consumer has stopped")
	case waited < stepLimit:
		r.wakeAt = r.removedAt.Add(stepLimit)
	case refetched:
		r.finish(fmt.Sprintf("the records were delivered again, but not committed within %v", stepLimit))
	default:
		r.finish(fmt.Sprintf("no member fetched the records again within %v", stepLimit))
	}
}

// finish ends a removal. A deferred redelivery continues with the next group.
func (r *redelivery) finish(outcome string) {
	r.end()
	r.outcome = r.describe(outcome)
	if !r.Deferred || len(r.pending()) == 0 {
		r.settle(r.outcome)
		return
	}
	r.removal = removal{}
	r.waitFor(commitLimit, r.outcome)
}

func (r *redelivery) end() {
	if r.phase == partitionsLost {
		r.returnPartitions()
	}
	r.phase = redeliveryOver
}

func (r *redelivery) describe(outcome string) string {
	return fmt.Sprintf("member %s was removed from group %s, and its commit was lost; %s", r.memberID, r.groupID, outcome)
}
