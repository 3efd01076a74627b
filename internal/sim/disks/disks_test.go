package disks

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/seeds"
)

// simulation runs each seed in virtual time, and adds what has happened in it to happened.
func simulation(t *testing.T, faulty Faulty, happened map[string]int) seeds.Simulation[struct{}] {
	return seeds.Simulation[struct{}]{Serial: true, Run: func(seed uint64, trace io.Writer) history.Result[struct{}] {
		var r Result
		synctest.Test(t, func(*testing.T) { r = Run(Config{Seed: seed, Faulty: faulty, Trace: trace}) })
		for what, times := range r.Happened {
			happened[what] += times
		}
		return history.Result[struct{}]{Violations: r.Violations}
	}}
}

func TestDisks(t *testing.T) {
	n, happened := seeds.Count(100), map[string]int{}
	simulation(t, Faulty{}, happened).Check(t, n)
	t.Log(happened)
	const kinds = 18 // the operator's 13 changes, 2 crashes and 3 outcomes
	if n >= 100 && len(happened) != kinds {
		t.Errorf("%d kinds of things happened, not %d", len(happened), kinds)
	}
}

func TestDisks_finds_what_is_broken_on_purpose(t *testing.T) {
	for _, c := range []struct {
		name   string
		faulty Faulty
		seed   uint64
		shows  string
	}{
		{"a broker begins a new cluster on used directories", Faulty{SkipCheck: true}, 1, "Topics"},
		{"the partitions of a missing directory are made anew", Faulty{ForgetDirs: true}, 1, "Records"},
		{"producer ids are given out again", Faulty{CountIDs: true}, 1, "Duplicate"},
	} {
		t.Run(c.name, func(t *testing.T) {
			happened := map[string]int{}
			simulation(t, c.faulty, happened).Finds(t, simulation(t, Faulty{}, happened), c.seed, c.shows)
		})
	}
}
