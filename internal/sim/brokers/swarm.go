package brokers

import (
	"cmp"
	"math/rand/v2"
	"reflect"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// This file has Config.Swarm: the seed switches each feature and fault on or off, and draws the weights and sizes. A
// run with few of them repeats those often enough to reach states that a run with all of them would interrupt.

// swarmStream is the generator's stream for the choice of features. A mirror and tight space have streams of their own.
const swarmStream, mirrorStream, spaceStream = 0x5a4, 0x313, 0x59ace

// oneSegmentBytes is more than a run writes to a partition.
const oneSegmentBytes = 1 << 20

// swarm has the features that only Config.Swarm can switch on. In other runs, it is the zero value.
type swarm struct {
	// These add clients.
	transactions, jobs, copiers, healthyClients, acksOne, deleteRecords bool
	// expiryMillis is producer.id.expiration.ms, or 0 if no producer expires.
	expiryMillis int64

	// uncleanElections lets an operator elect any replica of the log and the table. With automaticElections, their
	// configs do.
	uncleanElections, automaticElections bool
	// unsyncedPowerLoss takes the power from one broker at a time, even without fsync durability.
	unsyncedPowerLoss bool
	// blackout takes the power from all nodes, and with it a transaction's marker from all replicas.
	blackout       bool
	brokenMinority bool
	// longAbsence keeps a broker away until compaction no longer keeps tombstones and markers for it.
	longAbsence bool
	// outdatedCopies does the same to a broker that is partway through copying the table.
	outdatedCopies bool
	// hiddenDivergence keeps a former leader of the table away until compaction hides where its log has diverged.
	hiddenDivergence bool
	// staleCheckpoints kills all brokers while the table's checkpointed high watermarks lie within a compacted
	// transaction.
	staleCheckpoints bool
	// mirror adds a compacted topic that a cluster link mirrors.
	mirror bool
	// tightSpace rolls segments early, and lets restarted followers wait for space.
	tightSpace bool
	// moves hands partitions to new replicas.
	moves bool
	// aimedKills kills brokers right after a deletion of records, a truncation or a request to change an ISR.
	aimedKills     bool
	lateISRChanges bool

	// slowCleaner lets other events run within a compaction. lateFetchers delays the fetchers' reaction to new metadata.
	slowCleaner, lateFetchers bool

	// smallOffsetMap makes a compaction of the table end before the last dirty key. It then runs rarely.
	smallOffsetMap bool
	// coldKeys stops writing each key of the table after a while, so that no later value hides a wrong one.
	coldKeys bool
	// tableTransaction gives the table one early transaction instead of tombstones. The removal of a later tombstone or
	// marker would restart a copy before it can miss that transaction's marker.
	tableTransaction bool

	brokers, segmentBytes, fetchBytes int
}

// oneOf draws one of the values.
func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// drawFeatures returns the configuration that the seed chooses.
func (c Config) drawFeatures() Config {
	random := rand.New(rand.NewPCG(c.Seed, swarmStream))
	on := func(probability float64) bool { return random.Float64() < probability }
	destroys := func(probability float64) bool { return on(probability) && c.allowsLosses() }

	c.Compaction = on(0.5)
	c.Retention = on(0.2)
	c.Deletions = on(0.15)
	c.Cancellations = on(0.15)
	c.Handovers = on(0.1)
	c.LateMetadata = on(0.15)
	c.swarm = swarm{
		transactions: on(0.55), jobs: on(0.2), copiers: on(0.25), acksOne: on(0.3), deleteRecords: on(0.35),
		uncleanElections: destroys(0.35), unsyncedPowerLoss: destroys(0.15), brokenMinority: on(0.25), moves: on(0.5),
		slowCleaner: on(0.6), lateFetchers: on(0.5), aimedKills: on(0.35), lateISRChanges: on(0.3),
		brokers:      oneOf(random, 3, 3, 3, 4, 5),
		segmentBytes: oneOf(random, 1024, 1024, 2000, 6000),
		fetchBytes:   oneOf(random, 300, 1000, 4096),
	}
	s := &c.swarm
	s.jobs = s.jobs || (s.uncleanElections && on(0.6))
	s.automaticElections = s.uncleanElections && on(0.5)
	// After an unclean election, a leader may wait for a transaction's timeout, and theirs is longer than a run.
	s.healthyClients = !s.uncleanElections && (c.LateMetadata || on(0.15))
	if !c.Compaction && on(0.3) {
		s.segmentBytes = oneSegmentBytes
	}
	if on(0.25) {
		s.expiryMillis = 3000 + random.Int64N(9000)
	}
	if destroys(0.3) || (s.deleteRecords && destroys(0.3)) {
		c.Damage = AllDamage()
		random.Shuffle(len(c.Damage), reflect.Swapper(c.Damage))
		c.Damage = c.Damage[:oneOf(random, 1, 2, 4, len(c.Damage))]
	}
	c.SoundDisks = !c.damagesStorage() && on(0.5)
	if on(0.15) {
		c.Topology = Topology{Controllers: oneOf(random, 0, 3), Brokers: 3}
	}

	// Few replicas are cheaper, and more often leave a partition without a good one.
	few := oneOf(random, Replication{Replicas: 2, MinISR: 1}, Replication{Replicas: 3, MinISR: 1}, usualReplication())
	if s.uncleanElections && on(0.7) {
		few.MinISR = 1
	}
	if !c.allows(few) {
		few = usualReplication()
	}
	if on(0.7) {
		c.Replication = cmp.Or(c.Replication, few)
	}
	if s.uncleanElections && c.Replication.MinISR > 1 {
		s.brokers = maxVoters // the quorum outlasts two in-sync replicas
	}
	if s.deleteRecords && c.damagesStorage() && !c.Compaction && on(0.8) {
		s.segmentBytes = oneSegmentBytes // see damageSoon
	}
	s.smallOffsetMap = on(0.25)
	s.coldKeys = s.smallOffsetMap || on(0.7)
	s.longAbsence = c.Compaction && on(0.15)
	if c.Compaction && on(0.25) {
		s.outdatedCopies = true
		s.tableTransaction = on(0.5)
		s.fetchBytes = 300 // a copy takes many fetches
	}
	if s.tableTransaction {
		s.expiryMillis = cmp.Or(s.expiryMillis, 12_000) // compaction keeps the last marker of a live producer
	}
	if c.Compaction && !s.outdatedCopies && on(0.15) {
		s.hiddenDivergence = true
		s.brokers = max(s.brokers, 4) // one for the new replica
	}
	aimsAtTable := s.outdatedCopies || s.hiddenDivergence
	// With one required replica, a leader's high watermark doesn't stay stale.
	s.staleCheckpoints = c.Compaction && !aimsAtTable && c.replication().MinISR > 1 && on(0.5)
	// If the log is trimmed or compacted, a blackout can also take the producer snapshots that replace removed batches.
	losesOtherwise := c.damagesStorage() || s.uncleanElections || c.trims() || c.Compaction
	mayLoseMarker := !losesOtherwise && !s.healthyClients && c.replication().Replicas > 1
	s.blackout = mayLoseMarker && !s.brokenMinority && destroys(0.7)
	// The other scripts need a cluster that is mostly healthy.
	scripted := aimsAtTable || s.staleCheckpoints || s.blackout
	s.mirror = !scripted && !c.damagesStorage() && rand.New(rand.NewPCG(c.Seed, mirrorStream)).Float64() < 0.4
	s.tightSpace = !scripted && rand.New(rand.NewPCG(c.Seed, spaceStream)).Float64() < 0.4
	return c
}

// damagesStorage reports whether a broker may lose records that it has acknowledged.
func (c Config) damagesStorage() bool { return len(c.Damage) > 0 || c.swarm.unsyncedPowerLoss }

// trims reports whether the log start offset of the log may advance.
func (c Config) trims() bool { return c.Retention || c.swarm.deleteRecords }

// drawTopics chooses the topics that the clients need.
func (w *world) drawTopics() {
	s := w.cfg.swarm
	w.copying = s.copiers
	w.topics = []clients.Topic{{Name: topicName, Partitions: oneOf[int32](w.Rand, 1, 2, 2, 3)},
		{Name: txncoord.StateTopic, Partitions: 1 + w.Rand.Int32N(2)}}
	if s.copiers {
		w.topics = append(w.topics, clients.Topic{Name: copyName, Partitions: 1})
	}
	if s.copiers || s.healthyClients || w.cfg.Handovers {
		w.topics = append(w.topics, clients.Topic{Name: groupcoord.OffsetsTopic, Partitions: 1})
	}
}

// drawWeights switches some of the faults off, and changes the weights of the others. At least one stays on.
func (w *world) drawWeights(faults []fault) {
	share, kept := oneOf(w.Rand, 0.3, 0.6, 1), w.Rand.IntN(len(faults))
	for faults[kept].weight == 0 {
		kept = w.Rand.IntN(len(faults))
	}
	for i := range faults {
		if i == kept || w.Chance(share) {
			faults[i].weight *= oneOf(w.Rand, 1, 1, 2, 5)
		} else {
			faults[i].weight = 0
		}
	}
}

// swarmFaults returns the faults that only Config.Swarm has, and starts those that run on their own.
func (w *world) swarmFaults() []fault {
	s := w.cfg.swarm
	faults := []fault{{oneOf(w.Rand, 0, 5, 20), "stall a follower", w.stallFollower}}
	add := func(on bool, name string, f func(*life)) {
		if on {
			faults = append(faults, fault{oneOf(w.Rand, 15, 40, 120), name, f})
		}
	}
	add(s.moves, "move to a new replica", w.moveToNewReplica)
	add(s.unsyncedPowerLoss, "lose unsynced writes", w.loseUnsynced)

	if s.uncleanElections {
		w.loseInSyncReplicas()
	}
	if s.uncleanElections && !s.automaticElections {
		w.electUncleanly()
	}
	if s.longAbsence {
		w.After(3*events.Second+w.Rand.Int64N(w.length/4), "long absence", w.stayAwayLong)
	}
	if s.outdatedCopies {
		w.copyTable()
	}
	if s.hiddenDivergence {
		w.After(3*events.Second, "diverge", w.divergeTable)
	}
	if s.staleCheckpoints {
		// Once other faults have begun, the table is rarely healthy for long enough.
		delay := oneOf(w.Rand, 0, 0, w.Rand.Int64N(w.length/2))
		w.After(events.Second+delay, "stale checkpoints", (&staleCheckpoints{w: w}).begin)
	}
	if s.blackout {
		w.After(w.length-blackoutTime, "blackout", (&blackout{w: w}).begin)
	}
	if s.brokenMinority {
		w.After(w.length-1-w.Between(0, w.length/2), "break a minority", w.breakMinority)
	}
	return faults
}
