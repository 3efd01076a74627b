package warnings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/control/traffic"
)

// maxShownPartitions is how many partitions a warning lists.
const maxShownPartitions = 5

type groupTopic struct{ group, topic string }

type groupPartition struct {
	group string
	traffic.Partition
}

type deliveredBatch struct {
	clientID string
	traffic.Partition
	offset int64
}

// noteSubscription records a topic that a member of a classic group subscribes to.
func (d *Detector) noteSubscription(group string, t traffic.Topic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := groupTopic{group, t.Name}
	before, known := d.subscribed[id]
	if known && before.ID == t.ID {
		return
	}
	if len(d.subscribed) >= maxTracked {
		clear(d.subscribed) // no reset empties this table, so most entries are obsolete by now
	}
	put(d, &d.subscribed, id, t)
}

// CheckAssignments warns of subscribed partitions that no member of a stable classic group reads. It checks one group
// or, if the ID is empty, all. The broker itself assigns the partitions of other types of groups.
func (d *Detector) CheckAssignments(groupID string) {
	for _, g := range d.cluster.Consumers(groupID) {
		if !g.Classic || !g.Stable || g.Streams {
			continue
		}
		var topics []string
		for _, m := range g.Members {
			topics = append(topics, m.Topics...)
		}
		slices.Sort(topics)
		withheld := d.cluster.Withheld(g.ID)
		for _, name := range slices.Compact(topics) {
			d.checkAssignment(&g, d.cluster.Topic(name), withheld)
		}
	}
}

func (d *Detector) checkAssignment(g *traffic.Group, t traffic.Topic, withheld []traffic.Partition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// Clients learn of new partitions only when they refresh their metadata.
	first := d.subscribed[groupTopic{g.ID, t.Name}]
	var unread []string
	for i := range t.Partitions {
		p := traffic.Partition{Topic: t.Name, Index: i}
		if owner := g.Owner(p); owner != nil {
			if !slices.Contains(owner.Topics, t.Name) {
				unread = append(unread, p.String())
			}
			continue
		}
		// Between the two rounds of a cooperative rebalance, a partition is claimed but not assigned.
		moving := slices.ContainsFunc(g.Members, func(m traffic.Member) bool { return slices.Contains(m.Claimed, p) })
		if first.ID == t.ID && i < first.Partitions && !moving && !slices.Contains(withheld, p) {
			unread = append(unread, p.String())
		}
	}
	if len(unread) == 0 {
		return
	}
	d.warn(g.ID, t.Name, Warning{
		Kind: UnassignedPartition,
		Message: fmt.Sprintf("group %s is stable, but no member that subscribes to %s is assigned %s",
			g.ID, t.Name, text.Some(unread, maxShownPartitions)),
		Advice: "Subscribe all members of a group to the same topics, or give each subscription its own group ID",
	})
}

// foreignCommit returns the warning that a commit deserves if it is accepted, for each partition that deserves one.
func foreignCommit(g *traffic.Group, c traffic.Commit, withheld []traffic.Partition) map[traffic.Partition]Warning {
	m := g.Member(c.MemberID)
	if m == nil || !g.Stable {
		return nil
	}
	found := map[traffic.Partition]Warning{}
	for p, offset := range c.Offsets {
		before, had := g.Committed[p]
		unchanged := had && before == offset
		if unchanged || !hasMoved(g, m, p, withheld) {
			continue
		}
		found[p] = Warning{
			Kind: FormerOwnerCommit,
			Message: fmt.Sprintf("member %s of group %s committed offset %d for %v, which it no longer owns",
				m.ID, g.ID, offset, p),
			Advice: "Commit a partition's offsets before giving it up, and discard its pending offsets when it is revoked",
		}
	}
	return found
}

// hasMoved reports whether a partition belongs to another member than m, or to one that a scenario pretends to exist.
func hasMoved(g *traffic.Group, m *traffic.Member, p traffic.Partition, withheld []traffic.Partition) bool {
	switch owner := g.Owner(p); {
	case owner != nil:
		return owner != m
	case slices.Contains(m.Claimed, p):
		// A cooperative member commits for a partition that it is giving up after the new assignment has taken effect.
		return false
	case strings.Contains(m.ClientID, "segmentio/kafka-go"):
		// Its Reader doesn't report rebalances, so a service can't avoid committing the record that it is handling.
		return false
	}
	return slices.Contains(withheld, p)
}

// noteCommit records the offsets of a member's commit that were accepted.
func (d *Detector) noteCommit(group string, accepted traffic.Offsets, deserved map[traffic.Partition]Warning) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range sorted(accepted) {
		put(d, &d.commits, groupPartition{group, p}, accepted[p])
		if w, ok := deserved[p]; ok {
			d.warn(group, p.Topic, w)
		}
	}
}

// CheckCommits is called when a wait for a group's lag has timed out, with the committed offsets of the partitions that
// have a lag. It warns of offsets that point at the last record that was fetched, and returns the first such warning.
func (d *Detector) CheckCommits(group string, lagging traffic.Offsets) (first *Warning) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range sorted(lagging) {
		offset, byMember := d.commits[groupPartition{group, p}]
		if !byMember || offset != lagging[p] || d.fetchedUpTo[p] != offset+1 {
			continue
		}
		w := Warning{
			Kind: CommitOffByOne,
			Message: fmt.Sprintf("group %s committed offset %d for %v, which is the offset of the last record that it fetched",
				group, offset, p),
			Advice: "If the service has processed that record, make it commit the record's offset plus 1",
		}
		d.warn(group, p.Topic, w)
		first = cmp.Or(first, &w)
	}
	return first
}

// noteFetched records the last records that were fetched.
func (d *Detector) noteFetched(records []traffic.Delivery) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range records {
		put(d, &d.fetchedUpTo, r.Partition, r.Next)
	}
}

// noteUncommitted records what a read_uncommitted consumer has received. Its transactions may be aborted later.
func (d *Detector) noteUncommitted(clientID string, records []traffic.Delivery) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range records {
		for _, offset := range r.Transactional {
			put(d, &d.unresolved, deliveredBatch{clientID, r.Partition, offset}, true)
		}
	}
}

// resolveTransactions warns of the delivered batches whose transactions were aborted.
func (d *Detector) resolveTransactions() {
	d.mu.Lock()
	batches := slices.Collect(maps.Keys(d.unresolved))
	d.mu.Unlock()
	slices.SortFunc(batches, func(a, b deliveredBatch) int {
		return cmp.Or(traffic.Compare(a.Partition, b.Partition), cmp.Compare(a.offset, b.offset))
	})
	for _, b := range batches {
		if outcome := d.cluster.Outcome(b.Partition, b.offset); outcome != Undecided {
			d.resolve(b, outcome)
		}
	}
}

func (d *Detector) resolve(b deliveredBatch, outcome Outcome) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.unresolved[b] {
		return // a reset came between
	}
	delete(d.unresolved, b)
	if outcome == Aborted {
		d.warn(b.clientID, b.Topic, Warning{
			Kind: AbortedDelivered,
			Message: fmt.Sprintf("%s fetched records of an aborted transaction, at offset %d of %v",
				client(b.clientID), b.offset, b.Partition),
			Advice: "Set isolation.level=read_committed",
		})
	}
}
