package cluster

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func startFour(t *testing.T, args ...string) *proc.Cluster {
	t.Helper()
	return proc.StartCluster(t, proc.ClusterConfig{Nodes: 4, Key: key, Args: args})
}

// produceRandom writes incompressible records, one per batch.
func produceRandom(t *testing.T, cl *kgo.Client, records, bytes int) {
	t.Helper()
	for range records {
		value := make([]byte, bytes)
		_, _ = rand.Read(value)
		testkit.Produce(t, cl, kgo.SliceRecord(value))
	}
}

func TestCommands_of_a_user_whose_ACLs_hide_a_topic(t *testing.T) {
	t.Parallel()
	c := startFour(t, "--user", "admin:admins-secret", "--user", "ops:ops-secret", "--set", "super.users=User:admin",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	cl := client(t, c, kgo.SASL(scram.Auth{User: "admin", Pass: "admins-secret"}.AsSha256Mechanism()))
	testkit.CreateTopic(t, cl, "visible", 4, 3)
	testkit.CreateTopic(t, cl, "secret", 4, 1)
	for _, acls := range []*kadm.ACLBuilder{kadm.NewACLs().Clusters(), kadm.NewACLs().Topics("visible")} {
		testkit.Must(kadm.NewClient(cl).CreateACLs(t.Context(),
			acls.Allow("User:ops").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)))
	}
	awaitWell(t, c)
	first, asOps := c.Nodes[0], []string{"--user", "ops:ops-secret"}
	for _, command := range [][]string{{"decommission", "4"}, {"rebalance"}} {
		clusterCommand(t, first, false, "only 4 of the cluster's 8 partitions (hidden: secret)", append(command, asOps...)...)
	}
	// Status and backups don't use the Kafka protocol, and cover every topic.
	clusterCommand(t, first, true, "partitions  8,", append([]string{"status"}, asOps...)...)
	store, restored := t.TempDir(), t.TempDir()
	for _, command := range [][]string{append([]string{"backup", store, "--http", first.HTTP}, asOps...),
		{"restore", store, "--standalone", "--data-dir", restored}} {
		if out, err := first.Command(t, command...); err != nil {
			t.Fatalf("kbroker %v: %v\n%s", command, err, out)
		}
	}
	if found := testkit.Must(filepath.Glob(filepath.Join(restored, "secret-*"))); len(found) != 4 {
		t.Errorf("the backup has the hidden partitions %v", found)
	}
}

func TestDecommission_does_not_push_brokers_over_their_disk_budget(t *testing.T) {
	t.Parallel()
	// 56 records of 256 KiB fill each broker's 16 MiB to two thirds.
	const records, recordBytes = 56, 256 << 10
	c := startFour(t, "--disk-budget", "16MiB", "--disk-budget-soft", "85")
	cl := client(t, c, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	testkit.CreateTopic(t, cl, "t", 4, 3, "segment.bytes=1048576")
	clusterCommand(t, c.Nodes[0], true, "The cluster is balanced", "rebalance")
	produceRandom(t, cl, records, recordBytes)
	clusterCommand(t, c.Nodes[0], false, "too little capacity", "decommission", "4")
	if got := len(readAll(t, c, "t")); got != records {
		t.Errorf("%d of %d records are left", got, records)
	}

	produceRandom(t, cl, records/2, recordBytes)
	await(t, c, func(s httpapi.ClusterStatus) error {
		for _, n := range s.Nodes {
			if n.Cordoned || n.DeletedEarlyBytes == 0 {
				return fmt.Errorf("broker %d: %+v", n.ID, n)
			}
		}
		return nil
	})
	out, _ := c.Nodes[0].Command(t, "status", c.Nodes[0].HTTP)
	if !strings.Contains(out, "brokers 1, 2, 3, 4 have deleted") {
		t.Errorf("status:\n%s", out)
	}
}

func TestDecommission_of_two_brokers_at_once_removes_one_and_leaves_no_cordon(t *testing.T) {
	t.Parallel()
	c := startFour(t)
	testkit.CreateTopic(t, client(t, c), "t", 8, 3)
	awaitWell(t, c)
	var commands sync.WaitGroup
	outputs := make([]string, 2)
	for i, id := range []string{"3", "4"} {
		commands.Go(func() { outputs[i], _ = c.Nodes[0].Command(t, "cluster", "decommission", id, c.Nodes[0].HTTP) })
	}
	commands.Wait()
	if all := strings.Join(outputs, "\n"); strings.Count(all, "is decommissioned.") != 1 {
		t.Fatalf("the commands printed:\n%s", all)
	}
	await(t, &proc.Cluster{Nodes: c.Nodes[:2]}, func(s httpapi.ClusterStatus) error {
		if len(s.Nodes) != 3 || s.Nodes[2].Cordoned || s.Nodes[2].Replicas != 8 {
			return fmt.Errorf("the brokers are %+v", s.Nodes)
		}
		return nil
	})
}
