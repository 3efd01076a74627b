package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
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
		if again := net.controller(t); again != c || c.Quorum().LeaderEpoch != epoch || c.Image().Index != index {
			t.Errorf("controller %d in epoch %d at %d, before %d in %d at %d", again.NodeID(), c.Quorum().LeaderEpoch,
				c.Image().Index, c.NodeID(), epoch, index)
		}
	})
}

// False news that a broker is gone fences it for less than half a second.
func TestSupervisor_a_false_alarm_fences_a_broker_only_briefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, other := threeAndController(t)
		began := time.Now()
		c.Lost(quorum.ProcessExit{Node: other.NodeID()})
		awaitImage(t, c, "fenced", func(img *metadata.Image) bool { return img.Broker(other.NodeID()).Fenced })
		awaitImage(t, other, "fenced and back", func(img *metadata.Image) bool { // later than the controller
			return other.ControllerCounts().Fencings > 0 && !img.Broker(other.NodeID()).Fenced
		})
		if took := time.Since(began); took > 500*time.Millisecond { // on synctest's clock
			t.Errorf("back after %v", took)
		}
		counts := other.ControllerCounts()
		if counts.Fencings != 1 || counts.Unfencings < 1 || counts.ActiveController != c.NodeID() ||
			counts.ControllerElections != 1 {
			t.Errorf("counted %+v", counts)
		}
	})
}
