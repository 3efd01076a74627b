package oldlogs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// timeout limits each wait, to detect a hang. A wait can include the start of a JVM on a busy machine.
const timeout = 3 * time.Minute

var onKafka = os.Getenv("KBROKER_ORACLE") != ""

// commonProperties make a broker clean its logs and start its coordinators soon.
var commonProperties = []string{
	"log.cleaner.backoff.ms=50", "log.retention.check.interval.ms=100", "log.initial.task.delay.ms=0",
	"remote.log.manager.task.interval.ms=100", "group.initial.rebalance.delay.ms=0",
	"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
	"producer.id.expiration.check.interval.ms=100",
}

func TestMain(m *testing.M) { proc.Main(m) }

// site is a broker or a cluster, of kbroker or of Kafka, behind a tap. Broker i has the ID i+1.
type site struct {
	tap     tap
	addrs   []string
	dirs    []string
	brokers []*proc.Broker // none on Kafka
}

func newSite() *site { return &site{tap: tap{clients: map[string]fetchState{}}} }

func startSite(t *testing.T, brokers int, properties ...string) *site {
	s := newSite()
	switch {
	case onKafka:
		s.startKafka(t, brokers, properties)
	case brokers == 1:
		s.add(t, proc.New(t), properties...).Restart(t)
	default:
		s.startCluster(t, slices.Repeat([][]string{properties}, brokers))
	}
	return s
}

// startCluster starts one kbroker for each list of properties.
func (s *site) startCluster(t *testing.T, properties [][]string) {
	cluster := proc.NewCluster(t, proc.ClusterConfig{Nodes: len(properties), Key: "sixteen characters"})
	for i, b := range cluster.Nodes {
		s.add(t, b, properties[i]...)
	}
	proc.StartTogether(t, cluster.Nodes...)
	testkit.Check(t, cluster.AwaitWell(t.Context(), timeout))
}

// add adds a broker that hasn't started yet, and returns it.
func (s *site) add(t *testing.T, b *proc.Broker, properties ...string) *proc.Broker {
	addr := s.tap.proxy(t, b.Addr)
	b.With("--advertise", addr)
	for _, property := range slices.Concat(commonProperties, properties) {
		b.With("--set", property)
	}
	s.addrs = append(s.addrs, addr)
	s.dirs = append(s.dirs, b.Dir)
	s.brokers = append(s.brokers, b)
	return b
}

// startKafka starts brokers of which the first is also the controller.
func (s *site) startKafka(t *testing.T, brokers int, properties []string) {
	proc.NeedKafka(t)
	controller := testkit.FreeAddr(t)
	for i := range brokers {
		listen := testkit.FreeAddr(t)
		addr := s.tap.proxy(t, listen)
		roles, listeners := "broker", "PLAINTEXT://"+listen
		if i == 0 {
			roles += ",controller"
			listeners += ",CONTROLLER://" + controller
		}
		own := []string{fmt.Sprint("node.id=", i+1), "process.roles=" + roles, "listeners=" + listeners,
			"advertised.listeners=PLAINTEXT://" + addr, "controller.quorum.voters=1@" + controller,
			"log.cleaner.dedupe.buffer.size=4000000"}

		kafka := proc.BeginKafka(t, listen, strings.Join(slices.Concat(own, commonProperties, properties), "\n"), "")
		kafka.AwaitUp(t)
		s.addrs = append(s.addrs, addr)
		s.dirs = append(s.dirs, filepath.Join(kafka.Dir, "data1"))
	}
}

// startTieredSite starts a broker whose object store is a directory. Kafka uses the plug-in of its own tests.
func startTieredSite(t *testing.T) *site {
	if !onKafka {
		s := newSite()
		s.add(t, proc.New(t, "--tiered-storage", t.TempDir())).Restart(t)
		return s
	}
	plugin := proc.Installed(t, "kafka-storage-4.4.0", func(home string) [][]string {
		return [][]string{{"mvn", "-q", "-B", "dependency:copy", "-DoutputDirectory=" + home,
			"-Dartifact=org.apache.kafka:kafka-storage:4.4.0:jar:test-fixtures"}}
	})
	return startSite(t, 1, "remote.log.storage.system.enable=true", "rsm.config.dir="+t.TempDir(),
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.class.path="+plugin+"/*", "remote.log.metadata.manager.listener.name=PLAINTEXT",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1", "remote.fetch.max.wait.ms=5000")
}

func skipOnKafka(t *testing.T) {
	if onKafka {
		t.Skip("Kafka has no such log")
	}
}
