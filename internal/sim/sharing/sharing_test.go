package sharing

import (
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
)

func simulation(faulty Faulty) seeds.Simulation[Stats] {
	return seeds.Simulation[Stats]{Run: func(seed uint64, trace io.Writer) Result {
		return Run(Config{Seed: seed, Trace: trace, Faulty: faulty})
	}}
}

func TestSharing(t *testing.T) {
	n := seeds.Count(100)
	seeds.Often(t, simulation(Faulty{}).Check(t, n), n, 1)
}

func TestSharing_is_the_same_each_time(t *testing.T) { simulation(Faulty{}).Replays(t, 6) }

func TestSharing_finds_what_is_broken_on_purpose(t *testing.T) {
	for _, c := range []struct {
		name   string
		faulty Faulty
		seed   uint64
		shows  []string
	}{
		{"SHARE-15 an acknowledgement is answered before it is stored", Faulty{RespondBeforeStored: true}, 2,
			[]string{"Acknowledged"}},
		{"SHARE-21 earlier leaders can still write", Faulty{KeepOldLeaders: true}, 32, []string{"Acknowledged"}},
		{"too much of the coordinators' log is deleted", Faulty{PruneTooMuch: true}, 2,
			[]string{"Forgotten", "Start offset"}},
		{"SHARE-04 locks are forgotten", Faulty{ForgetLocks: true}, 1, []string{"One holder"}},
		{"those who wait don't hear of new records", Faulty{SilentLogs: true}, 7, []string{"Woken"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulation(c.faulty).Finds(t, simulation(Faulty{}), c.seed, c.shows...)
		})
	}
}
