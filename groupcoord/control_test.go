package groupcoord

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRebalance_MakesTheMembersOfAClassicGroupRejoin(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := w.singleMemberGroup(t, "classic")
		call(w.ConsumerGroupHeartbeat, &kmsg.ConsumerGroupHeartbeatRequest{Group: "modern", RebalanceTimeoutMillis: 1000,
			SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
		for group, want := range map[string]error{"classic": nil, "modern": kerr.InvalidRequest,
			"absent": kerr.GroupIDNotFound} {
			expect.ErrorIs(t, "Rebalance of the group "+group, w.Rebalance(group, "a test"), want)
		}
		expect.ErrorCode(t, "a heartbeat after Rebalance", w.heartbeatOf("classic", j), kerr.RebalanceInProgress)
	})
}

func TestAwaitCommitted_WaitsForEarlierWrites(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.logs[0].Hold()
		w.OffsetCommit(Caller{}, commitRequest("g", "t", 0, 1), func(*kmsg.OffsetCommitResponse) {})
		results := make(chan error, 2)
		w.AwaitCommitted("g", func(err error) { results <- err })
		synctest.Wait()
		expect.RequireEqual(t, "results of AwaitCommitted before the commit", len(results), 0)

		w.logs[0].Release()
		expect.RequireNoError(t, "AwaitCommitted after the commit", <-results)

		w.Runtime().Unload(0)
		w.AwaitCommitted("g", func(err error) { results <- err })
		expect.ErrorIs(t, "AwaitCommitted on another broker", <-results, coord.ErrNotCoordinator)
	})
}

func TestRestoreMembership_KeepsTheMembersOfAStableGroup(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		membership := func(group string) (m *Membership) {
			testkit.Check(t, w.Runtime().Do(0, func(s *Shard, _ *coord.Output) { m = s.Membership(group) }))
			return m
		}
		j := w.singleMemberGroup(t, "g")
		stable := membership("g")
		testkit.Check(t, w.Rebalance("g", "a test"))
		if stable == nil {
			t.Fatal("membership of a stable group: got nil, want its members")
		}
		expect.RequireEqual(t, "membership of a rebalancing group", membership("g"), nil)
		expect.RequireEqual(t, "membership of an unknown group", membership("absent"), nil)

		next := newWorld(1)
		defer next.Close()
		next.logs[0].FailAppends(coord.ErrNotCoordinator)
		if next.RestoreMembership(stable) == nil {
			t.Error("RestoreMembership with a failing log: got no error, want one")
		}

		next.logs[0].FailAppends(nil)
		testkit.Check(t, next.RestoreMembership(stable))
		expect.ErrorCode(t, "a heartbeat of the restored member", next.heartbeatOf("g", j), nil)
		time.Sleep(11 * time.Second)
		expect.ErrorCode(t, "a heartbeat after the session timeout", next.heartbeatOf("g", j), kerr.UnknownMemberID)
	})
}

func TestImageTopics_FindsTopicsAndRacks(t *testing.T) {
	img := metadatatest.Image(t, 1, metadatatest.TopicRecords("orders", 7, 2)...)
	topics := ImageTopics(func() *metadata.Image { return img }, metadatatest.Static(t), 1)
	id, partitions, ok := topics.TopicByName("orders")
	expect.Equal(t, "TopicByName finds the topic", ok, true)
	expect.Equal(t, "partitions", partitions, 2)
	name, ok := topics.TopicByID(id)
	expect.Equal(t, "TopicByID finds the topic", ok, true)
	expect.Equal(t, "name", name, "orders")

	_, _, ok = topics.TopicByName("absent")
	expect.Equal(t, "TopicByName finds an unknown topic", ok, false)
	_, ok = topics.TopicByID([16]byte{})
	expect.Equal(t, "TopicByID finds an unknown topic", ok, false)
	expect.Equal(t, "racks of an unknown topic", topics.Racks([16]byte{}, 0), nil)

	expect.Equal(t, "racks if the broker has none", topics.Racks(id, 0), nil)
	broker := *img.Broker(1)
	broker.Rack = new("a")
	img, _ = metadatatest.Apply(t, img, metadata.BrokerRecord{BrokerInfo: broker})
	expect.Equal(t, "racks if the broker has one", topics.Racks(id, 1), []string{"a"})
	expect.Equal(t, "racks of an unknown partition", topics.Racks(id, 2), nil)
}
