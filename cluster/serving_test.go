package cluster

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.RequireEqual(t, "calls of OnServing while the node is cut off", len(told), 0)

		net.cutOff(n.NodeID(), false)
		expect.Equal(t, "whether the node has a lease when OnServing is called", <-told, true)
	})
}
