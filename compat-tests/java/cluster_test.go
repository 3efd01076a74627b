package java

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// clusterPatience is how long tests wait for a cluster.
const clusterPatience = 60 * time.Second

// clusterTools are three brokers, and a JVM that runs Kafka's tools against them.
type clusterTools struct {
	*proc.Cluster
	*jvm
}

func startClusterTools(t *testing.T, names ...string) clusterTools {
	t.Helper()
	testkit.NeedPrograms(t, "java", "mvn")
	var steps []step
	for _, name := range names {
		steps = append(steps, step{tool: name})
	}
	all := findTools(t, []script{{steps: steps}})
	// With the default of 2, kafka-topics lists partitions with one replica as below the minimum, although they can be
	// written.
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set", "default.replication.factor=3",
		"--set", "min.insync.replicas=1", "--set", "auto.leader.rebalance.enable=false"}})
	return clusterTools{c, startJVM(t, "kbroker", all, c.Addrs(), c.Nodes[0].Dir)}
}

// tool runs a tool that must succeed, and returns what it printed.
func (c clusterTools) tool(t *testing.T, name string, args ...string) string {
	t.Helper()
	r, err := c.do(step{line: name + " " + strings.Join(args, " "), tool: name, args: args})
	if err != nil {
		t.Fatal(err)
	}
	if r.Exit != 0 {
		t.Fatalf("%s %v ended with %d:\n%s%s", name, args, r.Exit, r.Out, r.Err)
	}
	return r.Out
}

func (c clusterTools) await(t *testing.T, wanted func(s httpapi.ClusterStatus) error) {
	t.Helper()
	if err := c.Await(t.Context(), clusterPatience, wanted); err != nil {
		t.Fatal(err)
	}
}

var describedPartition = regexp.MustCompile(
	`Topic: (\S+)\s+Partition: (\d+)\s+Leader: (\S+)\s+Replicas: (\S*)\s+Isr: (\S*)`)

// described returns the partitions that kafka-topics lists, each as "topic-partition leader replicas isr".
func described(out string) (all []string) {
	for _, m := range describedPartition.FindAllStringSubmatch(out, -1) {
		all = append(all, strings.Join(m[1:], " "))
	}
	slices.Sort(all)
	return all
}

// told returns the partitions with one kind of problem in a cluster status, in the same form.
func told(s httpapi.ClusterStatus, in func(p httpapi.PartitionStatus) bool) (all []string) {
	numbers := func(ids []int32) string {
		var texts []string
		for _, id := range ids {
			texts = append(texts, strconv.Itoa(int(id)))
		}
		return strings.Join(texts, ",")
	}
	for _, p := range s.Unhealthy {
		if in(p) {
			leader := strconv.Itoa(int(p.Leader))
			if p.Leader < 0 {
				leader = "none"
			}
			all = append(all, fmt.Sprintf("%s %d %s %s %s", p.Topic, p.Partition, leader, numbers(p.Replicas), numbers(p.ISR)))
		}
	}
	slices.Sort(all)
	return all
}

// TestCluster_REPL_05_REPL_06_tools_and_status_agree compares kafka-topics and kafka-metadata-quorum with kbroker
// cluster status: while all brokers run, while one is gone, and after it is back.
func TestCluster_REPL_05_REPL_06_tools_and_status_agree(t *testing.T) {
	t.Parallel()
	c := startClusterTools(t, "kafka-topics", "kafka-metadata-quorum")
	c.tool(t, "kafka-topics", "--create", "--topic", "three", "--partitions", "6", "--replication-factor", "3")
	c.tool(t, "kafka-topics", "--create", "--topic", "strict", "--partitions", "2", "--replication-factor", "3",
		"--config", "min.insync.replicas=3")
	c.tool(t, "kafka-topics", "--create", "--topic", "single", "--replica-assignment", "3,1,3")
	agree := func(under, short, offline int) {
		t.Helper()
		s, err := c.Nodes[0].Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if p := s.Partitions; p.UnderReplicated != under || p.UnderMinISR != short || p.Offline != offline || p.Total != 11 {
			t.Errorf("the status has the partitions %+v, want %d under-replicated, %d under min ISR, %d offline", p, under,
				short, offline)
		}
		for flag, in := range map[string]func(httpapi.PartitionStatus) bool{
			"--under-replicated-partitions": func(p httpapi.PartitionStatus) bool { return p.UnderReplicated },
			"--under-min-isr-partitions":    func(p httpapi.PartitionStatus) bool { return p.UnderMinISR },
			"--unavailable-partitions":      func(p httpapi.PartitionStatus) bool { return p.Offline },
		} {
			out := c.tool(t, "kafka-topics", "--describe", flag)
			if got, want := described(out), told(s, in); !slices.Equal(got, want) {
				t.Errorf("%s lists\n%s\nthe status has\n%s\nof\n%s", flag, strings.Join(got, "\n"), strings.Join(want, "\n"), out)
			}
		}

		out := c.tool(t, "kafka-metadata-quorum", "--bootstrap-server", c.Nodes[0].Addr, "describe", "--status")
		number := func(name string) int64 {
			m := regexp.MustCompile(`(?m)^` + name + `:\s+(-?\d+)`).FindStringSubmatch(out)
			if m == nil {
				t.Fatalf("there is no %s in\n%s", name, out)
			}
			n, _ := strconv.ParseInt(m[1], 10, 64)
			return n
		}
		if leader, epoch := number("LeaderId"), number("LeaderEpoch"); leader != int64(s.Controller) ||
			epoch != int64(s.Quorum.LeaderEpoch) {
			t.Errorf("kafka-metadata-quorum has the leader %d and its epoch %d, the status %d and %d", leader, epoch,
				s.Controller, s.Quorum.LeaderEpoch)
		}
		if high := number("HighWatermark"); high < s.Quorum.HighWatermark {
			t.Errorf("kafka-metadata-quorum is at %d, the status was at %d before", high, s.Quorum.HighWatermark)
		}
		if n := strings.Count(out, `"id"`); n != len(s.Quorum.Voters)+len(s.Quorum.Observers) {
			t.Errorf("kafka-metadata-quorum lists %d nodes, the status %d voters and %d observers:\n%s", n,
				len(s.Quorum.Voters), len(s.Quorum.Observers), out)
		}
		out = c.tool(t, "kafka-metadata-quorum", "--bootstrap-server", c.Nodes[0].Addr, "describe", "--replication")
		roles := map[string]string{}
		for _, line := range strings.Split(strings.TrimSpace(out), "\n")[1:] {
			f := strings.Fields(line)
			roles[f[0]] = f[len(f)-1]
		}
		for _, n := range s.Nodes {
			want := map[string]string{httpapi.RoleController: "Leader", httpapi.RoleVoter: "Follower",
				httpapi.RoleObserver: "Observer"}[n.Role]
			if got := roles[strconv.Itoa(int(n.ID))]; got != want {
				t.Errorf("kafka-metadata-quorum says that node %d is %q, the status %q:\n%s", n.ID, got, n.Role, out)
			}
		}
	}
	if err := c.AwaitWell(t.Context(), clusterPatience); err != nil {
		t.Fatal(err)
	}
	agree(0, 0, 0)
	c.Nodes[2].Kill()
	c.await(t, func(s httpapi.ClusterStatus) error {
		if s.Partitions.UnderReplicated < 8 || s.Controller < 0 || s.Controller == 3 {
			return fmt.Errorf("%+v, controller %d", s.Partitions, s.Controller)
		}
		return nil
	})
	s, err := c.Nodes[0].Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	agree(s.Partitions.UnderReplicated, s.Partitions.UnderMinISR, 2)
	if s.Partitions.UnderMinISR < 2 {
		t.Errorf("%d partitions are under min ISR, the two of a topic that wants three in sync among them",
			s.Partitions.UnderMinISR)
	}
	c.Nodes[2].Restart(t)
	if err := c.AwaitWell(t.Context(), clusterPatience); err != nil {
		t.Fatal(err)
	}
	agree(0, 0, 0)
}

// TestCluster_REPL_07_REPL_08_tools_move_leaders_and_replicas runs kafka-leader-election and kafka-reassign-partitions,
// and checks their output and their effect.
func TestCluster_REPL_07_REPL_08_tools_move_leaders_and_replicas(t *testing.T) {
	t.Parallel()
	c := startClusterTools(t, "kafka-topics", "kafka-leader-election", "kafka-reassign-partitions")
	c.tool(t, "kafka-topics", "--create", "--topic", "t", "--replica-assignment", "3:1,3:2")
	c.Nodes[2].Kill()
	c.await(t, func(s httpapi.ClusterStatus) error {
		if s.Partitions.UnderReplicated != 2 || s.Partitions.Offline != 0 {
			return fmt.Errorf("%+v", s.Partitions)
		}
		return nil
	})
	c.Nodes[2].Restart(t)
	if err := c.AwaitWell(t.Context(), clusterPatience); err != nil {
		t.Fatal(err)
	}
	want := func(what string, partitions ...string) {
		t.Helper()
		out := c.tool(t, "kafka-topics", "--describe", "--topic", "t")
		var got []string
		for _, p := range described(out) {
			f := strings.Fields(p)
			isr := strings.Split(f[4], ",")
			slices.Sort(isr)
			got = append(got, strings.Join([]string{f[2], f[3], strings.Join(isr, ",")}, " "))
		}
		if !slices.Equal(got, partitions) {
			t.Errorf("%s: leader, replicas and ISR are %q, want %q:\n%s", what, got, partitions, out)
		}
	}
	want("the leader was killed", "1 3,1 1,3", "2 3,2 2,3")
	if out := c.tool(t, "kafka-leader-election", "--election-type", "preferred",
		"--all-topic-partitions"); !strings.Contains(out,
		"Successfully completed leader election (PREFERRED) for partitions t-0, t-1") &&
		!strings.Contains(out, "t-1, t-0") {
		t.Errorf("kafka-leader-election says\n%s", out)
	}
	want("preferred leaders were elected", "3 3,1 1,3", "3 3,2 2,3")

	plan := filepath.Join(c.dir, "plan.json")
	if _, err := c.do(step{file: "plan.json",
		input: `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["any","any"]},{"topic":"t","partition":1,"replicas":[2,1,3],"log_dirs":["any","any","any"]}]}`}); err != nil {
		t.Fatal(err)
	}
	if out := c.tool(t, "kafka-reassign-partitions", "--reassignment-json-file", plan, "--execute", "--throttle",
		"100000000"); !strings.Contains(out, "Successfully started partition reassignments for t-0,t-1") {
		t.Errorf("--execute says\n%s", out)
	}
	var out string
	testkit.Eventually(t, clusterPatience, func() error {
		out = c.tool(t, "kafka-reassign-partitions", "--reassignment-json-file", plan, "--verify")
		if strings.Contains(out, "Reassignment of partition t-0 is completed.") &&
			strings.Contains(out, "Reassignment of partition t-1 is completed.") {
			return nil
		}
		return fmt.Errorf("--verify says\n%s", out)
	})
	if !strings.Contains(out, "Clearing broker-level throttles") {
		t.Errorf("--verify says\n%s", out)
	}
	if err := c.AwaitWell(t.Context(), clusterPatience); err != nil {
		t.Fatal(err)
	}
	s, err := c.Nodes[0].Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	replicas := map[int32]int{}
	for _, n := range s.Nodes {
		replicas[n.ID] = n.Replicas
	}
	if replicas[1] != 2 || replicas[2] != 2 || replicas[3] != 1 {
		t.Errorf("the status has %v replicas", replicas)
	}
	if out := c.tool(t, "kafka-reassign-partitions", "--list"); !strings.Contains(out,
		"No partition reassignments found.") {
		t.Errorf("--list says\n%s", out)
	}
}
