package cluster

import (
	"sync"
	"testing"
)

// A broker that reported ready without a lease would reject the first records of a new cluster.
func TestAwaitUnfenced_returns_only_when_the_broker_may_lead(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		var nodes []*testNode
		for id := int32(1); id <= 3; id++ {
			nodes = append(nodes, net.start(t, id, newMem(), 1, 2, 3))
		}

		var all sync.WaitGroup
		for _, node := range nodes {
			all.Go(func() {
				<-node.Ready()
				if err := node.AwaitUnfenced(t.Context()); err != nil {
					t.Errorf("AwaitUnfenced of broker %d: %v", node.NodeID(), err)
				} else if !node.mayLead() {
					t.Errorf("broker %d has no lease after AwaitUnfenced", node.NodeID())
				}
			})
		}
		all.Wait()
	})
}
