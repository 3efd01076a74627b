package kbrokertest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A quota is enforced per broker: traffic to one broker does not count at another.
func TestCluster_QUOTA_12_quotas_are_enforced_per_broker(t *testing.T) {
	ctx := testContext(t)
	c := kbrokertest.StartCluster(t, 2)
	cl := clusterClient(t, c, kgo.ClientID("app"), kgo.MaxVersions(byName()))
	admin := kadm.NewClient(cl)
	testkit.CreateTopic(t, cl, "t", 2, 1)
	topics := testkit.Must(admin.ListTopics(ctx, "t"))
	name := "app"
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 5000}}}
	if done, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{quota}); err != nil || done[0].Err != nil {
		t.Fatalf("setting the quota: got %+v, %v, want no error", done, err)
	}
	leaders := map[int32]bool{}
	for _, p := range topics["t"].Partitions {
		leaders[p.Leader] = true
		req := testkit.ProduceRequest("t", p.Partition, 1, record(time.Now(), 100_000))
		var resp *kmsg.ProduceResponse
		until(t, "the broker knows the quota", func() bool {
			answer, err := cl.Broker(int(p.Leader)).Request(ctx, req)
			testkit.Check(t, err)
			resp = answer.(*kmsg.ProduceResponse)
			return resp.ThrottleMillis > 0
		})
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("Produce: %v", kerr.ErrorForCode(code))
		}
		// 100 kB take 20 s at the quota's rate, of which the windows allow 10 s. Twice as much would be throttled for 30 s.
		if pause := time.Duration(resp.ThrottleMillis) * time.Millisecond; pause > 15*time.Second {
			t.Errorf("broker %d throttles the client for %v, want at most 15s", p.Leader, pause)
		}
	}
	if len(leaders) != 2 {
		t.Fatalf("%d brokers lead partitions, want 2", len(leaders))
	}
}
