package posted

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// zooKeeperClasspath returns the libraries of ZooKeeper's server.
func zooKeeperClasspath(t *testing.T) string {
	t.Helper()
	return proc.MavenClasspath(t, "org.apache.zookeeper:zookeeper:3.8.4", "io.dropwizard.metrics:metrics-core:4.1.12.1",
		"org.xerial.snappy:snappy-java:1.1.10.5")
}

// installZooKeeper runs TestZooKeeperIsInstalled before the namespaces are entered, because they reach no network.
func installZooKeeper() {
	cmd := exec.CommandContext(context.Background(), os.Args[0], "-test.run=^TestZooKeeperIsInstalled$")
	cmd.Env = append(os.Environ(), scratchVariable+"="+os.DevNull)
	_ = cmd.Run() // if it fails, the tests skip and say why
}

func TestZooKeeperIsInstalled(t *testing.T) {
	if jars, _ := filepath.Glob(zooKeeperClasspath(t)); len(jars) == 0 {
		t.Error("ZooKeeper's libraries: got none")
	}
}

// stack is the project of testdata/zookeeper/three-brokers.yml.
type stack struct {
	*project
	t         *testing.T
	zooKeeper *container
	brokers   []*container
	// acknowledged has the values that were produced to the topic orders.
	acknowledged []string
}

const dataDir = "/var/lib/kafka/data"

// newStack creates the containers, and adds variables to the brokers.
func newStack(t *testing.T, e *engine, variables ...string) *stack {
	t.Helper()
	zooKeeperClasspath(t) // skip before anything runs
	p := e.createProject(t, "zookeeper/three-brokers.yml")
	s := &stack{project: p, t: t, zooKeeper: p.named["zookeeper"], brokers: p.containers[:3]}
	for _, c := range s.brokers {
		// The default wait for ZooKeeper may be too short for a busy machine.
		c.env = slices.Concat(c.env, []string{"KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=120000"}, variables)
	}
	return s
}

// startZooKeeper runs this machine's Java in the network of the service, with the data of its previous start.
func (s *stack) startZooKeeper(properties ...string) {
	c := s.zooKeeper
	cmd := exec.CommandContext(s.t.Context(), "java", slices.Concat(properties, []string{
		"-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
		"-Dzookeeper.admin.enableServer=false", "-cp", zooKeeperClasspath(s.t),
		"org.apache.zookeeper.server.ZooKeeperServerMain", "2181", c.root + "/zookeeper", "2000"})...)
	c.output = new(testkit.Output)
	cmd.Stderr, cmd.SysProcAttr = c.output, &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	testkit.Check(s.t, c.within(cmd.Start))
	c.watch(s.t, cmd)
}

func (s *stack) start(brokers ...*container) {
	for _, c := range brokers {
		c.start(s.t, s.commands[c])
	}
}

func (s *stack) stop(signal syscall.Signal, containers ...*container) {
	for _, c := range containers {
		c.stop(s.t, signal)
	}
}

// awaitLog waits until the latest process of each container has logged the texts, in this order.
func (s *stack) awaitLog(containers []*container, texts ...string) {
	s.t.Helper()
	for _, c := range containers {
		testkit.Await(s.t, patience, fmt.Sprintf("%q in the log of %s", texts, c.ip), func() bool {
			rest := c.output.String()
			for _, text := range texts {
				_, after, found := strings.Cut(rest, text)
				if !found {
					return false
				}
				rest = after
			}
			return true
		})
	}
}

func (s *stack) awaitCluster(brokers ...*container) {
	s.t.Helper()
	s.awaitLog(brokers, "joined the cluster", "msg=ready")
}

// awaitExit waits until a broker has exited, with a text in its last line.
func (s *stack) awaitExit(c *container, text string) {
	s.t.Helper()
	select {
	case <-c.ended:
	case <-time.After(patience):
		s.t.Fatalf("the broker at %s hasn't exited", c.ip)
	}
	output := strings.TrimSpace(c.output.String())
	if last := output[strings.LastIndex(output, "\n")+1:]; !strings.Contains(last, text) {
		s.t.Errorf("the last line of the broker at %s: got %q, want it to contain %q", c.ip, last, text)
	}
}

// run runs a shell command in a container.
func (s *stack) run(c *container, command string) (string, error) {
	output := new(testkit.Output)
	err := c.exec(s.t, output, []string{"sh", "-c", command}).Wait()
	return output.String(), err
}

// reset resets a broker through the control API, which only a standalone broker can do.
func (s *stack) reset(c *container) {
	s.t.Helper()
	if output, err := s.run(c, "curl --silent --fail-with-body -X POST localhost:9644/v1/reset"); err != nil {
		s.t.Fatalf("a reset of %s: %v: %s", c.ip, err, output)
	}
}

// client returns a client that knows one broker's published port.
func (s *stack) client(c *container, options ...kgo.Opt) *kgo.Client {
	seed := net.JoinHostPort("localhost", strconv.Itoa(9092+slices.Index(s.brokers, c)))
	// Connect from ZooKeeper's network, which exists whichever broker is down.
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		return s.zooKeeper.dial(ctx, s.published[port])
	}
	return testkit.Client(s.t, append(options, kgo.SeedBrokers(seed), kgo.Dialer(dial),
		kgo.MetadataMinAge(50*time.Millisecond))...)
}

// produce writes twelve records to each topic through a broker, with acks=all.
func (s *stack) produce(c *container) {
	s.t.Helper()
	cl := s.client(c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	var records []*kgo.Record
	for i := range int32(12) {
		value := fmt.Sprintf("%03d", len(s.acknowledged))
		s.acknowledged = append(s.acknowledged, value)
		records = append(records, &kgo.Record{Topic: "orders", Partition: i % 3, Value: []byte(value)},
			&kgo.Record{Topic: "audit", Partition: i % 3})
	}
	testkit.Check(s.t, cl.ProduceSync(testkit.Within(s.t, patience), records...).FirstErr())
}

// checkRecords reads all acknowledged records through a broker, as a new group.
func (s *stack) checkRecords(c *container) {
	s.t.Helper()
	cl := s.client(c, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup(fmt.Sprint("group-", time.Now().UnixNano())))
	defer cl.Close()
	ctx := testkit.Within(s.t, patience)
	var got []string
	for len(got) < len(s.acknowledged) && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	expect.RequireEqual(s.t, "the records at "+c.ip, got, s.acknowledged)
}

// describe returns the cluster ID that a broker reports, and the number of replicas of each topic.
func (s *stack) describe(c *container, topics ...string) (clusterID string, replicas []int) {
	s.t.Helper()
	cl := s.client(c)
	defer cl.Close()
	m, err := kadm.NewClient(cl).Metadata(testkit.Within(s.t, patience), topics...)
	testkit.Check(s.t, err)
	for _, topic := range topics {
		replicas = append(replicas, m.Topics[topic].Partitions.NumReplicas())
	}
	return m.Cluster, replicas
}

// checkOneCluster checks that all brokers report the same cluster, with the file's topics, and returns its ID.
func (s *stack) checkOneCluster() string {
	s.t.Helper()
	want, _ := s.describe(s.brokers[0])
	for _, c := range s.brokers {
		id, replicas := s.describe(c, "orders", "audit")
		expect.Equal(s.t, "the cluster ID at "+c.ip, id, want)
		expect.Equal(s.t, "the replicas of orders and audit at "+c.ip, replicas, []int{3, 2})
	}
	return want
}

// awaitHealthy waits until kbroker cluster status finds no problem.
func (s *stack) awaitHealthy(c *container) {
	s.t.Helper()
	testkit.Eventually(s.t, patience, func() error {
		if output, err := s.run(c, "kbroker cluster status"); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	})
}

// hideZooKeeper removes ZooKeeper's name from the brokers, as before its container starts, until restore is called.
func (s *stack) hideZooKeeper() (restore func()) {
	hosts := testkit.ReadFile(s.t, s.brokers[0].root+"/etc/hosts")
	write := func(content string) {
		for _, c := range s.brokers {
			testkit.Check(s.t, writeFile(c.root+"/etc/hosts", []byte(content)))
		}
	}
	write(strings.Replace(hosts, " zookeeper\n", " hidden\n", 1))
	return func() { write(hosts) }
}

func (s *stack) deleteData(brokers ...*container) {
	for _, c := range brokers {
		for _, entry := range testkit.Must(os.ReadDir(c.root + dataDir)) {
			testkit.Check(s.t, os.RemoveAll(filepath.Join(c.root, dataDir, entry.Name())))
		}
	}
}
