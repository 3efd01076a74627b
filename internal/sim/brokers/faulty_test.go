package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/sim/server"
)

func TestBrokers_finds_what_is_broken_on_purpose(t *testing.T) {
	for _, c := range []struct {
		name   string
		faulty Faulty
		// seed finds it; the invariants are those of which it breaks at least one.
		seed  uint64
		shows []string
	}{
		{"REPL-03 followers cut their logs to their high watermark and believe the rest",
			Faulty{TruncateToHighWatermark: true}, 7, []string{"One value", "In sync", "Lost write", "Durable"}},
		{"PROD-22 an acknowledgement comes before those in sync have the record",
			Faulty{Mistakes: server.Mistakes{AckBeforeCommit: true}}, 3,
			[]string{"Lost write", "One value", "Dedup survives", "End offset"}},
		{"a handler's wake-up is lost", Faulty{Mistakes: server.Mistakes{LostWakeUps: true}}, 2, []string{"Woken"}},
		{"SESS-04 a session forgets a partition", Faulty{Mistakes: server.Mistakes{ForgetfulSessions: true}}, 1,
			[]string{"Progress"}},
		{"a leader is elected that isn't in sync", Faulty{ElectOutsideISR: true}, 7,
			[]string{"Lost write", "One value", "In sync"}},
		{"the quorum forgets its votes", Faulty{ForgetVotes: true}, 125, []string{"One leader"}},
		{"TXN-16 a new leader lets records in whose transaction's coordinator doesn't know the partition",
			Faulty{NewLeadersSkipVerification: true}, 10, []string{"Aborted unseen", "Atomic"}},
		{"TXN-23 a marker that comes late, when it was sent again, is written", Faulty{LateMarkers: true}, 288,
			[]string{"Aborted unseen", "Atomic"}},
		{"brokers that are let in ignore snapshots of the metadata that are older than they are",
			Faulty{IgnoreOlderSnapshots: true}, 11, []string{"Progress"}},
		{"a group's last coordinator doesn't ask whether there is another one", Faulty{OldOffsets: true}, 6,
			[]string{"Commit register", "EOS copy"}},
		{"followers tell of what they haven't synced", Faulty{AckBeforeFollowerSync: true}, 277,
			[]string{"Lost write", "One value", "In sync", "Durable"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			sound := Config{Replication: usualReplication(), Handovers: c.faulty.OldOffsets}
			broken := sound
			broken.Faulty = c.faulty
			broken.simulation().Finds(t, sound.simulation(), c.seed, c.shows...)
		})
	}
}

func TestBrokers_finds_the_losses_that_damaged_storage_causes(t *testing.T) {
	lost := []string{"Lost write", "One value", "High watermark", "Durable"}
	believed := Faulty{TrustRestarted: true, TruncateCommitted: true}
	for _, c := range []struct {
		name   string
		damage DamageKind
		faulty Faulty
		seed   uint64
		shows  []string
	}{
		{"a leader that has lost its tail serves followers before it registers", LostTails,
			Faulty{ServeUnregistered: true, TruncateCommitted: true}, 30, lost},
		{"a replica whose directory is missing is believed", MissingPartitions, believed, 1, lost},
		{"an older copy is believed", OlderDisk, believed, 6, lost},
		{"a missing segment isn't noticed", MissingSegments, Faulty{NoManifests: true}, 27, append(lost, "In sync")},
		{"a replica with a hole stays the leader", MissingSegments, Faulty{HideHoles: true}, 9, []string{"Progress"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			sound := Config{Replication: usualReplication(), Damage: []DamageKind{c.damage}}
			broken := sound
			broken.Faulty = c.faulty
			broken.simulation().Finds(t, sound.simulation(), c.seed, c.shows...)
		})
	}
}

func TestBrokers_finds_the_cause_of_each_incident(t *testing.T) {
	three, seven, dedicated := Topology{Brokers: 3}, Topology{Brokers: 7}, Topology{Controllers: 3, Brokers: 3}
	for _, c := range []struct {
		name   string
		sound  Config
		faulty Faulty
		seed   uint64
		shows  string
	}{
		{"voters are chosen without regard to racks", Config{Topology: seven, Incident: RackLoss},
			Faulty{IgnoreRacks: true}, 1, "Available"},
		{"the exit of a former process fences the current one", Config{Topology: dedicated, Incident: RollingRestart},
			Faulty{AnonymousExits: true}, 1, "Stable"},
		{"a stalled disk is not reported", Config{Topology: three, Incident: HangingDisk},
			Faulty{IgnoreStalls: true}, 1, "Available"},
		{"heartbeats wait for the metadata log", Config{Topology: three, Incident: BriefStall},
			Faulty{BlockingMetadataIO: true}, 1, "Stable"},
		{"elections wait for a slow metadata log", Config{Topology: three, Incident: SlowElection},
			Faulty{BlockingMetadataIO: true}, 11, "Available"},
		{"a follower that is busy receiving counts as unreachable", Config{Topology: three, Incident: NarrowLinks},
			Faulty{NoProbes: true}, 1, "Stable"},
		{"the session does not back off", Config{Topology: seven, Incident: Starvation},
			Faulty{FixedSession: true}, 1, "Stable"},
		{"a truncation stops all fetches from a leader", Config{Topology: three, Incident: SlowTruncation},
			Faulty{BlockingTruncation: true}, 1, "Available"},
		{"a leader without a lease rejects its followers", Config{Topology: dedicated, Incident: QuorumOutage},
			Faulty{FetchesNeedLease: true}, 1, "Stable"},
		{"lag is measured on the wall clock", Config{Topology: three, Incident: ClockJump},
			Faulty{WallClockLag: true}, 1, "Stable"},
		{"an interrupted copy of a compacted log starts again", Config{Compaction: true, SoundDisks: true},
			Faulty{HideCompaction: true}, 1, "Progress"},
		{"consumers wait for segments that no broker has", Config{CleanUp: true}, Faulty{StopOnLoss: true}, 1, "Progress"},
		{"a follower applies retention by its own clock", Config{Retention: true}, Faulty{FollowersExpire: true}, 1,
			"Evidence"},
		{"a deleted topic's logs stay", Config{Deletions: true}, Faulty{IgnoreDeletions: true}, 1, "Removed"},
		{"a moved replica is always deleted", Config{UncleanElections: true}, Faulty{DeleteMovedReplicas: true}, 1,
			"Evidence"},
		{"consumers are sent to a follower's gap", Config{Topology: three, Damage: []DamageKind{RemovedLogs}},
			Faulty{IgnoreFollowerGaps: true}, 1, "Progress"},
		{"a replaced coordinator rejects clients", Config{LateMetadata: true}, Faulty{UnconfirmedErrors: true}, 1,
			"No fatal error"},
		{"a new topic gets no replica in a rack that is down", Config{Topology: seven, Incident: RackLoss},
			Faulty{PlaceOnActiveBrokers: true}, 1, "Placement"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.sound.Replication = usualReplication()
			broken := c.sound
			broken.Faulty = c.faulty
			broken.simulation().Finds(t, c.sound.simulation(), c.seed, c.shows)
		})
	}
}
