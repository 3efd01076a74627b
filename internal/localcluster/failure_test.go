package localcluster

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCluster_fails_only_if_a_broker_ends_by_itself(t *testing.T) {
	c := testkit.Must(Start(t.Context(), Spec{Brokers: 3, InProcess: true}))
	defer c.Close()
	testkit.Check(t, c.Kill(1))
	testkit.Check(t, c.Start(t.Context(), 1))
	testkit.Check(t, c.Stop(2))
	testkit.Check(t, c.Start(t.Context(), 2))
	expect.RequireNoError(t, "the failure after a kill and a stop", c.Failure())

	testkit.Check(t, c.Broker(1).Kill()) // the cluster hasn't asked for this
	<-c.Failed()
	expect.ErrorContains(t, "the failure", c.Failure(), "broker 1: ")
}
