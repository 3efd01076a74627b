package migration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	kafkaSh    = "../kafka.sh"
	kafkaNodes = 3
	// jvmFlags make a JVM start sooner, and use less processor time. No test here is about its speed.
	jvmFlags = "_JAVA_OPTIONS=-XX:TieredStopAtLevel=1 -XX:-UseG1GC -XX:+UseSerialGC"
)

// authorizer has the settings with which both sides store and enforce ACLs, while the test may do everything.
var authorizer = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// kafka is an Apache Kafka whose nodes are numbered from 1.
type kafka struct {
	cluster
	dir string
}

// newKafka configures a Kafka on free ports, and doesn't start it. If from is not nil, it gets a copy of that Kafka's
// data, which must be stopped.
func newKafka(t *testing.T, from *kafka) *kafka {
	k := &kafka{dir: t.TempDir()}
	var addrs, controllers, voters []string
	for node := 1; node <= kafkaNodes; node++ {
		addrs, controllers = append(addrs, testkit.FreeAddr(t)), append(controllers, testkit.FreeAddr(t))
		voters = append(voters, fmt.Sprintf("%d@%s", node, controllers[node-1]))
	}
	for node := 1; node <= kafkaNodes; node++ {
		settings := append([]string{
			"process.roles=broker,controller", fmt.Sprint("node.id=", node), "log.dirs=" + k.dataDir(node),
			"controller.quorum.voters=" + strings.Join(voters, ","), "controller.listener.names=CONTROLLER",
			"listeners=PLAINTEXT://" + addrs[node-1] + ",CONTROLLER://" + controllers[node-1],
			"default.replication.factor=3", "min.insync.replicas=2", "auto.create.topics.enable=false",
			"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
			"log.cleaner.backoff.ms=500", "log.cleaner.dedupe.buffer.size=2097152", "log.index.size.max.bytes=65536",
			"log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0",
			"log.flush.start.offset.checkpoint.interval.ms=100", // a killed Kafka forgets later DeleteRecords requests
		}, authorizer...)
		testkit.WriteFile(t, filepath.Join(k.dir, fmt.Sprintf("node%d.properties", node)), strings.Join(settings, "\n")+"\n")
		if from != nil {
			testkit.Check(t, os.CopyFS(k.dataDir(node), os.DirFS(from.dataDir(node))))
		}
	}
	k.cluster = connect(t, strings.Join(addrs, ","))
	t.Cleanup(k.kill)
	return k
}

// kill kills the nodes that are running.
func (k *kafka) kill() {
	if running, _ := filepath.Glob(filepath.Join(k.dir, "node*.pid")); len(running) > 0 {
		testkit.Check(k.t, k.script("stop", k.dir, "KILL"))
	}
}

func (k *kafka) dataDir(node int) string { return filepath.Join(k.dir, fmt.Sprint("data", node)) }

func (k *kafka) script(args ...string) error {
	cmd := exec.CommandContext(context.WithoutCancel(k.t.Context()), kafkaSh, args...)
	cmd.Env = append(os.Environ(), "KAFKA_ORACLE_HEAP=-Xmx400m", jvmFlags)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kafka.sh %v: %w\n%s", args, err, out)
	}
	return nil
}

// start starts all nodes together, because none gets ready without a majority.
func (k *kafka) start() {
	k.t.Helper()
	var starting sync.WaitGroup
	errs := make([]error, kafkaNodes)
	for i := range kafkaNodes {
		starting.Go(func() { errs[i] = k.script("node", k.dir, "start", strconv.Itoa(i+1)) })
	}
	starting.Wait()
	testkit.Check(k.t, errors.Join(errs...))
	k.awaitInSync()
}

// stop stops one node cleanly, which moves its leaderships, and kills the others, whose logs then need recovery.
func (k *kafka) stop() {
	k.t.Helper()
	testkit.Check(k.t, k.script("node", k.dir, "stop", "1"))
	k.kill()
}

// restart stops a node, calls meanwhile, and starts the node again.
func (k *kafka) restart(node int, meanwhile func()) {
	k.t.Helper()
	testkit.Check(k.t, k.script("node", k.dir, "stop", strconv.Itoa(node)))
	meanwhile()
	testkit.Check(k.t, k.script("node", k.dir, "start", strconv.Itoa(node)))
	k.awaitInSync()
}

func (k *kafka) awaitInSync() {
	k.t.Helper()
	testkit.Eventually(k.t, patience, func() error {
		m, err := k.Metadata(k.t.Context())
		if err != nil || len(m.Brokers) < kafkaNodes {
			return errors.Join(fmt.Errorf("%d brokers are up", len(m.Brokers)), err)
		}
		for _, topic := range m.Topics {
			for _, p := range topic.Partitions {
				if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("%s-%d has the leader %d and the ISR %v", p.Topic, p.Partition, p.Leader, p.ISR)
				}
			}
		}
		return nil
	})
}
