package groupcoord

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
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

func TestDeletedTopics_visits_only_the_share_groups_of_those_topics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := newShareWorld()
		defer func() { w.Close() }()
		abandon := func(group string, topics ...string) {
			r := shareBeat("a", 0, topics...)
			r.GroupID = group
			expect.ErrorCode(t, "joining", call(w.ShareGroupHeartbeat, r).ErrorCode, nil)
			r = shareBeat("a", -1)
			r.GroupID = group
			expect.ErrorCode(t, "leaving", call(w.ShareGroupHeartbeat, r).ErrorCode, nil)
		}
		allocations := func() float64 { return testing.AllocsPerRun(10, func() { w.DeletedTopics([]string{"deleted"}) }) }
		w.topics["deleted"] = 2
		abandon("reader", "t", "deleted")
		few := allocations()
		for i := range 200 {
			abandon(fmt.Sprint("other ", i), "t")
		}
		if many := allocations(); many > 2*few {
			t.Errorf("allocations beside 200 share groups: got %v, want at most twice the %v beside none", many, few)
		}

		w.restart()
		expect.Equal(t, "partitions of the reader before the deletion", w.NumOffsets("reader"), 5)
		delete(w.topics, "deleted")
		w.DeletedTopics([]string{"deleted"})
		expect.Equal(t, "partitions of the reader after the deletion", w.NumOffsets("reader"), 3)
		expect.Equal(t, "partitions of another group", w.NumOffsets("other 0"), 3)
		testkit.Check(t, w.runtime.Do(0, func(s *Shard, _ *coord.Output) {
			expect.Equal(t, "topics with share groups", mapkeys.Sorted(s.shareReaders), []string{"t"})
		}))
	})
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
