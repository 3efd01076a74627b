package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/freeport"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// apart is a cluster whose controllers are processes of their own.
type apart struct {
	controllers, brokers, all *proc.Cluster
}

// startApart starts the cluster with Kafka's settings alone, as the server.properties of nodes on one machine have
// them. Nodes 1 and up are controllers, nodes 11 and up are brokers, which also get brokerSettings.
func startApart(t *testing.T, controllers, brokers int, brokerSettings ...string) apart {
	t.Helper()
	bin := proc.Binary(t)
	var voters []string
	for i := range controllers {
		voters = append(voters, fmt.Sprintf("%d@localhost:%d", i+1, controllerPort(t)))
	}
	properties := func(id int, roles string, more ...string) string {
		lines := append([]string{"process.roles=" + roles, "node.id=" + strconv.Itoa(id),
			"controller.quorum.voters=" + strings.Join(voters, ","), "controller.listener.names=CONTROLLER"}, more...)
		return testkit.TempFile(t, "server.properties", strings.Join(lines, "\n"))
	}
	c := apart{&proc.Cluster{}, &proc.Cluster{}, &proc.Cluster{}}
	for i := range controllers {
		_, port, _ := strings.Cut(voters[i], "localhost")
		b := proc.StartOther(t, []string{bin, "--data-dir", "{dir}", "--http", "{addr}", "--config",
			properties(i+1, "controller", "listeners=CONTROLLER://"+port)})
		b.HTTP = b.Addr
		c.controllers.Nodes = append(c.controllers.Nodes, b)
	}
	for i := range brokers {
		c.brokers.Nodes = append(c.brokers.Nodes, proc.New(t, "--config", properties(i+11, "broker", brokerSettings...)))
	}
	c.all.Nodes = slices.Concat(c.controllers.Nodes, c.brokers.Nodes)
	proc.StartTogether(t, c.brokers.Nodes...)
	awaitWell(t, c.all)
	return c
}

// controllerPort returns a free port for a controller. The one for gossip, which is derived from it, is free, too.
func controllerPort(t *testing.T) int {
	t.Helper()
	port, err := freeport.WithOffset(t.Context(), 7946-9093)
	testkit.Check(t, err)
	return port
}

// Every controller and every broker ends, killed or stopped, and comes back, while a client writes.
func TestControllers_that_are_no_brokers(t *testing.T) {
	t.Parallel()
	c := startApart(t, 3, 3)
	cl := client(t, c.brokers)
	adm := kadm.NewClient(cl)
	testkit.CreateTopic(t, cl, "t", 6, 3)
	known, err := adm.BrokerMetadata(t.Context())
	if err != nil || !slices.Equal(known.Brokers.NodeIDs(), []int32{11, 12, 13}) {
		t.Errorf("clients are told of the brokers %v, %v", known.Brokers.NodeIDs(), err)
	}
	if voters := votersOf(t, c.brokers); !slices.Equal(voters, []int32{1, 2, 3}) {
		t.Errorf("the voters are %v", voters)
	}
	l := startLoad(t, c.brokers, "t")
	for i, b := range c.all.Nodes {
		l.awaitMore(t, 200)
		if i%2 == 0 {
			b.Kill()
		} else {
			stop(t, b)
		}
		l.awaitMore(t, 200)
		b.Restart(t)
		awaitWell(t, c.all)
	}
	l.check(t, c.brokers)
	wantStatus(t, c.controllers.Nodes[0], 0, "controller node", "1 active", "11 active observer")
	if out, err := c.controllers.Nodes[0].Command(t, "healthcheck", c.controllers.Nodes[0].HTTP); err != nil {
		t.Errorf("healthcheck of a controller: %v\n%s", err, out)
	}
}

// Where there is a single controller, brokers vote, too, so that they go on without it.
func TestControllers_the_only_one_ends(t *testing.T) {
	t.Parallel()
	c := startApart(t, 1, 3)
	testkit.CreateTopic(t, client(t, c.brokers), "t", 3, 3)
	l := startLoad(t, c.brokers, "t")
	c.controllers.Nodes[0].Kill()
	l.awaitMore(t, 3000) // for longer than a lease lasts
	c.controllers.Nodes[0].Restart(t)
	awaitWell(t, c.all)
	l.check(t, c.brokers)
}

func TestControllers_a_new_cluster_takes_the_min_ISR_of_its_first_broker(t *testing.T) {
	t.Parallel()
	c := startApart(t, 1, 3, "min.insync.replicas=2")
	cl := client(t, c.brokers)
	testkit.CreateTopic(t, cl, "t", 1, 3)

	configs, err := kadm.NewClient(cl).DescribeTopicConfigs(t.Context(), "t")
	testkit.Check(t, err)
	testkit.Check(t, configs[0].Err)
	values := map[string]string{}
	for _, config := range configs[0].Configs {
		values[config.Key] = config.MaybeValue()
	}
	expect.Equal(t, "the topic's min.insync.replicas", values["min.insync.replicas"], "2")
	for _, b := range c.brokers.Nodes {
		expect.Equal(t, "whether a broker warns of its value", strings.Contains(b.Output(), "has no effect"), false)
	}
}

// votersOf returns the voters of the metadata quorum as kafka-metadata-quorum shows them, sorted.
func votersOf(t *testing.T, c *proc.Cluster) (voters []int32) {
	t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = append(req.Topics, topic)
	ctx := testkit.Within(t, patience)
	resp, err := req.RequestWith(ctx, client(t, c))
	if err != nil || len(resp.Nodes) == 0 {
		t.Fatalf("DescribeQuorum: got %+v, %v, want a response with nodes", resp, err)
	}
	for _, v := range resp.Topics[0].Partitions[0].CurrentVoters {
		voters = append(voters, v.ReplicaID)
	}
	slices.Sort(voters)
	return voters
}
