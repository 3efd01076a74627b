package status

import (
	"testing"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestStuckDeletionsAreOneProblemForEachBroker(t *testing.T) {
	got := describeStuckDeletions([]cluster.BrokerResult[[]cluster.StuckDeletion]{
		{Broker: 1, Err: cluster.ErrBrokerDown},
		{Broker: 2, Result: []cluster.StuckDeletion{{Dir: "/d/a-0", Cause: "not permitted"}, {Dir: "/d/b-0"}}},
		{Broker: 3}})
	problem := "broker 2 cannot delete old data in /d/a-0 (not permitted) and 1 other partition"
	expect.Equal(t, "problems", got,
		[]httpapi.Problem{{Kind: "stuck-deletion", Cause: problem, Remedy: stuckDeletionRemedy}})
}
