package groupcoord

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		t.Errorf("allocations beside 1000 groups: got %v, want at most twice the %v beside 100", many, few)
	}
}

func TestCreatedTopics_visit_the_groups_only_if_one_subscribes(t *testing.T) {
	s := newShard(DefaultConfig(), slog.New(slog.DiscardHandler), func() string { return "" }, anyTopic)
	subscriber := func(id, topic string) *group {
		g := newGroup(id, -1)
		g.state, g.subscribed = stable, map[string]struct{}{topic: {}}
		s.put(g)
		return g
	}
	s.drop(subscriber("deleted", "created"))
	subscriber("replaced", "created")
	other := subscriber("replaced", "other")
	s.updateSubscribedTopics(subscriber("without members", "created"))
	out, created := &coord.Output{}, []string{"created"}
	allocations := testing.AllocsPerRun(10, func() { s.rebalanceForCreatedTopics(out, created) })
	expect.Equal(t, "allocations for a topic without subscribers", allocations, 0)

	waiting := subscriber("waiting", "created")
	s.rebalanceForCreatedTopics(out, created)
	if waiting.in(stable) {
		t.Errorf("state of the subscribing group: got %v, want it to have left that state", waiting.state)
	}
	expect.Equal(t, "state of the other group", other.state, stable)
}
