package brokers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestLossless_half_of_the_seeds_draw_no_fault_that_destroys_records(t *testing.T) {
	var compacted, trimmed, withAcksOne int
	for seed := uint64(0); seed < 1000; seed += 2 {
		c := Config{Seed: seed}.drawFeatures()
		destroys := c.damagesStorage() || c.swarm.uncleanElections || c.swarm.blackout
		expect.Equal(t, fmt.Sprint("whether records may be destroyed with the seed ", seed), destroys, false)
		for count, on := range map[*int]bool{&compacted: c.Compaction, &trimmed: c.trims(), &withAcksOne: c.swarm.acksOne} {
			if on {
				*count++
			}
		}
	}
	if least := min(compacted, trimmed, withAcksOne); least < 100 {
		t.Errorf("got %d of 500 seeds with compaction, deletions or acks=1, want at least 100 with each", least)
	}
}

func TestLossless_a_run_fails_once_a_loss_could_be_excused(t *testing.T) {
	s := newScene(t)
	s.cfg.Swarm, s.cfg.Seed = true, 2
	s.expectBroken("a healthy run", "Lossless", false, s.checkLossless)

	s.damaged = s.follows.n
	s.expectBroken("a damaged broker", "Lossless", true, s.checkLossless)
	s.damaged = nil

	s.History.MarkerLost[history.Place{Partition: s.tp.String()}] = true
	s.expectBroken("a lost marker", "Lossless", true, s.checkLossless)
	clear(s.History.MarkerLost)

	s.permitLoss(s.tp, s.leading.epoch+1)
	s.expectBroken("a permitted loss", "Lossless", true, s.checkLossless)
	s.cfg.Seed = 3
	s.expectBroken("a permitted loss with an odd seed", "Lossless", false, s.checkLossless)
}
