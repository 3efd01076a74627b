package cluster

import "testing"

func TestNode_reports_when_its_lease_expires(t *testing.T) {
	n := runNode(t, newMem())
	ended := make(chan struct{}, 2)
	n.leaseChanged(false) // no function is set yet
	n.OnLeaseEnd(func() { ended <- struct{}{} })
	n.leaseChanged(true)
	n.leaseChanged(false)
	<-ended
	if len(ended) > 0 {
		t.Error("it said so twice")
	}
}
