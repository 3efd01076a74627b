package tiering

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// inVirtualTime runs each seed in a bubble of its own.
func inVirtualTime(t *testing.T, cfg Config) seeds.Simulation[Stats] {
	return seeds.Simulation[Stats]{Serial: true, Run: func(seed uint64, trace io.Writer) (r history.Result[Stats]) {
		cfg.Seed, cfg.Trace = seed, trace
		synctest.Test(t, func(*testing.T) { r = Run(cfg) })
		return r
	}}
}

func TestTiering(t *testing.T) {
	n := seeds.Count(testkit.Sample(200))
	seeds.Often(t, inVirtualTime(t, Config{Incidents: AllIncidents}).Check(t, n), n, 20)
}

func TestTiering_replays(t *testing.T) {
	inVirtualTime(t, Config{Incidents: AllIncidents}).Replays(t, testkit.Sample(28))
}

func TestTiering_finds_what_is_broken_on_purpose(t *testing.T) {
	for _, c := range []struct {
		name  string
		cfg   Config
		seed  uint64
		shows string
	}{
		{"a copy deletes later objects", Config{Incidents: Copies, Sabotage: HideRollbacks}, 1, "Evidence"},
		{"truncated metadata deletes later objects", Config{Incidents: TruncatedMetadata, Sabotage: HideRollbacks}, 2,
			"Evidence"},
		{"a leader uploads around a lost segment", Config{Incidents: LostSegments, HideDamage: true}, 1, "LocalCopy"},
		{"a short leader uploads past a gap", Config{Incidents: ShortReplicas, Sabotage: HideLongerReplicas}, 2, "LocalCopy"},
		{"a maintenance page counts as an upload", Config{Sabotage: EchoWrites}, 2, "Confirmed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, c.cfg).Finds(t, inVirtualTime(t, Config{Incidents: c.cfg.Incidents}), c.seed, c.shows)
		})
	}
}
