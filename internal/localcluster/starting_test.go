package localcluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// killedCluster returns a cluster with one record, whose brokers have all been killed.
func killedCluster(t *testing.T, brokers int) *localcluster.Cluster {
	c := start(t, localcluster.Spec{Brokers: brokers, InProcess: true})
	cl := client(t, c)
	testkit.Produce(t, cl, kgo.StringRecord("kept"))
	cl.Close()
	for id := 1; id <= brokers; id++ {
		testkit.Check(t, c.Kill(id))
	}
	return c
}

func wantState(t *testing.T, c *localcluster.Cluster, want string, ids ...int) {
	t.Helper()
	for _, id := range ids {
		if got := c.States()[id-1].State; got != want {
			t.Errorf("broker %d of %d is %s, want %s", id, c.Len(), got, want)
		}
	}
}

func TestCluster_Start_one_broker_at_a_time(t *testing.T) {
	for _, order := range [][]int{{1, 2}, {2, 1}, {1, 2, 3}, {3, 2, 1}, {4, 1, 2, 3}, {1, 5, 2, 4, 3}} {
		synctest.Test(t, func(t *testing.T) {
			c := killedCluster(t, len(order))
			for i, id := range order {
				testkit.Check(t, c.Start(testkit.Within(t, time.Minute), id))
				if i >= len(order)/2 {
					wantState(t, c, control.BrokerRunning, order[:i+1]...)
				}
			}
			if got := consume(t, client(t, c), 1); got != "kept" {
				t.Errorf("%v: the topic has %q", order, got)
			}
		})
	}
}

func TestCluster_a_broker_that_waits_for_a_majority_can_be_stopped_and_reset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := killedCluster(t, 3)
		for _, end := range []func(int) error{c.Kill, c.Stop} {
			testkit.Check(t, c.Start(t.Context(), 1))
			time.Sleep(time.Minute)
			wantState(t, c, control.BrokerStarting, 1)
			testkit.Check(t, c.Pause(1))
			testkit.Check(t, end(1))
			wantState(t, c, control.BrokerStopped, 1)
		}
		testkit.Check(t, c.Start(t.Context(), 1))
		testkit.Check(t, c.Reset(t.Context(), control.Replacement{}))
		wantState(t, c, control.BrokerRunning, 1, 2, 3)
		testkit.Check(t, killedCluster(t, 3).Start(t.Context(), 1)) // it is closed while the broker is starting
	})
}
