package sim

import (
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
)

func TestSim_another_program_holds_files(t *testing.T) {
	n := seeds.CountOr(max(seeds.Count(20), 5)) // a single seed may compact nothing
	if total := (Config{HeldFiles: true}).simulation().Check(t, n); total.Cleanings < n {
		t.Errorf("only %d compactions in %d seeds", total.Cleanings, n)
	}
}
