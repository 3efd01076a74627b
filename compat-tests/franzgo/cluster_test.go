package franzgo

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

// clusterRecords is how many records kgo's big tests write to a cluster in CI. $KGO_TEST_RECORDS overrides it.
const clusterRecords = 20000

func startCluster(t *testing.T) *proc.Cluster {
	t.Helper()
	return proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: "a key of the tests' own",
		Args: []string{"--set", "default.replication.factor=3", "--set", "min.insync.replicas=2",
			"--set", kgoDeliveryLimit}})
}

func records() int {
	if n, err := strconv.Atoi(os.Getenv("KGO_TEST_RECORDS")); err == nil {
		return n
	}
	return clusterRecords
}

// TestKgoSuite_ACC_01_REPL_01_cluster runs franz-go's own tests against three brokers, with three replicas of
// everything.
func TestKgoSuite_ACC_01_REPL_01_cluster(t *testing.T) {
	t.Parallel()
	suite := buildKgoSuite(t)
	c := startCluster(t)
	testkit.Check(t, suite.run(t.Context(), c.Addrs(), 3, records()))
	if err := c.AwaitWell(t.Context(), time.Minute); err != nil {
		t.Error(err)
	}
}
