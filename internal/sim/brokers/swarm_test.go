package brokers

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestSwarm(t *testing.T) {
	n := seeds.Count(120)
	total := Config{Swarm: true}.simulation().Check(t, n)
	seeds.Often(t, struct {
		Cleanings, CleanerPauses, Expirations, RecordDeletions, ExpiredProducers, Commits, Aborts, Copied int
		UncleanElections, DroppedRecords, Damages, PowerCuts, BrokenMinorities, StaleTransactions         int
		PaddedPowerCuts, Blackouts                                                                        int
	}{
		total.Cleanings, total.CleanerPauses, total.Expirations, total.RecordDeletions, total.ExpiredProducers,
		total.Commits, total.Aborts, total.Copied,
		total.UncleanElections, total.DroppedRecords, total.Damages, total.PowerCuts, total.BrokenMinorities,
		2 * total.StaleTransactions, // few runs aim at it
		4 * total.PaddedPowerCuts,   // only half of the runs pad, and each counts once
		8 * total.Blackouts,         // only runs without other losses have one
	}, n, 10)
	seeds.Often(t, struct{ MirrorChecks, MirrorCopies, InterruptedCopies, SourceRollbacks, Promotions int }{
		total.MirrorChecks, total.MirrorCopies, total.InterruptedCopies, total.SourceRollbacks, total.Promotions,
	}, n, 30)
	wantOften(t, "early rolls", total.EarlyRolls, n, 10)
	wantOften(t, "compactions of full followers", total.FullFollowerCleanings, n, 30)
	wantOften(t, "resignations", total.Resignations, n, 30)
	wantOften(t, "conflicts", total.Conflicts, n, 30)
}

func TestSwarm_a_seed_gives_the_same_run_always(t *testing.T) {
	Config{Swarm: true}.simulation().Replays(t, min(seeds.Count(16), 100))
}

func TestSwarm_any_two_features_meet(t *testing.T) {
	features := func(c Config) map[string]bool {
		s := c.swarm
		return map[string]bool{
			"compaction": c.Compaction, "retention": c.Retention, "DeleteRecords": s.deleteRecords,
			"recreated topics": c.Deletions, "moves": s.moves, "transactions": s.transactions, "copiers": s.copiers,
			"expiry": s.expiryMillis > 0, "acks=1": s.acksOne, "unclean elections": s.uncleanElections,
			"damage": len(c.Damage) > 0, "power loss": s.unsyncedPowerLoss, "a broken minority": s.brokenMinority,
			"tight space": s.tightSpace,
		}
	}
	var runs []map[string]bool
	for seed := range uint64(500) {
		runs = append(runs, features(Config{Seed: seed}.drawFeatures()))
	}
	for a := range runs[0] {
		for b := range runs[0] {
			met := slices.ContainsFunc(runs, func(on map[string]bool) bool { return on[a] && on[b] })
			expect.Equal(t, "whether a seed has "+a+" and "+b, met, true)
		}
	}
}

func TestSwarm_finds_an_unsynced_commit_without_a_power_failure(t *testing.T) {
	broken := Config{Swarm: true, Faulty: Faulty{AckBeforeFollowerSync: true}}
	broken.simulation().Finds(t, Config{Swarm: true}.simulation(), 3, "Synced")
}

func TestSwarm_finds_an_unclean_winner_that_erases_its_log(t *testing.T) {
	broken := Config{Swarm: true, Faulty: Faulty{WinnerErasesLog: true}}
	broken.simulation().Finds(t, Config{Swarm: true}.simulation(), 5, "Kept")
}

// A follower returns with an uncommitted tail, and its leader has copied those offsets after they were compacted.
func TestSwarm_finds_a_divergence_that_compaction_has_hidden(t *testing.T) {
	broken := Config{Swarm: true, Faulty: Faulty{IgnoreUnconfirmed: true}}
	broken.simulation().Finds(t, Config{Swarm: true}.simulation(), 79, "One value")
}

// All nodes lose power, and a preferred election comes before the first leader has asked about a lost marker.
func TestSwarm_finds_a_lost_marker_that_only_the_first_leader_would_replace(t *testing.T) {
	broken := Config{Swarm: true, Faulty: Faulty{TrustInherited: true}}
	broken.simulation().Finds(t, Config{Swarm: true}.simulation(), 187, "Progress")
}
