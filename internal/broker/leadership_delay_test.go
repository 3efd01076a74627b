package broker_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// catchUpTime is enough for a restarted broker to catch up and, without a delay, to get its partitions back.
const catchUpTime = 10 * time.Second

// startDelayedCluster starts three brokers with a leadership delay of 35 s, and checks that it doesn't apply yet.
func startDelayedCluster(t *testing.T) *localcluster.Cluster {
	c, cl := startCluster(t, localcluster.Spec{Brokers: 3, Flags: map[string][]string{"leadership-delay": {"35s"}}})
	cl.Close()
	wantAllCaughtUp(t, c)
	return c
}

func wantAllCaughtUp(t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	for id := 1; id <= c.Len(); id++ {
		wantResponse(t, c.Broker(id), "/caught-up", "200 caught up")
	}
}

func leaderOfOrders(c *localcluster.Cluster) int {
	return int(nodeOf(c.Broker(1)).Image().Partition("orders", 0).Leader)
}

func TestLeadershipDelay_a_restarted_broker_is_ready_but_leads_only_after_the_delay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startDelayedCluster(t)
		preferred := leaderOfOrders(c)
		testkit.Check(t, c.Stop(preferred))
		testkit.Check(t, c.Start(t.Context(), preferred))
		time.Sleep(30 * time.Second)

		wantResponse(t, c.Broker(preferred), "/ready", "200 ready")
		const reason = "503 not caught up: clients may still have this broker's previous address; --leadership-delay ends in "
		if got := get(t, c.Broker(preferred), "/caught-up"); !strings.HasPrefix(got, reason) {
			t.Errorf("GET /caught-up during the delay: got %q, want %q and a time", got, reason)
		}
		expect.Equal(t, "the restarted broker leads during the delay", leaderOfOrders(c) == preferred, false)

		time.Sleep(catchUpTime)
		wantAllCaughtUp(t, c)
		expect.Equal(t, "leader after the delay", leaderOfOrders(c), preferred)
	})
}

func TestLeadershipDelay_does_not_apply_after_a_full_restart(t *testing.T) {
	for late := 1; late <= 3; late++ {
		t.Run(fmt.Sprintf("broker %d stops and starts last", late), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startDelayedCluster(t)
				preferred, early := leaderOfOrders(c), []int{late%3 + 1, (late+1)%3 + 1}
				for _, id := range append(early, late) {
					testkit.Check(t, c.Stop(id))
				}

				var starting sync.WaitGroup
				for _, id := range early {
					starting.Go(func() { expect.ErrorIs(t, "start of a majority", c.Start(t.Context(), id), nil) })
				}
				starting.Wait()
				testkit.Check(t, c.Start(t.Context(), late))
				time.Sleep(catchUpTime)

				wantAllCaughtUp(t, c)
				expect.Equal(t, "leader after the restart", leaderOfOrders(c), preferred)
			})
		})
	}
}
