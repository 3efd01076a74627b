package groupcoord

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRebalance_MakesTheMembersOfAClassicGroupRejoin(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		j := w.singleMemberGroup(t, "classic")
		call(w.ConsumerGroupHeartbeat, &kmsg.ConsumerGroupHeartbeatRequest{Group: "modern", RebalanceTimeoutMillis: 1000,
			SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
		for group, want := range map[string]error{"classic": nil, "modern": kerr.InvalidRequest,
			"absent": kerr.GroupIDNotFound} {
			if err := w.Rebalance(group, "a test"); !errors.Is(err, want) {
				t.Errorf("%s: got the error %v, want %v", group, err, want)
			}
		}
		wantErrorCode(t, "a heartbeat", w.heartbeatOf("classic", j), kerr.RebalanceInProgress)
	})
}

func TestSettled_WaitsForEarlierWrites(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.logs[0].Hold()
		w.OffsetCommit(Caller{}, commitRequest("g", "t", 0, 1), func(*kmsg.OffsetCommitResponse) {})
		results := make(chan error, 2)
		w.AwaitCommitted("g", func(err error) { results <- err })
		synctest.Wait()
		if len(results) > 0 {
			t.Fatal("it returns before the commit")
		}
		w.logs[0].Release()
		testkit.Check(t, <-results)
		w.Runtime().Unload(0)
		w.AwaitCommitted("g", func(err error) { results <- err })
		if err := <-results; !errors.Is(err, coord.ErrNotCoordinator) {
			t.Errorf("on another broker, the error is %v", err)
		}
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
		if stable == nil || membership("g") != nil || membership("absent") != nil {
			t.Fatal("only a stable group has a membership")
		}
		next := newWorld(1)
		defer next.Close()
		next.logs[0].FailAppends(coord.ErrNotCoordinator)
		if next.RestoreMembership(stable) == nil {
			t.Error("a failed write isn't reported")
		}
		next.logs[0].FailAppends(nil)
		testkit.Check(t, next.RestoreMembership(stable))
		wantErrorCode(t, "a heartbeat", next.heartbeatOf("g", j), nil)
		time.Sleep(11 * time.Second)
		wantErrorCode(t, "after the session timeout", next.heartbeatOf("g", j), kerr.UnknownMemberID)
	})
}

func TestImageTopics_FindsTopicsAndRacks(t *testing.T) {
	img := metadatatest.Image(t, 1, metadatatest.TopicRecords("orders", 7, 2)...)
	topics := ImageTopics(func() *metadata.Image { return img }, metadatatest.Static(t), 1)
	id, partitions, ok := topics.TopicByName("orders")
	if name, found := topics.TopicByID(id); !ok || !found || name != "orders" || partitions != 2 {
		t.Errorf("the topic is %q with %d partitions: %t, %t", name, partitions, ok, found)
	}
	_, _, ok = topics.TopicByName("absent")
	if _, found := topics.TopicByID([16]byte{}); ok || found || topics.Racks([16]byte{}, 0) != nil {
		t.Error("an unknown topic is found")
	}
	if racks := topics.Racks(id, 0); racks != nil {
		t.Errorf("a broker without a rack has %v", racks)
	}
	broker := *img.Broker(1)
	broker.Rack = new("a")
	img, _ = metadatatest.Apply(t, img, metadata.BrokerRecord{BrokerInfo: broker})
	if racks := topics.Racks(id, 1); !slices.Equal(racks, []string{"a"}) || topics.Racks(id, 2) != nil {
		t.Errorf("the racks are %v", racks)
	}
}
