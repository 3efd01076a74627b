package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
)

// A script removes the active segment on all brokers. No offset may be given out again.
func TestBrokers_clean_up_of_active_segments(t *testing.T) {
	n := seeds.Count(25)
	total := Config{CleanUp: true, CleanUpActive: true}.simulation().Check(t, n)
	wantOften(t, "scripts", total.CleanUps, n, 4)
}
