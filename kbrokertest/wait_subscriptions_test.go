package kbrokertest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const ordersAreUnread = "kbrokertest: group billing has a lag of 1, not 0 (its subscription includes orders, where it " +
	"has committed nothing; pass topic to wait for only one topic)"

// subscriber makes a member of the group billing that subscribes to prices and orders, and reads nothing.
type subscriber func(t *testing.T, c *kbrokertest.Cluster) (leave func())

func franzSubscriber(opts ...kgo.Opt) subscriber {
	return func(t *testing.T, c *kbrokertest.Cluster) func() {
		cl := testkit.ClientOf(t, c.Addr(1), append(opts, kgo.Dialer(c.Dial), kgo.ConsumerGroup("billing"),
			kgo.DisableAutoCommit())...)
		c.Wait(t, kbrokertest.Group("billing").Stable().Members(1))
		time.Sleep(time.Second) // it looks up its positions
		return cl.Close
	}
}

// billingCoordinator returns the coordinator of the group billing.
func billingCoordinator(t *testing.T, c *kbrokertest.Cluster) *kgo.Broker {
	cl := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
	return cl.Broker(int(kadm.NewClient(cl).FindGroupCoordinators(t.Context(), "billing")["billing"].NodeID))
}

// javaSubscriber joins as Java's classic consumer does, which also names the topics that don't exist.
func javaSubscriber(t *testing.T, c *kbrokertest.Cluster) func() {
	coordinator := billingCoordinator(t, c)
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"prices", "orders"}}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType = "billing", "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 45_000, 45_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	join.MemberID = testkit.Must(join.RequestWith(t.Context(), coordinator)).MemberID
	joined := testkit.Must(join.RequestWith(t.Context(), coordinator))
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = "billing", joined.MemberID, joined.Generation
	sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
	expect.Equal(t, "the error code of SyncGroup", testkit.Must(sync.RequestWith(t.Context(), coordinator)).ErrorCode, 0)
	return func() { c.Evict(t, "billing", "") }
}

func streamsSubscriber(t *testing.T, c *kbrokertest.Cluster) func() {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID = "billing", "member"
	req.RebalanceTimeoutMillis, req.ProcessID = 30_000, &req.MemberID
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"prices", "orders"}}}}
	joined := testkit.Must(req.RequestWith(t.Context(), billingCoordinator(t, c)))
	expect.Equal(t, "the error code of the heartbeat", joined.ErrorCode, 0)
	return func() { c.Evict(t, "billing", "") }
}

func subscribers() map[string]subscriber {
	both := kgo.ConsumeTopics("prices", "orders")
	return map[string]subscriber{
		"classic":  franzSubscriber(both),
		"consumer": franzSubscriber(both, kgo.ServerSideBalancer()),
		"pattern":  franzSubscriber(kgo.ConsumeTopics("prices|ord.*"), kgo.ConsumeRegex(), kgo.ServerSideBalancer()),
		"streams":  streamsSubscriber,
	}
}

// startWithPrices starts a cluster in which the group billing has committed in prices.
func startWithPrices(t *testing.T, brokers int, opts ...kbrokertest.Option) *kbrokertest.Cluster {
	c := kbrokertest.StartCluster(t, brokers, append(opts, kbrokertest.NoPort(), kbrokertest.Topic("prices", 1))...)
	c.ProduceText(t, "prices", "tea=3")
	c.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "prices", Offset: "end"})
	return c
}

// unmet returns why a condition doesn't hold at this moment, or "".
func unmet(t *testing.T, c *kbrokertest.Cluster, condition kbrokertest.Condition) string {
	return failure(t, func(t testing.TB) { c.Wait(t, condition, kbrokertest.Within(0)) })
}

func TestWait_counts_a_subscribed_topic_while_the_member_is_away(t *testing.T) {
	billing := kbrokertest.Group("billing").CaughtUp()
	for kind, subscribe := range subscribers() {
		for how, remove := range map[string]func(t *testing.T, c *kbrokertest.Cluster, leave func()){
			"it has left": func(_ *testing.T, _ *kbrokertest.Cluster, leave func()) { leave() },
			"advance":     func(t *testing.T, c *kbrokertest.Cluster, _ func()) { c.Clock().Advance(t, time.Hour) },
			"reset":       func(t *testing.T, c *kbrokertest.Cluster, _ func()) { c.Reset(t) },
		} {
			t.Run(kind+", "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startWithPrices(t, 1, kbrokertest.Topic("orders", 1))
					c.Baseline(t)
					remove(t, c, subscribe(t, c))
					expect.Equal(t, "the wait without an unread record", unmet(t, c, billing.Members(0)), "")

					c.ProduceText(t, "orders", "a book")
					expect.Equal(t, "the wait", unmet(t, c, billing), ordersAreUnread)
					expect.Equal(t, "the wait for prices", unmet(t, c, billing.In("prices")), "")
					expect.Equal(t, "the lag of /groups", c.GroupInfo(t, "billing").Lag, 0)
					want := "billing: Empty, 0 members, lag 1\n    orders-0: committed nothing, end 1"
					if report := c.Report(); !strings.Contains(report, want) {
						t.Errorf("the report doesn't contain %q:\n%s", want, report)
					}
				})
			})
		}
	}
}

func TestWait_counts_a_subscribed_topic_that_is_created_later(t *testing.T) {
	all := subscribers()
	all["classic"] = javaSubscriber // franz-go announces a topic only once it has seen it
	for kind, subscribe := range all {
		for _, brokers := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, %d brokers", kind, brokers), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startWithPrices(t, brokers)
					subscribe(t, c)
					c.ProduceText(t, "others", "not subscribed")
					c.Wait(t, kbrokertest.Group("billing").CaughtUp())
					c.ProduceText(t, "orders", "a book")
					expect.Equal(t, "the wait", unmet(t, c, kbrokertest.Group("billing").CaughtUp()), ordersAreUnread)
				})
			})
		}
	}
}

func TestWait_counts_the_subscription_of_a_member_that_is_joining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithPrices(t, 1, kbrokertest.Set("group.initial.rebalance.delay.ms", "3000"))
		c.ProduceText(t, "orders", "a book")
		testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit(),
			kgo.ConsumeTopics("prices", "orders"))
		c.Wait(t, kbrokertest.Group("billing").State("PreparingRebalance"))
		expect.Equal(t, "the wait", unmet(t, c, kbrokertest.Group("billing").CaughtUp()), ordersAreUnread)
	})
}

func TestWait_ignores_a_subscription_that_has_ended(t *testing.T) {
	setOffsets := func(t *testing.T, c *kbrokertest.Cluster) {
		c.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "prices", Offset: "end"})
	}
	for how, end := range map[string]func(*testing.T, *kbrokertest.Cluster){
		"a reset has removed the group": func(t *testing.T, c *kbrokertest.Cluster) { c.Reset(t); setOffsets(t, c) },
		"the group was deleted": func(t *testing.T, c *kbrokertest.Cluster) {
			c.DeleteGroup(t, "billing")
			setOffsets(t, c)
		},
		"a later consumer has read only prices": func(t *testing.T, c *kbrokertest.Cluster) {
			franzSubscriber(kgo.ConsumeTopics("prices"))(t, c)()
		},
		"a later consumer of the new protocol has read only prices": func(t *testing.T, c *kbrokertest.Cluster) {
			franzSubscriber(kgo.ConsumeTopics("prices"), kgo.ServerSideBalancer())(t, c)()
		},
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startWithPrices(t, 1, kbrokertest.Topic("orders", 1))
				subscribers()["classic"](t, c)()
				end(t, c)
				c.ProduceText(t, "orders", "a book")
				expect.Equal(t, "the wait", unmet(t, c, kbrokertest.Group("billing").CaughtUp()), "")
			})
		})
	}
}

func TestWait_a_subscription_alone_is_not_caught_up(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("prices", 1))
		subscribers()["classic"](t, c)()
		expect.Equal(t, "the wait", unmet(t, c, kbrokertest.Group("billing").CaughtUp()),
			"kbrokertest: group billing has no assignment or offsets yet")
	})
}

func TestWait_ignores_a_topic_that_a_pattern_matches_but_an_ACL_hides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithPrices(t, 1, kbrokertest.Set("allow.everyone.if.no.acl.found", "true"),
			kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
		c.ProduceText(t, "orders", "a book")
		cl := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
		acl := kadm.NewACLs().Topics("orders").Allow("User:other").Operations(kadm.OpAll).
			ResourcePatternType(kadm.ACLPatternLiteral)
		testkit.Must(kadm.NewClient(cl).CreateACLs(t.Context(), acl))

		leave := subscribers()["pattern"](t, c)
		expect.Equal(t, "the wait", unmet(t, c, kbrokertest.Group("billing").CaughtUp()), "")
		leave()
		expect.Equal(t, "the wait after the member has left", unmet(t, c, kbrokertest.Group("billing").CaughtUp()), "")
	})
}
