package localcluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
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
