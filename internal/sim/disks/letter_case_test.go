package disks

import (
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/sim/seeds"
)

func TestDisks_with_the_file_system_of_macOS(t *testing.T) {
	seeds.Each(t, seeds.Count(20), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			if r := Run(Config{Seed: seed, MacOS: true}); r.Violations != nil {
				t.Error(r.Violations)
			}
		})
	})
}
