package broker_test

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMetrics_of_throttling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		expectChanges(t, c.Broker(1), changes{"kbroker_throttled_requests_total": stays(0)},
			func() { produceBytes(t, cl, 1, 100_000) })

		testkit.Must(kadm.NewClient(cl).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}, {Key: "consumer_byte_rate", Value: 1000}},
		}}))
		expectChanges(t, c.Broker(1), changes{
			`kbroker_throttled_requests_total api="Produce"`: becomes(1),
			`kbroker_throttle_seconds_total api="Produce"`:   rises,
		}, func() { produceBytes(t, cl, 1, 20_000) })
		expectChanges(t, c.Broker(1), changes{
			`kbroker_throttled_requests_total api="Fetch"`: rises,
			`kbroker_throttle_seconds_total api="Fetch"`:   rises,
		}, func() { testkit.Poll(t, consumeOrders(t, c), 2) })
	})
}

// TestSyncStats_separate_the_queue_from_the_duration in package replica fills the queue.
func TestMetrics_of_syncs(t *testing.T) {
	c, cl := startCluster(t, localcluster.Spec{Brokers: 1,
		Flags: map[string][]string{"data-dir": {t.TempDir()}, "durability": {"fsync"}}})
	expectChanges(t, c.Broker(1), changes{
		"kbroker_disk_sync_duration_seconds_count": rises,
		"kbroker_disk_sync_duration_seconds_sum":   rises,
		"kbroker_disk_queued_syncs":                stays(0),
		"kbroker_disk_sync_queue_seconds_total":    rises,
	}, func() { produceBytes(t, cl, 1, 1) })
}
