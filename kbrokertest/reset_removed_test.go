package kbrokertest_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// endings are the ways in which a test can leave a running member outside its group.
var endings = map[string]func(*testing.T, *kbrokertest.Cluster){
	"advance": func(t *testing.T, c *kbrokertest.Cluster) { c.Clock().Advance(t, time.Hour) },
	"evict":   func(t *testing.T, c *kbrokertest.Cluster) { c.Evict(t, "billing", "") },
	"evict and delete": func(t *testing.T, c *kbrokertest.Cluster) {
		c.Evict(t, "billing", "")
		c.DeleteGroup(t, "billing")
	},
	"kill": func(_ *testing.T, c *kbrokertest.Cluster) { c.Kill(1) },
	// As librdkafka after it has lost any connection, the member has none on which the broker has seen its heartbeat.
	"closed connections": func(t *testing.T, c *kbrokertest.Cluster) {
		synctest.Wait() // the broker follows a member from the heartbeat that acknowledges its assignment
		for _, api := range []string{"Heartbeat", "JoinGroup", "ConsumerGroupHeartbeat"} {
			c.Fail(t, kbrokertest.Fault{API: api, Close: kbrokertest.Before, Times: kbrokertest.Always})
		}
		time.Sleep(5 * time.Second) // the longest heartbeat interval, on the bubble's clock
	},
	"advance and kill": func(t *testing.T, c *kbrokertest.Cluster) {
		c.Clock().Advance(t, time.Hour)
		c.Kill(1)
	},
}

func TestReset_a_member_that_was_out_of_its_group_gets_each_record_once(t *testing.T) {
	latest := kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())
	for kind, opts := range map[string][]kgo.Opt{"classic": nil, "classic, latest": {latest},
		"consumer protocol": {kgo.ServerSideBalancer()}} {
		for name, end := range endings {
			t.Run(kind+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
					service := startLongLived(t, c, append(opts, kgo.MetadataMinAge(10*time.Millisecond))...)
					c.Snapshot(t) // the service was connected before it, so it is long-lived
					for i := range 3 {
						service.expectOnce(t, c, fmt.Sprint("order ", i))
						end(t, c)
						c.Reset(t)
					}
					service.expectOnce(t, c, "the last order")
				})
			})
		}
	}
}

// Without offsets, the client would start at the end, or at the log start offset that it has cached.
func TestReset_a_member_that_was_between_two_joins_starts_at_the_first_record(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := testkit.ClientOf(t, b.Addr(), kgo.MaxVersions(kversion.V2_8_0()))
	joinByHand(t, cl, "billing")
	b.Evict(t, "billing", "")
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis = "billing", "worker", 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	expect.ErrorCode(t, "the first JoinGroup", ask[*kmsg.JoinGroupResponse](t, cl, join).ErrorCode, kerr.MemberIDRequired)

	b.Reset(t)
	b.ProduceText(t, "orders", "a book")
	joinByHand(t, cl, "billing")
	fetch := &kmsg.OffsetFetchRequest{Group: "billing",
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}
	expect.Equal(t, "its offset", ask[*kmsg.OffsetFetchResponse](t, cl, fetch).Topics[0].Partitions[0].Offset, 0)
}

// librdkafka's and Java's consumers stop permanently after GROUP_ID_NOT_FOUND.
func TestAdvance_asks_the_member_of_an_expired_group_to_rejoin_before_any_reset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		startLongLived(t, c, kgo.ServerSideBalancer()).expectOnce(t, c, "an order")
		cl := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
		heartbeat := func(group string) error {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Group, r.MemberID, r.MemberEpoch = group, "a member", 1
			return kerr.ErrorForCode(testkit.Must(r.RequestWith(testContext(t), cl)).ErrorCode)
		}
		expect.ErrorIs(t, "an unknown group, without an advance", heartbeat("unknown"), kerr.GroupIDNotFound)

		c.Clock().Advance(t, 8*24*time.Hour)
		expect.ErrorIs(t, "the expired group", heartbeat("billing"), kerr.UnknownMemberID)
	})
}

// The bubble's clock moves only while everything waits, so the reader's time doesn't depend on the machine.
func TestReset_withholds_nothing_for_a_member_that_is_gone(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *kbrokertest.Cluster, *kgo.Client){
		"it has left, and stays connected": func(_ *testing.T, _ *kbrokertest.Cluster, cl *kgo.Client) { cl.LeaveGroup() },
		"it was evicted, has rejoined and has left": func(t *testing.T, c *kbrokertest.Cluster, cl *kgo.Client) {
			c.Evict(t, "billing", "")
			c.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
			cl.LeaveGroup()
		},
		"it was evicted, and has closed": func(t *testing.T, c *kbrokertest.Cluster, cl *kgo.Client) {
			c.Evict(t, "billing", "")
			cl.Close()
		},
		"it has left before a kill": func(t *testing.T, c *kbrokertest.Cluster, cl *kgo.Client) {
			c.Snapshot(t)
			cl.LeaveGroup()
			c.Kill(1)
		},
		"it has ended unnoticed, after a fault on a producer": func(t *testing.T, c *kbrokertest.Cluster, cl *kgo.Client) {
			c.Snapshot(t)
			c.Fail(t, kbrokertest.Fault{API: "Produce", Close: kbrokertest.After})
			producer := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
			testkit.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
			for _, api := range []string{"LeaveGroup", "ConsumerGroupHeartbeat"} {
				c.Fail(t, kbrokertest.Fault{API: api, Error: "GROUP_AUTHORIZATION_FAILED", Times: kbrokertest.Always})
			}
			cl.Close()
		},
		"it belonged to the test, and has closed after a kill": func(_ *testing.T, c *kbrokertest.Cluster, cl *kgo.Client) {
			c.Kill(1)
			cl.Close()
		},
	} {
		for kind, opts := range consumerKinds() {
			t.Run(kind+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
					c.Reset(t)
					member := testkit.ClientOf(t, c.Addr(1), append(opts, kgo.Dialer(c.Dial))...)
					c.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
					time.Sleep(4 * time.Second) // it sends a heartbeat
					end(t, c, member)
					synctest.Wait()
					c.Reset(t)

					c.ProduceText(t, "orders", "a book")
					reader := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.ConsumeTopics("orders"))
					ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
					defer cancel()
					expect.Equal(t, "the records of a reader with its client ID", reader.PollFetches(ctx).NumRecords(), 1)
				})
			})
		}
	}
}

// The packages take a snapshot and reset the broker after a fixture has started a service.
func TestReset_withholds_nothing_from_the_successor_of_a_member_that_ended_in_an_outage(t *testing.T) {
	for _, joined := range []bool{true, false} {
		t.Run(fmt.Sprint("joined before the second reset: ", joined), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
				member := func() *kgo.Client {
					return testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.ConsumerGroup("billing"),
						kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.MetadataMinAge(10*time.Millisecond))
				}
				first := member()
				c.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
				c.Snapshot(t)
				c.Kill(1)
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				_ = first.LeaveGroupContext(ended) // it can't reach the broker
				first.Close()
				c.Reset(t)

				if !joined {
					c.Fail(t, kbrokertest.Fault{API: "JoinGroup", Error: "COORDINATOR_LOAD_IN_PROGRESS", Times: kbrokertest.Always})
				}
				second := member()
				time.Sleep(100 * time.Millisecond)
				c.Snapshot(t)
				c.Reset(t)
				c.ProduceText(t, "orders", "a book")
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				expect.Equal(t, "the records of the new member", second.PollFetches(ctx).NumRecords(), 1)
			})
		})
	}
}

func TestReset_continues_a_transactional_ID_that_an_advance_has_expired(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kbrokertest.StartCluster(t, brokers, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
				producer := func(id string) *kgo.Client {
					return testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.TransactionalID(id),
						kgo.DefaultProduceTopic("orders"))
				}
				commit := func(cl *kgo.Client) {
					t.Helper()
					testkit.Check(t, cl.BeginTransaction())
					testkit.Check(t, cl.ProduceSync(testContext(t), kgo.StringRecord("a book")).FirstErr())
					testkit.Check(t, cl.EndTransaction(testContext(t), kgo.TryCommit))
				}
				service, idle, replaced := producer("service"), producer("idle"), producer("replaced")
				for _, cl := range []*kgo.Client{service, idle, replaced} {
					commit(cl)
				}

				expect.Equal(t, "the expired IDs", c.Clock().Advance(t, 8*24*time.Hour).IDsExpired, 3)
				describe := kmsg.NewPtrDescribeTransactionsRequest()
				describe.TransactionalIDs = []string{"service"}
				state := testkit.Must(describe.RequestWith(t.Context(), service)).TransactionStates[0]
				expect.ErrorCode(t, "DescribeTransactions before the reset", state.ErrorCode, kerr.TransactionalIDNotFound)
				newer := producer("replaced")
				commit(newer)

				c.Reset(t)
				commit(service)
				commit(newer)
				c.Reset(t)
				commit(idle)
				expect.Equal(t, "the committed records", len(c.Records(t, "orders", 1)), 1)
			})
		})
	}
}

// KafkaJS joins its group for each broker that returns an error, and two joins at a time block the group.
func TestReset_a_cluster_returns_no_error_for_the_old_position_of_a_removed_member(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 3, kbrokertest.NoPort(), kbrokertest.Topic("orders", 3))
		startLongLived(t, c)
		c.Reset(t)
		cl := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
		orders := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context()))["orders"]
		for _, p := range orders.Partitions {
			code := fetchCode(t, cl, p.Leader, orders, p.Partition, 5)
			expect.Equal(t, fmt.Sprint("the error code of broker ", p.Leader), code, 0)
		}
	})
}
