package reassign

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRun_changes_nothing_if_ACLs_hide_a_topic(t *testing.T) {
	f := newFakeCluster(4, 8)
	f.hidden, f.hiddenOn = "secret", 1
	const want = "only 8 of the cluster's 9 partitions (hidden: secret)"
	expect.ErrorContains(t, "decommission", f.run().decommission(t.Context(), []int32{1}), want)
	expect.ErrorContains(t, "rebalance", f.run().rebalance(t.Context()), want)
	expect.ErrorContains(t, "spread", f.spread(t.Context(), ""), want)
	testkit.Check(t, f.spread(t.Context(), "t")) // the hidden topic is not selected
	f.want(t, "1:8/8 2:8/0 3:8/0")
}

func TestDecommission_notices_a_hidden_topic_whose_only_replica_is_down(t *testing.T) {
	f := newFakeCluster(4, 2)
	f.hidden, f.hiddenOn = "secret", 4
	f.brokers[4] = false
	expect.ErrorContains(t, "decommission", f.run().decommission(t.Context(), []int32{4}),
		"only 2 of the cluster's 3 partitions.")
	if _, registered := f.brokers[4]; !registered {
		t.Error("broker 4 was unregistered")
	}
}

func TestDecommission_notices_a_hidden_topic_that_appears_during_the_evacuation(t *testing.T) {
	f := newFakeCluster(4, 2)
	f.before = once[*kmsg.AlterPartitionAssignmentsRequest](func() { f.hidden, f.hiddenOn = "secret", 1 })
	expect.ErrorContains(t, "decommission", f.run().decommission(t.Context(), []int32{1}), "(hidden: secret)")
	if !f.brokers[1] || len(f.configs) > 0 {
		t.Errorf("brokers %v, configs %v", f.brokers, f.configs)
	}
}
