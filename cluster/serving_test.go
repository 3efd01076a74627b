package cluster

import (
	"testing"
	"time"
)

// Those who wait for a leader look again when a node says that it serves: by then it may lead.
func TestNode_OnServing_reports_a_renewed_lease(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		three(t, net)
		n := net.nodes[3]
		if net.controller(t) == n {
			n = net.nodes[2]
		}
		told := make(chan bool, 100)
		n.OnServing(func() { told <- n.mayLead() })
		net.cutOff(n.NodeID(), true)
		for n.mayLead() {
			time.Sleep(100 * time.Millisecond)
		}
		if len(told) > 0 {
			t.Fatal("told before the lease ended")
		}
		net.cutOff(n.NodeID(), false)
		if !<-told {
			t.Error("told before it may lead")
		}
	})
}
