package metadata

import (
	"slices"

	"github.com/kbroker/kbroker/internal/config"
)

const uncleanElection = "unclean.leader.election.enable"

// elections determines the leader, ISR and eligible leader replicas (ELR) of an image's partitions. Every partition
// change goes through resolve: a broker that starts, fails, stops or loses a data directory, an ISR change, a
// reassignment, or a config change. The following rules are therefore implemented in one place:
//
//   - A leader is in the ISR, and its broker is live: registered, not fenced, not in controlled shutdown, and with a
//     readable data directory for the replica.
//   - A broker whose disk is full leads a partition only if no other broker that could lead it has free space.
//   - The ISR and the ELR are disjoint subsets of the partition's replicas.
//   - If ELR is enabled (KIP-966), a replica joins the ELR if it is the last to leave the ISR, or leaves while the ISR
//     is too small for the high watermark to advance. If ELR is disabled, the last member stays in the ISR. Either way,
//     only an unclean election can lose acknowledged records.
//   - Epochs never decrease. The leader epoch increases with every leader change, including a change to no leader, and
//     when a replica is removed. The partition epoch increases with any change.
//
// The result depends only on the arguments.
type elections struct {
	img      *Image
	env      Env
	eligible bool // the ELR feature is enabled
	// joins and leaves override the image for a broker whose state the current operation changes: joins counts as live,
	// and leaves counts as not live. Either may be noBroker.
	joins, leaves int32

	topic   *TopicInfo // the topic for which minISR and unclean were loaded
	minISR  int
	unclean bool
}

const noBroker int32 = -1

// electionKind selects how a leader is chosen.
type electionKind int8

const (
	// electAny keeps the leader if it is still eligible, and otherwise elects the first eligible replica. If the topic
	// allows unclean elections, it falls back to any live replica.
	electAny electionKind = iota
	// electPreferred elects the preferred replica if it is eligible. Otherwise it works like electAny, but never holds an
	// unclean election.
	electPreferred
	// electUnclean elects any live replica if no replica is eligible.
	electUnclean
)

func newElections(img *Image, env Env) *elections {
	return &elections{img: img, env: env, eligible: img.Features()[FeatureEligibleLeaderReplicas] > 0, joins: noBroker,
		leaves: noBroker}
}

// loadTopicConfig loads the configs of a topic, unless they are loaded already.
func (e *elections) loadTopicConfig(t *TopicInfo) {
	if e.topic == t {
		return
	}
	l := e.img.Layers(e.env.Static, e.env.NodeID, t.Name)
	e.topic, e.minISR, e.unclean = t, MinInSyncReplicasOf(l), l.Bool(config.Topic, uncleanElection)
}

// active reports whether a broker may lead and be in the ISR.
func (e *elections) active(id int32) bool {
	switch id {
	case e.leaves:
		return false
	case e.joins:
		return true
	}
	b := e.img.Broker(id)
	return b != nil && b.Active()
}

// Active reports whether a broker may lead and be in the ISR: it is neither fenced nor in controlled shutdown.
func (b *BrokerInfo) Active() bool { return !b.Fenced && !b.Draining }

// EffectiveMinISR returns how many replicas must be in sync for the high watermark to advance: min.insync.replicas,
// capped at the replication factor (rule PROD-24 in docs/contributing/kafka-rules.md). Replicas that a reassignment is
// adding don't count.
func (p *PartitionInfo) EffectiveMinISR(minInSyncReplicas int) int {
	return max(1, min(minInSyncReplicas, len(p.Replicas)-len(p.Adding)))
}

// losses identifies brokers whose replicas may have lost records.
type losses struct {
	// unclean is a broker that crashed and may have lost its latest records.
	unclean int32
	// wiped is a broker that may have lost all records: it restarted with another metadata directory, or without the
	// replica's data directory.
	wiped int32
}

func noLosses() losses { return losses{unclean: noBroker, wiped: noBroker} }

// resolve returns the final state of a partition, given its old state and the proposed state, next. In next, the caller
// has changed Replicas, ISR, Offline, Adding, Removing or Recovering. resolve completes a reassignment if possible,
// elects a leader, and sets all other fields. It also reports whether the final state differs from the old one.
func (e *elections) resolve(t *TopicInfo, old *PartitionInfo, next PartitionInfo, kind electionKind,
	lost losses) (settled PartitionInfo, changed bool) {
	e.loadTopicConfig(t)
	completeReassignment(&next)
	e.updateELR(old, &next, lost)
	e.elect(old, &next, kind)
	if next.LeaderEpoch == old.LeaderEpoch && !containsIDs(next.Replicas, old.Replicas) {
		// Replicas were removed. The new leader epoch tells the removed replicas about the change, and lets the leader reject
		// their fetches.
		next.LeaderEpoch++
	}
	e.rememberLastLeader(old, &next, lost)
	if samePartition(old, &next) {
		return *old, false
	}
	next.PartitionEpoch = old.PartitionEpoch + 1
	return next, true
}

// updateELR keeps the former members of an ISR eligible to lead when the ISR has become too small or empty. It moves
// them to the ELR, or keeps them in the ISR if ELR is disabled.
func (e *elections) updateELR(old, next *PartitionInfo, lost losses) {
	if !e.eligible {
		if len(next.ISR) == 0 {
			next.ISR = withoutID(withinIDs(unionIDs(old.ISR, old.ELR), next.Replicas), lost.wiped)
		}
		next.ELR, next.LastKnownELR = nil, nil
		return
	}
	if len(next.ISR) >= next.EffectiveMinISR(e.minISR) {
		next.ELR = nil
		return
	}
	candidates := withinIDs(unionIDs(old.ELR, old.ISR), next.Replicas)
	next.ELR = keepIDs(candidates, func(id int32) bool {
		return !slices.Contains(next.ISR, id) && id != lost.unclean &&
			id != lost.wiped
	})
	slices.Sort(next.ELR)
}

// live reports whether a broker is live and has a usable replica of the partition.
func (e *elections) live(p *PartitionInfo, id int32) bool {
	return slices.Contains(p.Replicas, id) && !slices.Contains(p.Offline, id) && e.active(id)
}

// mayLead reports whether a broker may lead the partition without an unclean election.
func (e *elections) mayLead(p *PartitionInfo, id int32) bool {
	return e.live(p, id) && (slices.Contains(p.ISR, id) || len(p.ISR) == 0 && slices.Contains(p.ELR, id))
}

// full reports whether a broker's disk is full.
func (e *elections) full(id int32) bool {
	b := e.img.Broker(id)
	return b != nil && b.Full
}

// mayLeadWithSpace reports whether a broker may lead the partition and its disk isn't full.
func (e *elections) mayLeadWithSpace(p *PartitionInfo, id int32) bool {
	return e.mayLead(p, id) && !e.full(id)
}

// losesAllCopies reports whether the change from old to next would remove every replica that has the partition's
// records, or every live replica that has them.
func (e *elections) losesAllCopies(old, next *PartitionInfo) bool {
	return len(next.ISR)+len(next.ELR) == 0 ||
		old.Leader != noBroker && !slices.ContainsFunc(next.Replicas, func(id int32) bool { return e.mayLead(next, id) })
}

// elect chooses the partition's leader and stores it in next.
func (e *elections) elect(old, next *PartitionInfo, kind electionKind) {
	live := func(id int32) bool { return e.live(next, id) }
	may := func(id int32) bool { return e.mayLead(next, id) }
	first := func(ids []int32, ok func(int32) bool) int32 {
		if n := slices.IndexFunc(ids, ok); n >= 0 {
			return ids[n]
		}
		return noBroker
	}
	pick := func(ok func(int32) bool) int32 {
		switch {
		case kind == electPreferred && ok(next.Replicas[0]):
			return next.Replicas[0]
		case ok(old.Leader):
			return old.Leader
		default:
			return first(next.Replicas, ok)
		}
	}
	leader, unclean := pick(func(id int32) bool { return e.mayLeadWithSpace(next, id) }), false
	if leader == noBroker {
		leader = pick(may)
	}
	if leader == noBroker && e.eligible && len(next.ISR)+len(next.ELR) == 0 && len(old.LastKnownELR) == 1 &&
		live(old.LastKnownELR[0]) {
		// Elect the last known leader, because no other replica has more records.
		leader, unclean = old.LastKnownELR[0], true
	}
	if leader == noBroker && (kind == electUnclean || kind == electAny && e.unclean) {
		for _, ids := range [][]int32{next.ELR, old.LastKnownELR, next.originalReplicas(), next.Replicas} {
			// Replicas that a reassignment is adding are tried last, because they may have no records yet.
			if leader = first(ids, live); leader != noBroker {
				unclean = true
				break
			}
		}
	}
	if leader == old.Leader {
		next.Leader = leader
		return
	}
	next.Leader = leader
	next.LeaderEpoch = old.LeaderEpoch + 1
	switch {
	case unclean: // the new leader may be missing records; the followers truncate to match it
		next.ISR, next.ELR = []int32{leader}, nil
		next.Recovering = len(next.Replicas) > 1
	case leader != noBroker && len(next.ISR) == 0:
		next.ISR = []int32{leader}
		next.ELR = withoutID(next.ELR, leader)
		if next.EffectiveMinISR(e.minISR) <= 1 {
			next.ELR = nil
		}
	}
}

// rememberLastLeader stores in LastKnownELR which broker was the leader when the ISR became empty. That replica is the
// best candidate for an unclean election, even if it has lost some records. As in Kafka, LastKnownELR holds no other
// broker.
func (e *elections) rememberLastLeader(old, next *PartitionInfo, lost losses) {
	switch {
	case !e.eligible || next.Leader != noBroker:
		next.LastKnownELR = nil
		return
	case len(next.ISR) == 0 && len(old.ISR) > 0:
		switch {
		case old.Leader != noBroker:
			next.LastKnownELR = []int32{old.Leader}
		case len(old.ISR) == 1:
			next.LastKnownELR = slices.Clone(old.ISR)
		}
	}
	next.LastKnownELR = withinIDs(next.LastKnownELR, next.Replicas)
	if lost.wiped != noBroker {
		next.LastKnownELR = withoutID(next.LastKnownELR, lost.wiped)
	}
}

// completeReassignment completes a reassignment whose new replicas are all in sync (KIP-455).
func completeReassignment(p *PartitionInfo) {
	if !p.Reassigning() {
		return
	}
	staying := func(id int32) bool { return !slices.Contains(p.Removing, id) }
	replicas, isr := keepIDs(p.Replicas, staying), keepIDs(p.ISR, staying)
	if len(isr) == 0 || len(replicas) == 0 || !containsIDs(isr, replicas) {
		return
	}
	p.Replicas, p.ISR = replicas, isr
	p.Adding, p.Removing = nil, nil
	p.Offline = withinIDs(p.Offline, replicas)
}

// Reassigning reports whether a reassignment of the partition is in progress.
func (p *PartitionInfo) Reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// change calls the edit function on a partition, resolves the resulting state, and appends a record if anything
// changed.
func (e *elections) change(records []Record, t *TopicInfo, partition int32, kind electionKind, lost losses,
	edit func(next *PartitionInfo)) []Record {
	old := t.Partitions[partition]
	next := *old
	edit(&next)
	if settled, changed := e.resolve(t, old, next, kind, lost); changed {
		return append(records, PartitionRecord{TopicID: t.ID, Partition: partition, PartitionInfo: settled})
	}
	return records
}

// leave returns the records that remove a broker from all ISRs and end its leadership of all partitions.
func (e *elections) leave(broker int32) (records []Record) {
	e.leaves = broker
	for t, n := range e.img.partitionsWhere(func(p *PartitionInfo) bool {
		return p.Leader == broker ||
			slices.Contains(p.ISR, broker)
	}) {
		records = e.change(records, t, n, electAny, noLosses(),
			func(next *PartitionInfo) { next.ISR = withoutID(next.ISR, broker) })
	}
	return records
}

// leaderless returns the records that elect leaders for partitions without one, where possible.
func (e *elections) leaderless() (records []Record) {
	for t, n := range e.img.partitionsWhere(func(p *PartitionInfo) bool { return p.Leader == noBroker }) {
		records = e.change(records, t, n, electAny, noLosses(), func(*PartitionInfo) {})
	}
	return records
}

// electionsAfter returns the partition records that must accompany a change to a config or feature that affects
// elections. For example, an unclean election may now be allowed for a leaderless partition, or former ISR members may
// stop being eligible leaders.
func electionsAfter(img *Image, env Env, records []Record) []Record {
	matters, everywhere := false, false
	topics := map[string]bool{}
	for _, r := range records {
		switch r := r.(type) {
		case ConfigRecord:
			if r.Key == uncleanElection || r.Key == MinInsyncReplicas {
				matters, everywhere = true, everywhere || r.Resource.Type == ResourceBroker
				topics[r.Resource.Name] = true
			}
		case FeatureRecord:
			if r.Name == FeatureEligibleLeaderReplicas {
				matters, everywhere = true, true
			}
		}
	}
	if !matters {
		return nil
	}
	after, _, err := img.Apply(img.Index+1, records)
	if err != nil {
		return nil // these records won't be applied anyway
	}
	var changed []Record
	e := newElections(after, env)
	for t, n := range after.partitionsWhere(func(p *PartitionInfo) bool {
		return p.Leader == noBroker ||
			len(p.ELR)+len(p.LastKnownELR) > 0
	}) {
		if everywhere || topics[t.Name] {
			changed = e.change(changed, t, n, electAny, noLosses(), func(*PartitionInfo) {})
		}
	}
	return changed
}

// partitionsWhere returns the partitions for which ok is true, in a fixed order.
func (i *Image) partitionsWhere(ok func(p *PartitionInfo) bool) func(yield func(*TopicInfo, int32) bool) {
	return func(yield func(*TopicInfo, int32) bool) {
		for _, name := range i.TopicNames() {
			t := i.Topic(name)
			for n, p := range t.Partitions {
				if ok(p) && !yield(t, int32(n)) {
					return
				}
			}
		}
	}
}

func samePartition(a, b *PartitionInfo) bool {
	return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && a.Recovering == b.Recovering &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.ISR, b.ISR) && slices.Equal(a.Offline, b.Offline) &&
		slices.Equal(a.Adding, b.Adding) && slices.Equal(a.Removing, b.Removing) &&
		slices.Equal(a.ELR, b.ELR) && slices.Equal(a.LastKnownELR, b.LastKnownELR)
}

// keepIDs returns the elements of the slice for which keep is true, or nil if there are none. It doesn't modify the
// slice.
func keepIDs(ids []int32, keep func(int32) bool) (kept []int32) {
	for _, id := range ids {
		if keep(id) {
			kept = append(kept, id)
		}
	}
	return kept
}

func withoutID(ids []int32, id int32) []int32 {
	return keepIDs(ids, func(other int32) bool { return other != id })
}

func withinIDs(ids, all []int32) []int32 {
	return keepIDs(ids, func(id int32) bool { return slices.Contains(all, id) })
}

// unionIDs returns the elements of a, followed by the elements of b that aren't in a.
func unionIDs[ID comparable](a, b []ID) []ID {
	all := slices.Clone(a)
	for _, id := range b {
		if !slices.Contains(all, id) {
			all = append(all, id)
		}
	}
	return all
}

func containsIDs[ID comparable](all, ids []ID) bool {
	return !slices.ContainsFunc(ids, func(id ID) bool { return !slices.Contains(all, id) })
}
