package brokers

import (
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func (c Config) simulation() seeds.Simulation[Stats] {
	return seeds.Simulation[Stats]{Serial: true, Run: func(seed uint64, trace io.Writer) Result {
		if c.Faulty.ForgetVotes {
			defer func() { _ = recover() }() // Raft gives up where two controllers share a term
		}
		c.Seed, c.Trace = seed, trace
		return Run(c)
	}}
}

func TestBrokers(t *testing.T) {
	n := seeds.Count(200)
	if testing.Short() { // TestSwarm has the same faults
		n = seeds.Count(40)
	}
	total := Config{}.simulation().Check(t, n)
	total.MemberChanges *= 5 // few runs are long enough for a broker to leave in good order

	// Other tests have these.
	total.Damages, total.DeferredRepairs, total.Cleanings, total.CleanUps, total.LostMarkers = n, n, n, n, n
	total.Expirations, total.Deletions, total.Redirects, total.UncleanElections, total.KeptReplicas = n, n, n, n, n
	total.MetadataDelays, total.DroppedRecords, total.Forfeits, total.RecordDeletions = n, n, n, n
	total.ExpiredProducers, total.CleanerPauses, total.AbortedCleanings, total.BrokenMinorities = n, n, n, n
	total.StaleTransactions, total.Blackouts, total.Resignations, total.Conflicts = n, n, n, n
	total.MirrorChecks, total.MirrorCopies, total.InterruptedCopies, total.SourceRollbacks = n, n, n, n
	total.Promotions, total.EarlyRolls, total.FullFollowerCleanings = n, n, n
	seeds.Often(t, total, n, 10)
}

// One broker at a time comes back with other storage than it had.
func TestBrokers_damage(t *testing.T) {
	n := seeds.Count(24)
	if total := (Config{Damage: AllDamage()}).simulation().Check(t, n); n >= 10 && total.Damages < n {
		t.Errorf("storage was damaged only %d times in %d seeds", total.Damages, n)
	}
}

// Crashes, restarts, reassignments and replaced brokers raise no alarm.
func TestBrokers_sound_disks(t *testing.T) {
	Config{SoundDisks: true}.simulation().Check(t, seeds.Count(25))
}

func TestBrokers_compaction(t *testing.T) {
	for name, c := range map[string]Config{"sound disks": {SoundDisks: true}, "damage": {Damage: AllDamage()}} {
		t.Run(name, func(t *testing.T) {
			c.Compaction = true
			const enough = 6 // some seeds never compact
			n := seeds.Count(25)
			if total := c.simulation().Check(t, n); n >= enough && total.Cleanings < n {
				t.Errorf("only %d compactions in %d seeds", total.Cleanings, n)
			}
		})
	}
}

func TestBrokers_read_errors(t *testing.T) {
	Config{Damage: []DamageKind{UnreadableSectors, CorruptSegments}}.simulation().Check(t, seeds.Count(25))
}

// A script removes segments on all brokers.
func TestBrokers_clean_up(t *testing.T) {
	n := seeds.Count(25)
	total := Config{CleanUp: true}.simulation().Check(t, n)
	wantOften(t, "scripts", total.CleanUps, n, 4)
	wantOften(t, "lost transaction markers", total.LostMarkers, n, 4)
}

// wantOften checks that something happened at least once in every so many seeds. A few seeds prove nothing.
func wantOften(t *testing.T, what string, got, seeds, every int) {
	t.Helper()
	if seeds >= 20 && got < seeds/every {
		t.Errorf("%s in %d seeds: got %d, want at least %d", what, seeds, got, seeds/every)
	}
}

// Records expire and a topic is deleted, while transactions write to both and consumers read from their own racks.
func TestBrokers_retention_and_deletions(t *testing.T) {
	for name, c := range map[string]Config{
		"sound disks": {SoundDisks: true},
		"racks":       {Topology: Topology{Brokers: 3}},
		"damage":      {Damage: AllDamage()},
	} {
		t.Run(name, func(t *testing.T) {
			c.Retention, c.Deletions = true, true
			n := seeds.Count(20)
			total := c.simulation().Check(t, n)
			wantOften(t, "expirations", total.Expirations, n, 1)
			wantOften(t, "deleted topics", total.Deletions, n, 2)
		})
	}
}

// A script removes files on one broker, which may have no space to repair them. Consumers in its rack must go on.
func TestBrokers_follower_reads(t *testing.T) {
	n := seeds.Count(20)
	total := Config{Topology: Topology{Brokers: 3}, Damage: []DamageKind{RemovedLogs}}.simulation().Check(t, n)
	wantOften(t, "redirects", total.Redirects, n, 1)
	wantOften(t, "deferred repairs", total.DeferredRepairs, n, 1)
}

// A partition moves away from the broker that has the last copy of some of its records.
func TestBrokers_unclean_elections(t *testing.T) {
	n := seeds.Count(40)
	total := Config{UncleanElections: true}.simulation().Check(t, n)
	wantOften(t, "moved replicas that were kept", total.KeptReplicas, n, 10)
}

func TestBrokers_damage_with_canceled_reassignments(t *testing.T) {
	Config{Damage: AllDamage(), Cancellations: true}.simulation().Check(t, seeds.Count(8))
}

func TestBrokers_damage_in_larger_clusters(t *testing.T) {
	larger := map[string]Topology{"7 brokers": {Brokers: 7}, "controllers": {Controllers: 3, Brokers: 3}}
	for name, topology := range larger {
		t.Run(name, func(t *testing.T) {
			Config{Topology: topology, Damage: AllDamage()}.simulation().Check(t, seeds.Count(8))
		})
	}
}

// Groups' coordinators are cut off while others take their place.
func TestBrokers_handovers(t *testing.T) {
	Config{Handovers: true}.simulation().Check(t, seeds.Count(24))
}

// A broker is the last to learn that it no longer coordinates, and clients still reach it.
func TestBrokers_late_metadata(t *testing.T) {
	n := seeds.Count(25)
	total := Config{LateMetadata: true}.simulation().Check(t, n)
	wantOften(t, "delays of the metadata", total.MetadataDelays, n, 1)
	wantOften(t, "commits", total.Commits, n, 1)
}

// Members of a group use the classic protocol, the consumer protocol, or both.
func TestBrokers_groups(t *testing.T) { Config{Groups: true}.simulation().Check(t, seeds.Count(40)) }

// The group is a Kafka Streams application.
func TestBrokers_streams(t *testing.T) {
	Config{Streams: true}.simulation().Check(t, seeds.Count(25))
}

var topologies = []struct {
	name string
	Topology
}{
	{"3 brokers", Topology{Brokers: 3}},
	{"7 brokers", Topology{Brokers: 7}},
	{"3 controllers and 3 brokers", Topology{Controllers: 3, Brokers: 3}},
}

// Random faults, including the loss of racks, on clusters with fixed members.
func TestBrokers_topologies(t *testing.T) {
	for _, c := range topologies {
		t.Run(c.name, func(t *testing.T) { Config{Topology: c.Topology}.simulation().Check(t, seeds.Count(8)) })
	}
}

// Any 30 consecutive seeds have each incident in each topology.
func TestBrokers_incidents(t *testing.T) {
	incidents := []Incident{RackLoss, RollingRestart, SlowElection, HangingDisk, BriefStall, NarrowLinks, Starvation,
		SlowTruncation, QuorumOutage, ClockJump}
	seeds.Simulation[Stats]{Serial: true, Run: func(seed uint64, trace io.Writer) Result {
		incident, topology := incidents[seed%uint64(len(incidents))], topologies[seed%uint64(len(topologies))]
		return Run(Config{Seed: seed, Trace: trace, Incident: incident, Topology: topology.Topology})
	}}.Check(t, seeds.Count(120))
}

// Nothing depends on the order of a map, a goroutine or the time of day.
func TestBrokers_a_seed_gives_the_same_run_always(t *testing.T) {
	Config{}.simulation().Replays(t, 3)
	withRacks := Config{Topology: Topology{Brokers: 3}, Damage: AllDamage(), Retention: true, Deletions: true}
	withRacks.simulation().Replays(t, testkit.Sample(4))
}
