package cluster

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestNode_reports_when_its_lease_expires(t *testing.T) {
	n := runNode(t, newMem())
	ended := make(chan struct{}, 2)
	n.leaseChanged(false) // no function is set yet
	n.OnLeaseEnd(func() { ended <- struct{}{} })
	n.leaseChanged(true)
	n.leaseChanged(false)
	<-ended
	expect.Equal(t, "further calls for one expired lease", len(ended), 0)
}
