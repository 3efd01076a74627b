package migration

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

// move is one migration of a copy of the used Kafka.
type move struct {
	t    *testing.T
	apps *applications
	// from is stopped at first, and holds atStop and an open transaction of the producer of orders.
	from   *kafka
	atStop contents
	// to is the cluster of nodes.
	to    cluster
	nodes []*proc.Broker
}

// The procedures run one after the other, because each may need four JVMs.
func TestUsedKafka(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts Apache Kafka with three nodes several times")
	}
	used := buildUsedKafka(t)
	for _, procedure := range []struct {
		name string
		run  func(*move)
	}{
		{"link with a lagging mirror", (*move).linkWithLaggingMirror},
		{"link topic by topic", (*move).linkTopicByTopic},
		{"adopt at once", (*move).adoptAtOnce},
		{"adopt topic by topic", (*move).adoptTopicByTopic},
	} {
		t.Run(procedure.name, func(t *testing.T) {
			m := &move{t: t, apps: used.apps.copyFor(t), from: newKafka(t, used.kafka), atStop: used.atStop}
			procedure.run(m)
			m.backUpAndRestore()
		})
	}
}

func brokerFlags(more ...string) []string {
	flags := []string{"--follow-control", "on", "--backups", "on", "--registry", "on"}
	for _, setting := range authorizer {
		flags = append(flags, "--set", setting)
	}
	return append(flags, more...)
}

// toStandalone makes a standalone broker the destination, and doesn't start it. With fsync, its coordinator omits some
// records.
func (m *move) toStandalone() *proc.Broker {
	b := proc.New(m.t, brokerFlags("--durability", "fsync")...)
	m.to, m.nodes = connect(m.t, b.Addr), []*proc.Broker{b}
	return b
}

func (m *move) kbroker(args ...string) string {
	m.t.Helper()
	return proc.Run(m.t, append([]string{proc.Binary(m.t)}, args...)...)
}

func (m *move) tryFollow(command string, flags ...string) (string, error) {
	b := m.nodes[0]
	return b.Command(m.t, append([]string{"follow", command, "prod", "--http", b.HTTP}, flags...)...)
}

func (m *move) follow(command string, flags ...string) {
	m.t.Helper()
	if out, err := m.tryFollow(command, flags...); err != nil {
		m.t.Fatalf("kbroker follow %s %v: %v\n%s", command, flags, err, out)
	}
}

// startLink starts Kafka with its producers, and a link. It waits until the link's status is what the manual asks for.
func (m *move) startLink() {
	m.t.Helper()
	m.from.start()
	m.apps.transact(m.from.cluster, orders, payments)
	m.follow("start", "--from", m.from.addrs, "--interval", "1s")
	testkit.Eventually(m.t, patience, func() error {
		if out, err := m.tryFollow("status"); err != nil || strings.Contains(out, "copying") {
			return fmt.Errorf("the link is not ready:\n%s", out)
		}
		return nil
	})
}

// expectMoved checks a destination at which no application has written yet.
func (m *move) expectMoved(when string, want contents) {
	m.t.Helper()
	expectContents(m.t, when, m.to.contents(), want)
	if err := checkSchemas(m.t, m.nodes[0]); err != nil {
		m.t.Errorf("%s: %v", when, err)
	}
}

// runApplications lets all applications continue at the destination. Each has a subtest, so that the failure of one
// doesn't hide that of another. counting is WordCount, which has been started.
func (m *move) runApplications(when string, counting *wordCount) {
	m.t.Helper()
	defer func() { m.apps.t = m.t }()
	counted := m.t.Run("Streams "+when, func(t *testing.T) {
		m.apps.t = t
		counting.finish()
	})
	produced := m.t.Run("producers "+when, func(t *testing.T) {
		m.apps.t = t
		m.apps.transact(m.to, orders, payments)
	})
	if !counted || !produced {
		m.t.FailNow()
	}
}

// linkWithLaggingMirror moves WordCount to a new machine and a cluster, while the mirror of its changelog lags.
func (m *move) linkWithLaggingMirror() {
	c := proc.StartCluster(m.t, proc.ClusterConfig{Nodes: 3, Args: brokerFlags()})
	m.to, m.nodes = connect(m.t, c.Addrs()), c.Nodes
	m.startLink()

	// At this rate, the latest counts take minutes to arrive, because they follow the state of other keys.
	m.follow("update", "--rate", "64KiB")
	m.follow("pause")
	for partition := range int32(2) {
		m.apps.produce(m.from.cluster, changelog, partition, 500, 16<<10)
	}
	m.apps.countWords(m.from.cluster)
	want := m.from.contents()
	m.follow("resume")

	m.apps.removeTaskState()
	counting := m.apps.startWordCount(m.to)
	testkit.Await(m.t, 2*patience, "WordCount to wait for its changelog, or to run", func() bool {
		status, _ := m.tryFollow("status")
		return strings.Contains(status, "the mirror of the changelog") || counting.hasRun()
	})
	m.follow("update", "--rate", "0")
	m.follow("promote", "--quiet", "1s")
	m.follow("stop")
	m.from.kill()

	// The running application purges its repartition topic. Its counts show whether that has moved correctly.
	got := m.to.contents()
	for subject := range want.of(repartition) {
		want[subject] = got[subject]
	}
	expectContents(m.t, "after the promotion", got, want)
	m.runApplications("after the move", counting)
}

// linkTopicByTopic moves one producer first, while the other applications continue at Kafka.
func (m *move) linkTopicByTopic() {
	m.toStandalone().Restart(m.t)
	m.startLink()
	m.follow("promote", "--quiet", "1s", "--topic", orders)
	expectContents(m.t, "after the first promotion", m.to.contents().of(orders), m.from.contents().of(orders))
	m.apps.transact(m.to, orders)
	moved := m.to.contents().of(orders)

	m.apps.abandon(m.from.cluster, payments)
	m.apps.transact(m.from.cluster, payments)
	m.apps.countWords(m.from.cluster)
	m.from.commit("audit", payments, 2) // a rewind
	m.follow("promote", "--quiet", "1s")
	m.expectMoved("after the last promotion", m.from.contents().with(moved))
	m.follow("stop")
	m.from.kill()
	m.runApplications("after the move", m.apps.startWordCount(m.to))
}

// adopt imports from all of Kafka's directories, and starts the broker.
func (m *move) adopt(flags ...string) {
	m.t.Helper()
	flags = append(flags, "--set", "log.retention.hours=168") // Kafka's metadata doesn't have its default
	for node := 1; node <= kafkaNodes; node++ {
		flags = append(flags, "--from", m.from.dataDir(node))
	}
	m.kbroker(append([]string{"adopt", "--data-dir", m.nodes[0].Dir}, flags...)...)
	m.nodes[0].Restart(m.t)
}

func (m *move) adoptAtOnce() {
	m.toStandalone()
	m.adopt()
	m.expectMoved("after the import", m.atStop)
	m.runApplications("after the move", m.apps.startWordCount(m.to))
}

// adoptTopicByTopic moves one producer first, and starts Kafka again for the other applications.
func (m *move) adoptTopicByTopic() {
	b := m.toStandalone()
	m.adopt("--topic", orders)
	expectContents(m.t, "after the first import", m.to.contents().of(orders), m.atStop.of(orders))
	m.apps.transact(m.to, orders)
	moved := m.to.contents().of(orders)

	m.from.start()
	m.apps.transact(m.from.cluster, payments)
	m.apps.countWords(m.from.cluster)
	m.from.commit("audit", payments, 2) // a rewind
	want := m.from.contents().with(moved)
	m.apps.abandon(m.from.cluster, payments)
	m.from.stop()

	b.Stop()
	m.adopt()
	m.expectMoved("after the second import", want)
	m.runApplications("after the move", m.apps.startWordCount(m.to))
}

// backUpAndRestore takes a backup during a transaction, loses all disks, and restores them as the manual says.
func (m *move) backUpAndRestore() {
	location, want := m.t.TempDir(), m.to.contents()
	m.apps.abandon(m.to, payments)
	m.kbroker("backup", location, "--http", m.nodes[0].HTTP)
	m.kbroker("backup", "verify", location)
	m.apps.copyFor(m.t).transact(m.to, orders, payments) // these records are lost

	for _, b := range m.nodes {
		b.Kill()
	}
	for i, b := range m.nodes {
		testkit.Check(m.t, os.RemoveAll(b.Dir))
		m.kbroker("restore", location, "--data-dir", b.Dir, "--node-id", strconv.Itoa(i+1))
	}
	proc.StartTogether(m.t, m.nodes...)
	m.expectMoved("after the restore", want)
	m.apps.stateDir = m.t.TempDir()
	m.runApplications("after the restore", m.apps.startWordCount(m.to))
}
