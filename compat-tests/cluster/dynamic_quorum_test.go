package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const formattedClusterID = "4L6g3nShT-eMCtK--X86sw"

// dynamicQuorum has combined nodes that are set up as in Kafka's manual (KIP-853), with IDs from 1.
type dynamicQuorum struct {
	proc.Cluster
	files []string // server.properties of each node
	ports []int    // controller port of each node
	tools string   // directory with links that have the names of Kafka's tools
}

func newDynamicQuorum(t *testing.T, nodes int) *dynamicQuorum {
	t.Helper()
	bin := proc.Binary(t)
	q := &dynamicQuorum{tools: t.TempDir()}
	for _, name := range []string{"kafka-storage", "kafka-metadata-quorum"} {
		testkit.Check(t, os.Symlink(bin, filepath.Join(q.tools, name)))
	}
	var servers []string
	for range nodes {
		q.ports = append(q.ports, controllerPort(t))
		servers = append(servers, fmt.Sprint("localhost:", q.ports[len(q.ports)-1]))
	}
	for i := range nodes {
		file := filepath.Join(t.TempDir(), "server.properties")
		b := proc.New(t, "--config", file)
		testkit.Check(t, os.WriteFile(file, fmt.Appendf(nil, `process.roles=broker,controller
node.id=%d
controller.quorum.bootstrap.servers=%s
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://%s,CONTROLLER://%s
log.dirs=%s
`, i+1, strings.Join(servers, ","), b.Addr, servers[i], b.Dir), 0o600))
		q.Nodes, q.files = append(q.Nodes, b), append(q.files, file)
	}
	return q
}

func (q *dynamicQuorum) run(t *testing.T, tool string, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), filepath.Join(q.tools, tool), args...).CombinedOutput()
	return string(out), err
}

func (q *dynamicQuorum) format(t *testing.T, node int, args ...string) {
	t.Helper()
	args = append([]string{"format", "--cluster-id", formattedClusterID, "--config", q.files[node]}, args...)
	if out, err := q.run(t, "kafka-storage", args...); err != nil {
		t.Fatalf("kafka-storage format: %v\n%s", err, out)
	}
}

// wantOneCluster checks that a record that was written through the first node is read through the last one.
func (q *dynamicQuorum) wantOneCluster(t *testing.T) {
	t.Helper()
	awaitWell(t, &q.Cluster)
	first := client(t, &proc.Cluster{Nodes: q.Nodes[:1]}, kgo.DefaultProduceTopic("t"))
	testkit.CreateTopic(t, first, "t", 1, 3)
	testkit.Produce(t, first, kgo.StringRecord("one cluster"))
	last := &proc.Cluster{Nodes: q.Nodes[len(q.Nodes)-1:]}
	if records := readAll(t, last, "t"); len(records) != 1 {
		t.Errorf("the last node has %d records", len(records))
	}
	if m, err := kadm.NewClient(client(t, last)).BrokerMetadata(t.Context()); err != nil ||
		m.Cluster != formattedClusterID || len(m.Brokers) != len(q.Nodes) {
		t.Errorf("the last node's metadata: got %+v, %v, want cluster %s with %d brokers", m, err, formattedClusterID,
			len(q.Nodes))
	}
}

func TestDynamicQuorum_with_initial_controllers(t *testing.T) {
	t.Parallel()
	q := newDynamicQuorum(t, 3)
	var initial []string
	for i, port := range q.ports {
		initial = append(initial, fmt.Sprintf("%d@localhost:%d:JEXY6aqzQY-32P5TStzaF%c", i+1, port, "AQg"[i]))
	}
	for i := range q.Nodes {
		q.format(t, i, "--initial-controllers", strings.Join(initial, ","))
	}
	proc.StartTogether(t, q.Nodes...)
	q.wantOneCluster(t)
}

func TestDynamicQuorum_grows_from_a_standalone_controller_and_changes_its_voters(t *testing.T) {
	t.Parallel()
	q := newDynamicQuorum(t, 4)
	q.format(t, 0, "--standalone")
	q.Nodes[0].Restart(t)
	quorum := func(says string, ok bool, args ...string) string {
		t.Helper()
		out, err := q.run(t, "kafka-metadata-quorum", append([]string{"--bootstrap-server", q.Nodes[0].Addr}, args...)...)
		if ok != (err == nil) || !strings.Contains(out, says) {
			t.Fatalf("kafka-metadata-quorum %v: want success=%t and %q, got error %v and:\n%s", args, ok, says, err, out)
		}
		return out
	}
	wantVoters := func(want ...int32) {
		t.Helper()
		if got := votersOf(t, &proc.Cluster{Nodes: q.Nodes[:1]}); !slices.Equal(got, want) {
			t.Fatalf("the voters are %v, want %v", got, want)
		}
	}
	for i := 1; i < len(q.Nodes); i++ {
		q.format(t, i, "--no-initial-controllers")
		q.Nodes[i].Restart(t)
		quorum(fmt.Sprint("Added controller ", i+1), true, "--command-config", q.files[i], "add-controller")
		wantVoters([]int32{1, 2, 3, 4}[:i+1]...)
	}
	q.wantOneCluster(t)

	// Node 1 bootstrapped the cluster, so it is most likely the active controller.
	described := quorum("Leader", true, "describe", "--replication")
	directory := func(id int) string {
		return regexp.MustCompile(`(?m)^` + strconv.Itoa(id) + `\s+(\S+)`).FindStringSubmatch(described)[1]
	}
	quorum("has the directory ID", false, "remove-controller", "-i", "1", "-d", directory(2))
	quorum("not registered", false, "remove-controller", "-i", "9", "-d", directory(2))
	quorum("DRY RUN", true, "remove-controller", "-i", "1", "-d", directory(1), "--dry-run")
	wantVoters(1, 2, 3, 4)
	quorum("Removed", true, "remove-controller", "--controller-id", "1", "--controller-directory-id", directory(1))
	wantVoters(2, 3, 4)
	awaitWell(t, &q.Cluster)
}

// With localhost, a broker used to call itself 127.0.0.1 and the others localhost.
func TestMetadata_has_the_same_addresses_from_every_broker(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: key})
	for _, b := range c.Nodes {
		b.With("--set", "listeners=PLAINTEXT://"+strings.Replace(b.Addr, "127.0.0.1", "localhost", 1))
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	addresses := map[string]bool{}
	for _, b := range c.Nodes {
		seed := client(t, &proc.Cluster{Nodes: []*proc.Broker{b}}).SeedBrokers()[0]
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), seed)
		testkit.Check(t, err)
		for _, b := range resp.Brokers {
			addresses[fmt.Sprint(b.NodeID, "@", b.Host, ":", b.Port)] = true
		}
	}
	if len(addresses) != 3 {
		t.Errorf("three brokers have the addresses %v", addresses)
	}
}
