package posted

import (
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestZooKeeper(t *testing.T) {
	e := sharedEngine(t)
	for name, test := range map[string]func(*testing.T, *engine){
		"three brokers survive failures and restarts":           threeBrokers,
		"new data makes a new cluster":                          newDataMakesNewCluster,
		"the first broker has clients before the others start":  firstBrokerHasClients,
		"ZooKeeper starts after the brokers have taken records": lateZooKeeper,
		"one broker is standalone":                              oneBroker,
		"data of an earlier build stays separate":               earlierData,
		"production needs a key":                                productionNeedsKey,
		"a duplicate is rejected, and a replacement starts":     duplicateID,
		"a ZooKeeper that requires SASL delays nothing":         zooKeeperRequiresSASL,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, e)
		})
	}
}

func threeBrokers(t *testing.T, e *engine) {
	s := newStack(t, e)
	s.start(s.brokers...)
	s.awaitLog(s.brokers, "ZooKeeper doesn't respond yet")
	s.startZooKeeper()
	s.awaitCluster(s.brokers...)
	id := s.checkOneCluster()
	expect.Equal(t, "the nodes in ZooKeeper", s.nodes("/", "/shop", "/shop/kafka"), "shop zookeeper; kafka; kbroker")

	for i, c := range s.brokers {
		other := s.brokers[(i+1)%3]
		s.produce(c)
		s.stop(syscall.SIGKILL, c)
		s.produce(other)
		s.checkRecords(other)
		s.start(c)
		s.awaitCluster(c)
		s.awaitHealthy(c)
	}

	s.stop(syscall.SIGKILL, s.zooKeeper)
	s.stop(syscall.SIGTERM, s.brokers...)
	s.start(s.brokers...)
	s.awaitCluster(s.brokers...)
	expect.Equal(t, "the cluster ID after a restart without ZooKeeper", s.checkOneCluster(), id)
	s.checkRecords(s.brokers[0])

	// A broker whose container is re-created without its data finds the cluster through ZooKeeper.
	s.startZooKeeper()
	s.awaitLog(s.brokers, "registered in ZooKeeper")
	s.stop(syscall.SIGKILL, s.brokers[0])
	s.deleteData(s.brokers[0])
	s.start(s.brokers[0])
	s.awaitCluster(s.brokers[0])
	expect.Equal(t, "the cluster ID after a broker was replaced", s.checkOneCluster(), id)
	s.checkRecords(s.brokers[0])
}

// nodes lists the children of some nodes in ZooKeeper.
func (s *stack) nodes(paths ...string) string {
	s.t.Helper()
	dial := func(_, address string, _ time.Duration) (net.Conn, error) {
		return s.zooKeeper.dial(s.t.Context(), address)
	}
	conn, _, err := zk.Connect([]string{s.zooKeeper.ip}, patience, zk.WithDialer(dial), zk.WithLogInfo(false))
	testkit.Check(s.t, err)
	defer conn.Close()
	var lists []string
	for _, p := range paths {
		children, _, err := conn.Children(p)
		testkit.Check(s.t, err)
		slices.Sort(children)
		lists = append(lists, strings.Join(children, " "))
	}
	return strings.Join(lists, "; ")
}

// ZooKeeper is killed first, so it has the old cluster's registrations when it starts again.
func newDataMakesNewCluster(t *testing.T, e *engine) {
	s := newStack(t, e)
	s.startZooKeeper()
	s.start(s.brokers...)
	s.awaitCluster(s.brokers...)
	before := s.checkOneCluster()
	s.stop(syscall.SIGKILL, s.zooKeeper)
	s.stop(syscall.SIGKILL, s.brokers...)

	// Re-created containers have other addresses, and so other names.
	next := newStack(t, e)
	testkit.Check(t, run(t, "", "cp", "-a", s.zooKeeper.root+"/zookeeper", next.zooKeeper.root))
	next.start(next.brokers...)
	next.startZooKeeper()
	next.awaitCluster(next.brokers...)
	if next.checkOneCluster() == before {
		t.Errorf("the cluster ID: got %s again, want a new one", before)
	}
}

func firstBrokerHasClients(t *testing.T, e *engine) {
	s := newStack(t, e)
	first := s.brokers[2]
	s.startZooKeeper()
	s.start(first)
	s.awaitLog(s.brokers[2:], "registered in ZooKeeper", "msg=ready")
	s.produce(first)
	testkit.CreateTopic(t, s.client(first), "by-script", 2, 3)
	id, _ := s.describe(first)

	// Each broker starts once the previous one is healthy.
	s.start(s.brokers[0])
	s.awaitCluster(first, s.brokers[0])
	s.start(s.brokers[1])
	s.awaitCluster(s.brokers[1])
	expect.Equal(t, "the cluster ID", s.checkOneCluster(), id)
	_, replicas := s.describe(s.brokers[1], "by-script")
	expect.Equal(t, "the replicas of a client's topic", replicas, []int{3})

	s.stop(syscall.SIGKILL, first)
	s.produce(s.brokers[0])
	s.checkRecords(s.brokers[1])
}

func lateZooKeeper(t *testing.T, e *engine) {
	s := newStack(t, e)
	restoreName := s.hideZooKeeper()
	s.start(s.brokers...)
	s.awaitLog(s.brokers, "starts standalone, and keeps looking", "msg=ready")
	unused, founder, second := s.brokers[0], s.brokers[1], s.brokers[2]
	s.produce(founder)
	if output, err := s.run(second, "kbroker produce orders separate -b localhost:9094"); err != nil {
		t.Fatalf("producing to the second broker: %v: %s", err, output)
	}

	// The second broker with records arrives last, so that the test knows which one is rejected.
	s.stop(syscall.SIGTERM, second)
	s.startZooKeeper()
	restoreName()
	s.awaitCluster(founder, unused)
	s.checkRecords(unused)
	s.start(second)
	s.awaitExit(second, "can't be merged")

	second.env = append(second.env, "KAFKA_ZOOKEEPER_CONNECT=")
	s.start(second)
	s.awaitLog(s.brokers[2:], "msg=ready")
	output, _ := s.run(second, "kbroker consume orders -b localhost:9094")
	expect.Equal(t, "the rejected broker's records", strings.TrimSpace(output), "separate")
}

func oneBroker(t *testing.T, e *engine) {
	s := newStack(t, e, "KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=100")
	only := s.brokers[:1]
	s.start(only...)
	s.awaitLog(only, "starts standalone, and keeps looking", "msg=ready")
	s.startZooKeeper()
	s.awaitLog(only, "registered in ZooKeeper")

	// The broker must not mistake the registration of its killed process for another broker.
	for range 2 {
		s.reset(only[0])
		s.stop(syscall.SIGKILL, only...)
		s.start(only...)
		s.awaitLog(only, "other_brokers=0")
		s.awaitLog(only, "msg=ready")
	}

	// After resets and restarts, it can still become the first node of a cluster.
	s.start(s.brokers[1:]...)
	s.awaitCluster(s.brokers...)
	s.checkOneCluster()
}

// Earlier builds ignored zookeeper.connect, so their data is that of a broker without the setting.
func earlierData(t *testing.T, e *engine) {
	s := newStack(t, e, "KAFKA_ZOOKEEPER_CONNECT=")
	old := s.brokers[:2]
	s.start(old...)
	s.awaitLog(old, "msg=ready")
	s.produce(old[0])
	s.stop(syscall.SIGTERM, old...)

	for _, c := range s.brokers {
		c.env = c.env[:len(c.env)-1]
	}
	s.startZooKeeper()
	s.start(old...)
	s.awaitLog(old, "are separate clusters", "docker compose down -v")
	s.awaitLog(old, "msg=ready")
	if output, err := s.run(old[0], "kbroker status"); err == nil || !strings.Contains(output, "are separate clusters") {
		t.Errorf("kbroker status: got %v and %q, want a failure that names the separate clusters", err, output)
	}
	s.start(s.brokers[2])
	s.awaitExit(s.brokers[2], "separate clusters")
	s.checkRecords(old[0])

	s.stop(syscall.SIGTERM, old[1])
	s.awaitHealthy(old[0])

	// The manual's steps keep the first broker's records.
	s.stop(syscall.SIGTERM, old[0])
	s.deleteData(s.brokers[1:]...)
	for _, c := range s.brokers {
		c.env = append(c.env, "KBROKER_JOIN=kafka-1,kafka-2,kafka-3", "KBROKER_BOOTSTRAP_EXPECT=3",
			"KBROKER_CLUSTER_KEY=a-secret-of-16-or-more-characters", "KBROKER_INTERNAL=0.0.0.0:9193")
	}
	s.start(old[0])
	s.awaitCluster(old[0])
	s.start(s.brokers[1:]...)
	s.awaitCluster(s.brokers...)
	if output, err := s.run(old[0], "kbroker cluster spread"); err != nil {
		t.Fatalf("kbroker cluster spread: %v: %s", err, output)
	}
	s.awaitHealthy(old[0])
	s.checkRecords(s.brokers[2])
}

func productionNeedsKey(t *testing.T, e *engine) {
	s := newStack(t, e, "KBROKER_PROFILE=production", "KAFKA_CREATE_TOPICS=")
	s.startZooKeeper()
	s.start(s.brokers[0])
	s.awaitLog(s.brokers[:1], "msg=ready")
	s.start(s.brokers[1])
	s.awaitExit(s.brokers[1], "KBROKER_CLUSTER_KEY")
	s.awaitHealthy(s.brokers[0])

	s.stop(syscall.SIGTERM, s.brokers[0])
	for _, c := range s.brokers {
		c.env = append(c.env, "KBROKER_CLUSTER_KEY=a-key-of-sixteen-characters", "KAFKA_CREATE_TOPICS=orders:3:3,audit:3:2")
	}
	s.start(s.brokers...)
	s.awaitCluster(s.brokers...)
	s.checkOneCluster()
}

func duplicateID(t *testing.T, e *engine) {
	s := newStack(t, e, "KAFKA_BROKER_ID=1")
	first, second, third := s.brokers[0], s.brokers[1], s.brokers[2]
	s.startZooKeeper()
	s.start(first)
	s.awaitLog(s.brokers[:1], "registered in ZooKeeper", "msg=ready")

	s.start(second)
	s.awaitExit(second, "already has the broker ID 1")
	expect.Equal(t, "the starts of the first broker", strings.Count(first.output.String(), "msg=ready"), 1)
	s.reset(first)

	// The replacement starts before the old broker stops.
	s.start(second)
	s.awaitLog(s.brokers[1:2], "already has the broker ID 1")
	s.stop(syscall.SIGTERM, first)
	s.awaitLog(s.brokers[1:2], "msg=ready")
	s.reset(second)

	// The old broker is killed, so its registration is still there.
	s.stop(syscall.SIGKILL, second)
	s.start(third)
	s.awaitLog(s.brokers[2:], "msg=ready")
	s.reset(third)
}

func zooKeeperRequiresSASL(t *testing.T, e *engine) {
	s := newStack(t, e, "KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=3600000") // a broker that waits fails the test
	s.startZooKeeper("-Dzookeeper.sessionRequireClientSASLAuth=true",
		"-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
	s.start(s.brokers[0])
	s.awaitLog(s.brokers[:1], "starts standalone", "requires SASL", "msg=ready")
	s.produce(s.brokers[0])
}
