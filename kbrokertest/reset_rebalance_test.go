package kbrokertest_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestReset_during_a_rebalance_a_long_lived_consumer_misses_no_record(t *testing.T) {
	for _, resets := range []int{1, 2} {
		t.Run(fmt.Sprint(resets, " resets"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort())
				c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 2})
				service := startLongLived(t, c, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
					kgo.Balancers(kgo.RangeBalancer()), kgo.MetadataMinAge(10*time.Millisecond))
				c.Snapshot(t) // the service was connected before it, so it is long-lived
				go new(rawMember).connect(t, c).join()
				c.Wait(t, kbrokertest.Group("billing").Members(2))
				c.Reset(t)
				if topics := c.Topics(t); len(topics) != 1 || len(topics[0].Partitions) != 2 {
					t.Errorf("topics after the reset: got %+v, want one with 2 partitions", topics)
				}
				for range resets - 1 {
					c.Reset(t)
				}
				service.expectOnce(t, c, "order")
			})
		})
	}
}

func TestReset_recognizes_a_member_that_reconnects_to_rejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		m := new(rawMember).connect(t, c)
		m.joinWith(t, 0)
		testkit.Check(t, m.join())
		c.Reset(t)
		m.conn.Close() // as the Java client does after NOT_COORDINATOR
		if m.connect(t, c).join() == nil {
			t.Fatal("the member is still in its group")
		}
		c.Reset(t)
		c.ProduceText(t, "orders", "first")
		m.id = ""
		m.joinWith(t, 0)
		r := testkit.Must(testkit.Exchange(m.conn, &kmsg.OffsetFetchRequest{Version: 5, Group: "billing",
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}))
		if got := r.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset; got != 0 {
			t.Errorf("the member starts at offset %d, want 0", got)
		}
	})
}

func TestReset_a_new_consumer_with_a_leaked_client_ID_gets_OFFSET_OUT_OF_RANGE(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		leaked := new(rawMember).connect(t, c)
		leaked.joinWith(t, 0)
		c.Reset(t)
		c.CreateTopics(t, kbrokertest.NewTopic{Name: "other"})
		fresh := new(rawMember).connect(t, c)
		for i, tt := range []struct {
			from  *rawMember
			topic string
			want  *kerr.Error
		}{
			{leaked, "orders", kerr.NotLeaderForPartition}, {leaked, "other", kerr.OffsetOutOfRange},
			{fresh, "orders", kerr.OffsetOutOfRange}, {fresh, "other", kerr.OffsetOutOfRange},
		} {
			request := testkit.FetchRequest(tt.topic, 100)
			request.Version = 11
			r := testkit.Must(testkit.Exchange(tt.from.conn, request)).(*kmsg.FetchResponse)
			if got := r.Topics[0].Partitions[0].ErrorCode; got != tt.want.Code {
				t.Errorf("case %d: got %v, want %v", i, kerr.ErrorForCode(got), tt.want)
			}
		}
	})
}
