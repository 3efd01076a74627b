package broker_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStart_logs_that_a_new_cluster_has_Kafkas_min_ISR(t *testing.T) {
	for _, c := range []struct {
		brokers int
		factor  string
		logged  bool
	}{{3, "2", true}, {3, "3", false}, {1, "2", false}} {
		synctest.Test(t, func(t *testing.T) {
			var lines testkit.Lines
			startCluster(t, localcluster.Spec{Brokers: c.brokers, Logger: lines.Logger(),
				Settings: map[string]string{"default.replication.factor": c.factor}})
			found := lines.Take("the new cluster has Kafka's default min.insync.replicas=1, whatever its number of brokers, " +
				"unless its first broker sets another value")
			expect.Equal(t, fmt.Sprintf("whether it is logged with %d brokers and factor %s", c.brokers, c.factor),
				len(found) > 0, c.logged)
		})
	}
}
