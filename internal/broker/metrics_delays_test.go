package broker_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMetrics_of_throttling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		expectChanges(t, c.Broker(1), changes{"kbroker_throttled_requests_total": stays(0)},
			func() { produceBytes(t, cl, 1, 100_000) })

		testkit.Must(kadm.NewClient(cl).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000},
				{Key: "consumer_byte_rate", Value: 1000}},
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

func TestMetrics_of_syncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1,
			Flags: map[string][]string{"data-dir": {t.TempDir()}, "durability": {"fsync"}}})
		expectChanges(t, c.Broker(1), changes{
			"kbroker_disk_sync_duration_seconds_count": rises,
			"kbroker_disk_queued_syncs":                stays(0),
			"kbroker_disk_sync_queue_seconds_total":    stays(0),
			"kbroker_disk_sync_backlog_seconds":        stays(0),
		}, func() { produceBytes(t, cl, 1, 1) })

		log := testkit.Must(nodeOf(c.Broker(1)).Partition("orders", 0)).OpenedLog()
		expectChanges(t, c.Broker(1), changes{
			"kbroker_disk_sync_queue_seconds_total": rises,
			"kbroker_disk_sync_backlog_seconds":     rises,
		}, func() {
			for range diskjobs.SlotsPerDisk {
				go log.SyncSlots().Do(func() { time.Sleep(2 * replica.LateSyncWait) })
			}
			synctest.Wait()
			produceBytes(t, cl, 1, 1)
		})
	})
}

func TestMetrics_of_rebalances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, localcluster.Spec{Brokers: 1})
		var member *kgo.Client
		expectChanges(t, c.Broker(1), changes{
			`kbroker_group_rebalance_duration_seconds_count result="stable",type="classic"`: becomes(1),
			`kbroker_group_rebalance_duration_seconds_sum result="stable",type="classic"`:   rises,
		}, func() { member = consumeOrders(t, c, kgo.ConsumerGroup("billing")) })
		expectChanges(t, c.Broker(1), changes{`kbroker_group_rebalance_duration_seconds_count result="empty"`: becomes(1)},
			member.LeaveGroup)
	})
}

// rebalance makes a member join a new consumer group and leave it, which are two rebalances.
func rebalance(t *testing.T, cl *kgo.Client, group string) {
	t.Helper()
	for _, epoch := range []int32{0, -1} {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = group, "m", epoch, 1000
		req.SubscribedTopicNames, req.Topics = []string{"orders"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		expect.ErrorCode(t, "heartbeat", testkit.Must(req.RequestWith(t.Context(), cl)).ErrorCode, nil)
	}
}

func TestRebalances_are_logged_at_the_default_level_only_in_production(t *testing.T) {
	for profile, want := range map[string][]string{"dev": nil, "production": {
		`group=a\nb type=consumer reason="new member joined" duration=0s result=stable generation=2 members=1 member=m`,
		`group=a\nb type=consumer reason="members left" duration=0s result=empty generation=3 members=0 member=m`,
	}} {
		synctest.Test(t, func(t *testing.T) {
			var lines testkit.Lines
			_, cl := startCluster(t, localcluster.Spec{Brokers: 1, Logger: lines.Logger(),
				Flags: map[string][]string{"profile": {profile}}})
			rebalance(t, cl, "a\nb")
			synctest.Wait()
			expect.Equal(t, "lines in "+profile, lines.Take("group rebalance ended"), want)
		})
	}
}

func TestMetrics_of_suppressed_denials_and_rebalances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines testkit.Lines
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1, Logger: lines.Logger(),
			Flags: map[string][]string{"profile": {"production"}},
			Settings: map[string]string{"allow.everyone.if.no.acl.found": "true",
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
		admin := kadm.NewClient(cl)
		testkit.Must(admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:other").AllowHosts("*").Topics("secret-").
			Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed)))

		secrets := kmsg.NewPtrMetadataRequest()
		for i := range 1005 {
			secrets.Topics = append(secrets.Topics, kmsg.MetadataRequestTopic{Topic: new(fmt.Sprint("secret-", i))})
		}
		expectChanges(t, c.Broker(1), changes{
			`kbroker_suppressed_log_lines_total kind="denial"`:    becomes(5),
			`kbroker_suppressed_log_lines_total kind="rebalance"`: stays(0),
		}, func() { testkit.Must(secrets.RequestWith(t.Context(), cl)) })

		expectChanges(t, c.Broker(1), changes{
			`kbroker_suppressed_log_lines_total kind="denial"`:    stays(5),
			`kbroker_suppressed_log_lines_total kind="rebalance"`: becomes(2),
		}, func() {
			for range 51 {
				rebalance(t, cl, "restless")
			}
			rebalance(t, cl, "other")
		})
		synctest.Wait()
		expect.Equal(t, "lines about rebalances", len(lines.Take("group rebalance ended")), 102)

		testkit.Must(admin.DeleteTopic(t.Context(), "orders"))
		expect.Equal(t, "lines about the change", len(lines.Take("topic deleted")), 1)
	})
}

// kafka_exporter reports no lag here, as docs/running/monitoring.md explains.
func TestMetrics_lag_counts_all_records_if_nothing_is_committed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		produceBytes(t, cl, 4, 1)
		expectChanges(t, c.Broker(1), changes{
			"kafka_consumergroup_current_offset": becomes(-1),
			"kafka_consumergroup_lag":            becomes(5),
			"kafka_consumergroup_lag_sum":        becomes(5),
		}, func() { consumeOrders(t, c, kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit()) })
	})
}
