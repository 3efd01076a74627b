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
//   - A broker whose disk is full leads a partition only if no other broker that could lead it has free space. The
//     same holds for a replica whose log is damaged.
//   - A broker that has restarted is in neither the ISR nor the ELR. If it was in one of them, it is in LastKnownELR
//     until the high watermark can advance again, and leads only after a comparison of logs (election_rules.go).
//   - The ISR and the ELR are disjoint subsets of the partition's replicas.
//   - If ELR is enabled (KIP-966), a replica joins the ELR if it is the last to leave the ISR, or leaves while the ISR
//     is too small for the high watermark to advance. If ELR is disabled, the last member stays in the ISR. Either way,
//     only an unclean election can lose acknowledged records.
//   - Epochs never decrease. The leader epoch increases with every leader change, including a change to no leader, and
//     when a replica is removed. The partition epoch increases with any change.
//
// The result depends only on the arguments.
type elections struct {
	img        *Image
	env        Env
	elrEnabled bool
	// joins and leaves override the image for a broker whose state the current operation changes: joins counts as live,
	// and leaves counts as not live. Either may be noBroker.
	joins, leaves int32

	topic      *TopicInfo // the topic for which the next three configs were loaded
	minISR     int        // min.insync.replicas
	unclean    bool       // unclean.leader.election.enable
	stopOnLoss bool       // kbroker.stop.on.data.loss

	// partition is the partition that is being resolved.
	partition changedPartition
	// uncompared is choice.uncompared of the partition's election, for appendResolved.
	uncompared UncomparedEpochs
	// objectsChecked is set by CompleteTieredReassignment.
	objectsChecked bool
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
	return &elections{
		img:        img,
		env:        env,
		elrEnabled: img.Features()[FeatureEligibleLeaderReplicas] > 0,
		joins:      noBroker,
		leaves:     noBroker,
	}
}

// selectPartition sets the partition that the following calls are about.
func (e *elections) selectPartition(t *TopicInfo, partition int32) {
	e.partition = changedPartition{t.ID, partition}
	e.loadTopicConfig(t)
}

// loadTopicConfig loads the configs of a topic, unless they are loaded already.
func (e *elections) loadTopicConfig(t *TopicInfo) {
	if e.topic == t {
		return
	}
	layers := e.img.Layers(e.env.Static, e.env.NodeID, t.Name)
	e.topic = t
	e.minISR = MinInSyncReplicasOf(layers)
	e.unclean = layers.Bool(config.Topic, uncleanElection)
	e.stopOnLoss = layers.Bool(config.Broker, config.StopOnDataLoss)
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

// Electable reports whether elections trust a replica to have all committed records.
func (p *PartitionInfo) Electable(id int32) bool {
	return slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id) || slices.Contains(p.LastKnownELR, id)
}

// hasMinISR reports whether a partition of the selected topic has enough in-sync replicas for its high watermark to
// advance. While it has too few, a replica that leaves the ISR misses no committed record.
func (e *elections) hasMinISR(p *PartitionInfo) bool {
	return len(p.ISR) >= p.EffectiveMinISR(e.minISR)
}

// restartedBrokers identifies brokers whose replicas may have lost records in a restart.
type restartedBrokers struct {
	// unclean is a broker that crashed and may have lost its latest records.
	unclean int32
	// wiped is a broker that may have lost all records: it restarted with another metadata directory, or without the
	// replica's data directory. A follower that resigns is treated the same way.
	wiped int32
	// restarted is a broker whose storage may have come back as anything, and which reports what its logs hold.
	restarted int32
}

func noRestarts() restartedBrokers {
	return restartedBrokers{unclean: noBroker, wiped: noBroker, restarted: noBroker}
}

// resolve returns the final state of a partition, given its proposed state, next. In next, the caller
// has changed Replicas, ISR, Offline, Adding, Removing or Recovering. resolve completes a reassignment if possible,
// elects a leader, and sets all other fields. It also reports whether the final state differs from the old one.
func (e *elections) resolve(t *TopicInfo, partition int32, next PartitionInfo, kind electionKind,
	restarts restartedBrokers) (settled PartitionInfo, changed bool) {
	old := t.Partitions[partition]
	e.selectPartition(t, partition)

	// The order matters: a completed reassignment changes the replicas, which limit the ELR, from which a leader may be
	// elected.
	reassignmentWaits := e.img.HoldsReplicas(t) || e.awaitsRepair(&next) || e.awaitsObjectCheck(old, &next)
	if !reassignmentWaits {
		completeReassignment(&next)
	}
	e.updateELR(old, &next, restarts)
	e.updateLastKnownELR(old, &next, restarts)
	e.elect(old, &next, kind)
	e.trimLastKnownELR(&next)

	if next.LeaderEpoch == old.LeaderEpoch && !containsIDs(next.Replicas, old.Replicas) {
		// Replicas were removed. The new leader epoch tells the removed replicas about the change, and lets the leader reject
		// their fetches.
		next.LeaderEpoch++
	}
	if samePartition(old, &next) {
		return *old, false
	}
	next.PartitionEpoch = old.PartitionEpoch + 1
	return next, true
}

// updateELR keeps the former members of an ISR eligible to lead when the ISR has become too small or empty. It moves
// them to the ELR, or keeps them in the ISR if ELR is disabled.
func (e *elections) updateELR(old, next *PartitionInfo, restarts restartedBrokers) {
	if !e.elrEnabled {
		if len(next.ISR) == 0 {
			former := withinIDs(unionIDs(old.ISR, old.ELR), next.Replicas)
			next.ISR = keepIDs(former, func(id int32) bool { return id != restarts.wiped && id != restarts.restarted })
		}
		next.ELR = nil
		return
	}
	if e.hasMinISR(next) {
		next.ELR = nil
		return
	}

	former := withinIDs(unionIDs(old.ELR, old.ISR), next.Replicas)
	next.ELR = keepIDs(former, func(id int32) bool {
		mayHaveLostRecords := id == restarts.unclean || id == restarts.wiped || id == restarts.restarted
		return !mayHaveLostRecords && !slices.Contains(next.ISR, id)
	})
	slices.Sort(next.ELR)
}

// live reports whether a broker is live and has a usable replica of the partition.
func (e *elections) live(p *PartitionInfo, id int32) bool {
	return slices.Contains(p.Replicas, id) && !slices.Contains(p.Offline, id) && e.active(id)
}

// present reports whether a broker is live, and the controller has no reason to think that its process is gone.
func (e *elections) present(p *PartitionInfo, id int32) bool {
	return e.live(p, id) && !e.env.Observed.absent(id)
}

// unheard returns the replicas whose brokers are live, but not present. Each is heard or fenced within a session
// timeout. Until then, an unclean election could pass over a running replica that has all records.
func (e *elections) unheard(p *PartitionInfo) []int32 {
	return keepIDs(p.Replicas, func(id int32) bool { return e.live(p, id) && !e.present(p, id) })
}

// mayLead reports whether a broker may lead the partition without an unclean election or a comparison of logs.
func (e *elections) mayLead(p *PartitionInfo, id int32) bool {
	if len(p.ISR) == 0 {
		return slices.Contains(p.ELR, id) && e.present(p, id)
	}
	return slices.Contains(p.ISR, id) && e.live(p, id)
}

// damaged reports whether a broker has reported unresolved damage in its log of the partition being resolved.
func (e *elections) damaged(id int32) bool { return e.reportOf(id).Damaged }

// reportOf returns a broker's latest report about the partition that is being resolved, or the zero value.
func (e *elections) reportOf(id int32) LogReport {
	r, _ := e.env.Observed.report(e.img, id, e.partition)
	return r
}

// awaitsRepair reports whether a reassignment would keep only in-sync replicas with holes, and remove one that may fill
// them. One broker's storage may be bad without knowing it, so a last copy must have been verified first.
func (e *elections) awaitsRepair(p *PartitionInfo) bool {
	if last := p.LastCopy(); last != noBroker && !e.env.Observed.older(last) {
		report := e.reportOf(last)
		verified := report.Scrubbed && report.LeaderEpoch == p.LeaderEpoch
		if !verified {
			return true
		}
	}

	intact := func(id int32) bool { return !e.damaged(id) }
	staysIntact := func(id int32) bool { return intact(id) && p.stays(id) }
	return slices.ContainsFunc(p.Removing, intact) && !slices.ContainsFunc(p.ISR, staysIntact)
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
	if len(next.ISR)+len(next.ELR) == 0 {
		return true
	}
	if old.Leader == noBroker {
		return false // the partition is offline already
	}
	return !slices.ContainsFunc(next.Replicas, func(id int32) bool { return e.mayLead(next, id) })
}

// elect chooses the partition's leader and stores it in next.
func (e *elections) elect(old, next *PartitionInfo, kind electionKind) {
	chosen := (&election{elections: e, old: old, next: next, kind: kind}).decide()
	next.Leader = chosen.leader
	e.uncompared = chosen.uncompared
	if chosen.leader == old.Leader {
		return
	}
	next.LeaderEpoch = old.LeaderEpoch + 1

	// The new leader may be missing records; the followers truncate to match it.
	if chosen.unclean {
		next.ISR = []int32{chosen.leader}
		next.ELR, next.LastKnownELR = nil, nil
		next.Recovering = len(next.Replicas) > 1
		return
	}
	if chosen.leader == noBroker || slices.Contains(next.ISR, chosen.leader) {
		return
	}

	// The leader comes from the ELR or has won a comparison of logs, so it starts a new ISR.
	next.ISR = []int32{chosen.leader}
	// The leader's next ISR change ends a recovery or completes a reassignment, so leave it one to make.
	if !next.Recovering && !next.Reassigning() {
		next.ISR = append(next.ISR, chosen.inSync...)
		slices.Sort(next.ISR)
	}
	next.ELR = keepIDs(next.ELR, func(id int32) bool { return !slices.Contains(next.ISR, id) })
	if e.hasMinISR(next) {
		next.ELR = nil
	}
}

// updateLastKnownELR adds two kinds of replica to LastKnownELR: a member of the ISR or the ELR that has restarted, and,
// in the first place, the one that led when the ISR became empty.
func (e *elections) updateLastKnownELR(old, next *PartitionInfo, restarts restartedBrokers) {
	known := old.LastKnownELR
	if e.elrEnabled && len(next.ISR) == 0 {
		switch {
		case old.Leader != noBroker:
			known = unionIDs([]int32{old.Leader}, known)
		case len(old.ISR) == 1:
			known = unionIDs(old.ISR, known)
		}
	}

	if slices.Contains(old.ISR, restarts.restarted) || slices.Contains(old.ELR, restarts.restarted) {
		known = unionIDs(known, []int32{restarts.restarted})
	}

	next.LastKnownELR = keepIDs(withinIDs(known, next.Replicas), func(id int32) bool {
		return id != restarts.wiped && !slices.Contains(next.ISR, id)
	})
}

// trimLastKnownELR keeps in LastKnownELR, once there is a leader, only the restarted replicas that can't have missed a
// committed record.
func (e *elections) trimLastKnownELR(p *PartitionInfo) {
	if p.Leader == noBroker {
		return
	}
	if !e.elrEnabled || e.hasMinISR(p) {
		p.LastKnownELR = nil
		return
	}
	p.LastKnownELR = keepIDs(p.LastKnownELR, func(id int32) bool {
		return !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id) && !e.env.Observed.older(id)
	})
}

// change calls the edit function on a partition, resolves the resulting state, and appends a record if anything
// changed.
func (e *elections) change(records []Record, t *TopicInfo, partition int32, kind electionKind,
	restarts restartedBrokers, edit func(next *PartitionInfo)) []Record {
	next := *t.Partitions[partition]
	edit(&next)
	if settled, changed := e.resolve(t, partition, next, kind, restarts); changed {
		return e.appendResolved(records, settled)
	}
	return records
}

// reconsider resolves a partition that the operation doesn't edit, because something else that its election depends on
// has changed. It appends a record if that changes the partition.
func (e *elections) reconsider(records []Record, t *TopicInfo, partition int32) []Record {
	return e.change(records, t, partition, electAny, noRestarts(), func(*PartitionInfo) {})
}

// appendResolved appends the records for the state that resolve has just returned.
func (e *elections) appendResolved(records []Record, settled PartitionInfo) []Record {
	if e.uncompared != (UncomparedEpochs{}) {
		records = append(records, e.img.uncomparedRecord(e.partition, e.uncompared))
	}
	return append(records, PartitionRecord{TopicID: e.partition.id, Partition: e.partition.partition,
		PartitionInfo: settled})
}

// leave returns the records that remove a broker from all ISRs and end its leadership of all partitions.
func (e *elections) leave(broker int32) (records []Record) {
	e.leaves = broker
	affected := func(p *PartitionInfo) bool { return p.Leader == broker || slices.Contains(p.ISR, broker) }
	for t, n := range e.img.partitionsWhere(affected) {
		records = e.change(records, t, n, electAny, noRestarts(), func(next *PartitionInfo) { e.removeFromISR(next, broker) })
	}
	return records
}

// removeFromISR removes a broker from the ISR. If all other members are absent, they leave with it, so that all of them
// stay eligible. If they left one by one, only the last ones would, and the partition would have to wait for those.
func (e *elections) removeFromISR(p *PartitionInfo, broker int32) {
	if !slices.Contains(p.ISR, broker) {
		return
	}
	p.ISR = withoutID(p.ISR, broker)

	running := func(id int32) bool { return !e.env.Observed.absent(id) }
	if e.elrEnabled && !slices.ContainsFunc(p.ISR, running) {
		p.ISR = nil
	}
}

// electMissingLeaders returns the records that elect leaders for partitions without one, where possible. It is called
// when a broker has returned, so it also deposes the damaged leaders that this broker may replace.
func (e *elections) electMissingLeaders() []Record {
	records := e.deposeDamagedLeaders()
	for t, n := range e.img.partitionsWhere(leaderless) {
		records = e.reconsider(records, t, n)
	}
	return records
}

func leaderless(p *PartitionInfo) bool { return p.Leader == noBroker }

// electionsAfter returns the partition records that must accompany a change to a config or feature that affects
// elections. For example, an unclean election may now be allowed for a leaderless partition, or former ISR members may
// stop being eligible leaders.
func electionsAfter(img *Image, env Env, records []Record) []Record {
	topics, allTopics := topicsWithNewElectionRules(records)
	if len(topics) == 0 && !allTopics {
		return nil
	}
	after, _, err := img.Apply(img.Index+1, records)
	if err != nil {
		return nil // these records won't be applied anyway
	}

	var changed []Record
	e := newElections(after, env)
	mayChange := func(p *PartitionInfo) bool { return leaderless(p) || len(p.ELR)+len(p.LastKnownELR) > 0 }
	for t, n := range after.partitionsWhere(mayChange) {
		if allTopics || topics[t.Name] {
			changed = e.reconsider(changed, t, n)
		}
	}
	return changed
}

// topicsWithNewElectionRules returns the topics for which the records change a config or feature that elections use.
func topicsWithNewElectionRules(records []Record) (topics map[string]bool, allTopics bool) {
	topics = map[string]bool{}
	for _, r := range records {
		switch r := r.(type) {
		case ConfigRecord:
			if r.Key != uncleanElection && r.Key != MinInsyncReplicas && r.Key != config.StopOnDataLoss {
				continue
			}
			if r.Resource.Type == ResourceBroker {
				return nil, true
			}
			topics[r.Resource.Name] = true
		case FeatureRecord:
			if r.Name == FeatureEligibleLeaderReplicas {
				return nil, true
			}
		}
	}
	return topics, false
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
