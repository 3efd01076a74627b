package disks

import (
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/sim/seeds"
)

func TestDisks_with_the_file_system_of_macOS(t *testing.T) {
	for seed := range uint64(seeds.Count(100) / 5) {
		synctest.Test(t, func(t *testing.T) {
			if r := Run(Config{Seed: seed, MacOS: true}); r.Violations != nil {
				t.Errorf("seed %d: %v", seed, r.Violations)
			}
		})
	}
}
