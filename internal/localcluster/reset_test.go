package localcluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// After a reset, only the initial topics exist and all brokers are reachable, whatever their previous state. Clients
// that are still running reconnect automatically.
func TestCluster_Reset(t *testing.T) {
	for name, before := range map[string]func(*localcluster.Cluster) error{
		"all run":       func(*localcluster.Cluster) error { return nil },
		"one is killed": func(c *localcluster.Cluster) error { return c.Kill(c.Len()) },
		"a majority is killed": func(c *localcluster.Cluster) error {
			for id := 2; id <= c.Len(); id++ {
				if err := c.Kill(id); err != nil {
					return err
				}
			}
			return nil
		},
		"all are stopped": func(c *localcluster.Cluster) error {
			for id := 1; id <= c.Len(); id++ {
				if err := c.Stop(id); err != nil {
					return err
				}
			}
			return nil
		},
		"one is paused":  func(c *localcluster.Cluster) error { return c.Pause(1) },
		"one is cut off": func(c *localcluster.Cluster) error { return c.CutOff(c.Len(), control.FromAll) },
	} {
		for _, n := range []int{1, 3} {
			t.Run(fmt.Sprint(name, ", brokers=", n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := start(t, localcluster.Spec{Brokers: n, InProcess: true})
					cl := client(t, c)
					for round := range 3 {
						testkit.Produce(t, cl, kgo.StringRecord("before"))
						testkit.Check(t, before(c))
						began := time.Now()
						testkit.Check(t, c.Reset(t.Context(), control.Replacement{}))
						if took := time.Since(began); took > time.Second { // on synctest's clock
							t.Errorf("round %d: the reset waited for %v", round, took)
						}
						for _, s := range c.States() {
							if s.State != control.BrokerRunning {
								t.Errorf("round %d: broker %d is %q", round, s.ID, s.State)
							}
						}
						after := fmt.Sprint("after ", round)
						testkit.Produce(t, cl, kgo.StringRecord(after))
						if got := consume(t, client(t, c, n), 1); got != after {
							t.Errorf("round %d: there is %q", round, got)
						}
					}
				})
			})
		}
	}
}

// A broker that is started after a reset has the same state about former clients as the other brokers.
func TestCluster_Reset_is_remembered_by_brokers_that_start_later(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, localcluster.Spec{Brokers: 3, InProcess: true})
		ids := func(topic string) string {
			topics, err := c.Control().CreateTopics(t.Context(), []control.NewTopic{{Name: topic}})
			testkit.Check(t, err)
			return topics[0].ID
		}
		before := ids("made")
		testkit.Check(t, c.Reset(t.Context(), control.Replacement{}))
		for id := 1; id <= 3; id++ { // each of them may become the controller
			testkit.Check(t, c.Stop(id))
			testkit.Check(t, c.Start(t.Context(), id))
		}
		if after := ids("made"); after != before {
			t.Errorf("the topic's id was %s and is %s", before, after)
		}
		if other := ids("other"); other == before || strings.Trim(other, "A") == "" {
			t.Errorf("another topic has the id %s", other)
		}
	})
}

// BenchmarkReset measures resets of clusters that contain data.
func BenchmarkReset(b *testing.B) {
	for _, n := range []int{1, 3, 5} {
		b.Run(fmt.Sprintf("brokers=%d", n), func(b *testing.B) {
			c := start(b, localcluster.Spec{Brokers: n})
			cl := client(b, c)
			for b.Loop() {
				b.StopTimer()
				testkit.Produce(b, cl, kgo.StringRecord("a"))
				b.StartTimer()
				if err := c.Reset(b.Context(), control.Replacement{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// A broker that served clients earlier would show them a snapshot's groups before the reset has cleared and restored
// their members.
func TestCluster_Reset_serves_no_client_before_it_has_finished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, localcluster.Spec{Brokers: 3, InProcess: true})
		testkit.Check(t, c.Kill(3))
		pinged := make(chan error, 1)
		finish := func(context.Context, control.EndedState) (control.Kept, error) {
			cl := client(t, c, 3)
			go func() { pinged <- cl.Ping(t.Context()) }()
			time.Sleep(500 * time.Millisecond)
			expect.Equal(t, "the responses of the restarted broker during the reset", len(pinged), 0)
			return control.Kept{}, nil
		}
		testkit.Check(t, c.Reset(t.Context(), control.Replacement{Finish: finish}))
		testkit.Check(t, <-pinged)
	})
}

// On a busy machine, librdkafka's heartbeat can time out during a reset. It then closes only that connection.
func TestCluster_Reset_withholds_records_from_a_member_that_timed_out_during_it(t *testing.T) {
	for took, wantWithheld := range map[time.Duration]bool{3 * time.Second: true, 0: false} {
		t.Run(fmt.Sprint("the reset takes ", took), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, localcluster.Spec{Brokers: 1, InProcess: true})
				heartbeats := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
				joinByHand(t, heartbeats)
				testkit.Must(c.Snapshot(t.Context())) // the member is long-lived
				finish := func(context.Context, control.EndedState) (control.Kept, error) {
					time.Sleep(took)
					heartbeats.Close()
					return control.Kept{}, nil
				}
				testkit.Check(t, c.Reset(t.Context(), control.Replacement{Finish: finish}))
				synctest.Wait() // the broker notices the closed connection

				fetches := client(t, c)
				testkit.Produce(t, fetches, kgo.StringRecord("a book"))
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				expect.Equal(t, "the record is withheld", fetches.PollFetches(ctx).NumRecords() == 0, wantWithheld)
			})
		})
	}
}

// joinByHand makes cl the member of a KIP-848 group that reads the topic orders.
func joinByHand(t *testing.T, cl *kgo.Client) {
	t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.RebalanceTimeoutMillis = "billing", "a member", 60_000
	r.SubscribedTopicNames, r.Topics = []string{"orders"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for range 2 { // it joins, and acknowledges its epoch
		resp := testkit.Must(r.RequestWith(t.Context(), cl))
		testkit.Check(t, kerr.ErrorForCode(resp.ErrorCode))
		r.MemberEpoch, r.Topics = resp.MemberEpoch, nil
	}
}
