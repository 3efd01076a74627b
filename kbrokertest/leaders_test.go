package kbrokertest_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestMoveLeader_and_MoveCoordinator_let_a_consumer_continue(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 1})
	cl := clusterClient(t, c, kgo.DefaultProduceTopic("orders"), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	readOn(t, cl)
	var leaders []int32
	for i := range int64(4) {
		testkit.Produce(t, cl, kgo.StringRecord("a"))
		c.Wait(t, kbrokertest.Group("billing").Committed(i+1).CaughtUp(), kbrokertest.Within(patience))
		leaders = append(leaders, c.MoveLeader(t, "orders", 0, 0))
		c.MoveCoordinator(t, "billing", 0)
	}
	if slices.Sort(leaders); leaders[0] != 1 || leaders[3] != 3 {
		t.Errorf("the leaders were %v, want brokers 1 and 3 among them", leaders)
	}
	expect.Equal(t, "the leader after a move to broker 2", c.MoveLeader(t, "orders", 0, 2), 2)
}
