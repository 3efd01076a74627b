package groupcoord

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestDeleteTopics_costs_the_same_beside_more_groups(t *testing.T) {
	allocations := func(others int) float64 {
		s := newShard(DefaultConfig(), slog.New(slog.DiscardHandler), func() string { return "" }, anyTopic)
		replay := func(r coord.Record) { testkit.Check(t, s.Replay(coord.Position{ProducerID: -1}, r.Key, r.Value)) }
		replay(s.cfg.offsetRecord("reader", "deleted", 0, &offset{expireWall: -1}))
		for i := range others {
			group := fmt.Sprint("former reader ", i)
			replay(s.cfg.offsetRecord(group, "other", 0, &offset{expireWall: -1}))
			replay(s.cfg.offsetRecord(group, "deleted", 0, &offset{expireWall: -1}))
			replay(offsetTombstone(group, "deleted", 0))
		}
		return testing.AllocsPerRun(10, func() { s.deleteTopics(&coord.Output{}, []string{"deleted"}) })
	}
	if few, many := allocations(100), allocations(1000); many > 2*few {
		t.Errorf("%v allocations beside 100 groups, %v beside 1000", few, many)
	}
}
