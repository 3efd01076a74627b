package broker_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// roles returns the ID of the controller, and those of the other two brokers.
func roles(c *localcluster.Cluster) (controller, second, third int) {
	controller = int(nodeOf(c.Broker(1)).Quorum().LeaderID)
	return controller, controller%3 + 1, (controller+1)%3 + 1
}

// placeOrders moves the partition of orders to the given brokers, of which the first becomes its leader. It waits
// until every broker knows this, because a test may read the metrics of any of them.
func placeOrders(t *testing.T, c *localcluster.Cluster, cl *kgo.Client, brokers ...int) {
	t.Helper()
	var replicas []int32
	for _, id := range brokers {
		replicas = append(replicas, int32(id))
	}
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("orders", 0, replicas)
	testkit.Check(t, testkit.Must(kadm.NewClient(cl).AlterPartitionAssignments(t.Context(), move)).Error())

	testkit.Eventually(t, time.Minute, func() error {
		_, _ = kadm.NewClient(cl).ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil) // the result is checked below
		for id := 1; id <= c.Len(); id++ {
			p := nodeOf(c.Broker(id)).Image().Partition("orders", 0)
			if p == nil {
				return fmt.Errorf("broker %d doesn't know the partition", id)
			}
			moved := slices.Equal(p.Replicas, replicas) && len(p.ISR) == len(replicas)
			if !moved || p.Leader != replicas[0] {
				return fmt.Errorf("broker %d has leader %d, replicas %v and ISR %v, want %v in sync and led by the first",
					id, p.Leader, p.Replicas, p.ISR, replicas)
			}
		}
		return nil
	})
}

func TestMetrics_of_a_follower_that_fails_and_returns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 3})
		leader, second, follower := roles(c)
		placeOrders(t, c, cl, leader, second, follower)
		produceBytes(t, cl, 1, 1)
		b, ofFollower := c.Broker(leader), fmt.Sprintf(` follower="%d"`, follower)

		expectChanges(t, b, changes{
			"kafka_brokers":                                        becomes(2),
			"kafka_broker_info":                                    becomes(2),
			"kbroker_active_brokers":                               becomes(2),
			"kbroker_fenced_brokers":                               becomes(1),
			"kbroker_isr_shrinks_total":                            rises,
			"kbroker_under_replicated_partitions":                  becomes(1),
			"kafka_topic_partition_in_sync_replica":                becomes(2),
			"kafka_topic_partition_under_replicated_partition":     becomes(1),
			"kbroker_follower_out_of_sync_partitions" + ofFollower: becomes(1),
			"kbroker_follower_lag_max" + ofFollower:                becomes(5),
			"kbroker_follower_lag_sum" + ofFollower:                becomes(5),
			fmt.Sprintf(`kbroker_raft_lag node="%d"`, follower):    rises,
		}, func() {
			testkit.Check(t, c.Kill(follower))
			produceBytes(t, cl, 5, 1)
		})
		expectChanges(t, b, changes{"kbroker_under_min_isr_partitions": becomes(1)}, func() {
			configureOrders(t, cl, "min.insync.replicas=3")
		})
		expectChanges(t, b, changes{
			"kbroker_isr_expands_total":             rises,
			"kbroker_under_min_isr_partitions":      becomes(0),
			"kbroker_follower_lag_max" + ofFollower: becomes(0),
		}, func() { testkit.Check(t, c.Start(t.Context(), follower)) })
	})
}

func TestMetrics_of_elections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 3}, "min.insync.replicas=1")
		controller, second, third := roles(c)
		placeOrders(t, c, cl, second, third)
		b := c.Broker(controller)

		expectChanges(t, c.Broker(third), changes{
			"kbroker_leader_elections_total":            rises,
			"kafka_topic_partition_leader":              becomes(float64(third)),
			"kafka_topic_partition_leader_is_preferred": becomes(0),
		}, func() { testkit.Check(t, c.Stop(second)) })
		produceBytes(t, cl, 1, 1)

		// The only in-sync replica stops, and the other one returns without its last record.
		expectChanges(t, b, changes{"kbroker_offline_partitions": becomes(1)}, func() {
			testkit.Check(t, c.Kill(third))
			testkit.Check(t, c.Start(t.Context(), second))
		})
		expectChanges(t, b, changes{
			"kbroker_unclean_leader_elections_total": becomes(1),
			"kbroker_offline_partitions":             becomes(0),
		}, func() {
			testkit.Must(kadm.NewClient(cl).ElectLeaders(t.Context(), kadm.ElectLiveReplica, nil))
		})
	})
}

func TestMetrics_of_a_controller_that_is_replaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, localcluster.Spec{Brokers: 3})
		controller, _, _ := roles(c)
		b := c.Broker(controller)

		expectChanges(t, b, changes{
			"kbroker_active_controller":  becomes(0),
			"kbroker_raft_lag":           vanishes,
			"kbroker_offline_partitions": becomes(1),
		}, func() { testkit.Check(t, c.CutOff(controller, control.FromBrokers)) })
		expectChanges(t, b, changes{
			"kbroker_controller_elections_total": rises,
			"kbroker_raft_term":                  rises,
			"kbroker_offline_partitions":         becomes(0),
		}, func() { testkit.Check(t, c.Connect(controller)) })
	})
}

func TestMetrics_show_no_zero_for_a_lag_that_is_unknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 3})
		admin := kadm.NewClient(cl)
		testkit.Check(t, admin.CommitAllOffsets(t.Context(), "billing", ordersAt(0)))
		coordinator := int(admin.FindGroupCoordinators(t.Context(), "billing")["billing"].NodeID)
		leader := coordinator%3 + 1
		placeOrders(t, c, cl, leader)

		expectChanges(t, c.Broker(coordinator), changes{
			"kafka_consumergroup_lag":     becomes(-1),
			"kafka_consumergroup_lag_sum": vanishes,
		}, func() { testkit.Check(t, c.Kill(leader)) })
	})
}

// A scrape that times out would hide the very metrics that report the emergency.
func TestMetrics_are_served_in_time_while_the_other_brokers_hang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prometheusTimeout = 10 * time.Second
		c, cl := startCluster(t, localcluster.Spec{Brokers: 3})
		admin := kadm.NewClient(cl)
		testkit.Check(t, admin.CommitAllOffsets(t.Context(), "billing", ordersAt(0)))
		survivor := int(admin.FindGroupCoordinators(t.Context(), "billing")["billing"].NodeID)
		second, third := survivor%3+1, (survivor+1)%3+1
		placeOrders(t, c, cl, second)
		send(t, c.Broker(survivor), http.MethodPost, "/registry/subjects/s/versions", `{"schema": "\"int\""}`)

		testkit.Check(t, c.CutOff(second, control.FromAll))
		testkit.Check(t, c.CutOff(third, control.FromAll))
		for range 6 {
			began := time.Now()
			get(t, c.Broker(survivor), "/metrics")
			if took := time.Since(began); took >= prometheusTimeout {
				t.Errorf("a scrape took %v, want less than %v", took, prometheusTimeout)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestMetrics_of_a_cluster_link(t *testing.T) {
	if testing.Short() {
		t.Skip("a link connects over TCP, so this test runs in real time")
	}
	start := func(brokers int) *localcluster.Cluster {
		c, err := localcluster.Start(t.Context(), localcluster.Spec{Brokers: brokers})
		testkit.Check(t, err)
		t.Cleanup(func() { testkit.Check(t, c.Close()) })
		return c
	}
	source, b := start(3), start(1).Broker(1)
	cl := testkit.Client(t, kgo.SeedBrokers(source.Addrs()...), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateTopic(t, cl, "orders", 1, 3, "min.insync.replicas=1", "unclean.leader.election.enable=true")
	placeOrders(t, source, cl, 2, 3)
	produceBytes(t, cl, 1, 1)

	expectChanges(t, b, changes{
		`kbroker_follow_topic_state state="following"`: becomes(1),
		"kbroker_follow_records_behind":                becomes(0),
	}, func() {
		send(t, b, http.MethodPut, "/follow/prod", fmt.Sprintf(`{"from": [%q], "interval": "200ms"}`, source.Addr(1)))
	})
	expectChanges(t, b, changes{`kbroker_log_end_offset topic="orders"`: becomes(3)}, func() {
		testkit.Check(t, source.Stop(3))
		produceBytes(t, cl, 2, 1)
	})

	// The source elects the replica that lacks the last two records.
	expectChanges(t, b, changes{"kbroker_follow_seconds_behind": rises}, func() { testkit.Check(t, source.Kill(2)) })
	expectChanges(t, b, changes{"kbroker_follow_cuts_total": becomes(1)}, func() {
		testkit.Check(t, source.Start(t.Context(), 3))
		produceBytes(t, cl, 1, 1)
	})

	expectChanges(t, b, changes{"kbroker_follow_records_behind": rises}, func() {
		send(t, b, http.MethodPatch, "/follow/prod", `{"rate": "100KiB"}`)
		var backlog []*kgo.Record
		for range 8 {
			backlog = append(backlog, &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)})
		}
		testkit.Produce(t, cl, backlog...)
	})
	expectChanges(t, b, changes{`kbroker_follow_topic_state state="promoted"`: becomes(1)}, func() {
		send(t, b, http.MethodPatch, "/follow/prod", `{"rate": "1GiB"}`)
		send(t, b, http.MethodPost, "/follow/prod/promote", `{"topics": ["orders"], "quiet": "100ms"}`)
	})
	expectChanges(t, b, changes{"kbroker_follow_late_records": becomes(1)}, func() { produceBytes(t, cl, 1, 1) })
}
