package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// Every node gets the false news that the controller is gone. The controller continues in the same term, and no
// broker is fenced.
func TestFastElection_a_false_alarm_changes_nothing(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		three(t, net)
		c := net.controller(t)
		time.Sleep(5 * time.Second)
		epoch, index := c.Quorum().LeaderEpoch, c.Image().Index

		for _, n := range net.nodes { // one after the other, so that the others still hear the leader
			if n != c {
				n.Lost(quorum.ProcessExit{Node: c.NodeID()})
				time.Sleep(300 * time.Millisecond)
			}
		}
		time.Sleep(3 * time.Second)

		expect.Equal(t, "controller after the false alarm", net.controller(t).NodeID(), c.NodeID())
		expect.Equal(t, "controller epoch after the false alarm", c.Quorum().LeaderEpoch, epoch)
		expect.Equal(t, "metadata index after the false alarm", c.Image().Index, index)
	})
}

// False news that a broker is gone fences it for less than half a second.
func TestSupervisor_a_false_alarm_fences_a_broker_only_briefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, other := threeAndController(t)
		began := time.Now()
		c.Lost(quorum.ProcessExit{Node: other.NodeID()})
		awaitFenced(t, c, other.NodeID())
		awaitImage(t, other, "the broker unfenced again", func(img *metadata.Image) bool { // later than the controller
			return other.ControllerCounts().Fencings > 0 && !img.Broker(other.NodeID()).Fenced
		})
		if took := time.Since(began); took > 500*time.Millisecond { // on synctest's clock
			t.Errorf("time until the broker is unfenced again: got %v, want at most 500ms", took)
		}

		counts := other.ControllerCounts()
		expect.Equal(t, "fencings", counts.Fencings, 1)
		if counts.Unfencings < 1 {
			t.Errorf("unfencings: got %d, want at least 1", counts.Unfencings)
		}
		expect.Equal(t, "active controller", counts.ActiveController, c.NodeID())
		expect.Equal(t, "controller elections", counts.ControllerElections, 1)
	})
}
