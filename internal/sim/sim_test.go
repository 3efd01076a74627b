package sim

import (
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
)

func (c Config) simulation() seeds.Simulation[Stats] {
	return seeds.Simulation[Stats]{Run: func(seed uint64, trace io.Writer) Result {
		cfg := c
		cfg.Seed, cfg.Trace = seed, trace
		return Run(cfg)
	}}
}

func TestSim(t *testing.T) {
	n := seeds.Count(200)
	seeds.Often(t, Config{}.simulation().Check(t, n), n, 10)
}

// These brokers lose acknowledged records.
func TestSim_power_loss_with_durability_os(t *testing.T) {
	n := seeds.Count(200)
	total := Config{Lossy: true}.simulation().Check(t, n)
	seeds.Often(t, struct{ PowerCuts, Commits int }{total.PowerCuts, total.Commits}, n, 1)
}

// Members of a group use the classic protocol, the consumer protocol, or both.
func TestSim_groups(t *testing.T) { testGroups(t, Config{Groups: true}) }

// The group is a Kafka Streams application.
func TestSim_streams(t *testing.T) { testGroups(t, Config{Streams: true}) }

func testGroups(t *testing.T, cfg Config) {
	n := seeds.Count(50)
	if total := cfg.simulation().Check(t, n); total.Rebalances < n {
		t.Errorf("only %d rebalances in %d seeds", total.Rebalances, n)
	}
}

func TestSim_replays_exactly(t *testing.T) {
	for _, cfg := range []Config{{}, {Groups: true}, {Streams: true}} {
		cfg.simulation().Replays(t, 6)
	}
}
