// Package cluster runs the procedures of docs/running/operations.md on clusters of processes, while clients work.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

// patience is how long tests wait for anything.
const patience = 60 * time.Second

const key = "a key of the tests' own"

func start(t *testing.T, args ...string) *proc.Cluster {
	t.Helper()
	return proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: key, Args: args})
}

func client(t *testing.T, c *proc.Cluster, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append([]kgo.Opt{kgo.SeedBrokers(strings.Split(c.Addrs(), ",")...),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.DialTimeout(time.Second)}, opts...)...)
}

// load writes numbered records to a topic with acks=all, one after the other, until check stops it.
type load struct {
	cl      *kgo.Client
	topic   string
	stop    context.CancelFunc
	done    chan struct{}
	mu      sync.Mutex
	acked   []string
	failed  error
	last    time.Time
	longest time.Duration // without an acknowledgement
}

func startLoad(t *testing.T, c *proc.Cluster, topic string, opts ...kgo.Opt) *load {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	opts = append(opts, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	l := &load{cl: client(t, c, opts...), topic: topic, stop: stop, done: make(chan struct{}), last: time.Now()}
	go func() {
		defer close(l.done)
		for n := 0; ctx.Err() == nil; n++ {
			value := fmt.Sprintf("%s-%08d", topic, n)
			l.cl.Produce(context.WithoutCancel(ctx), kgo.StringRecord(value),
				func(_ *kgo.Record, err error) { l.note(value, err) })
			time.Sleep(2 * time.Millisecond) // a rate that leaves the machine to the brokers
		}
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		_ = l.cl.Flush(last) // what isn't acknowledged then wasn't
	}()
	t.Cleanup(func() {
		stop()
		<-l.done
	})
	return l
}

func (l *load) note(value string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failed = errors.Join(l.failed, err)
		return
	}
	now := time.Now()
	l.longest, l.last = max(l.longest, now.Sub(l.last)), now
	l.acked = append(l.acked, value)
}

// check stops the load. It checks that the producer got no error, and that every acknowledged record is in the topic
// once, in the order of sending.
func (l *load) check(t *testing.T, c *proc.Cluster) {
	t.Helper()
	l.stop()
	<-l.done
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed != nil {
		t.Errorf("the producer was told: %v", l.failed)
	}
	seen, last := map[string]int{}, map[int32]string{}
	lost, doubled, misplaced := 0, 0, 0
	for _, r := range readAll(t, c, l.topic) {
		v := string(r.Value)
		seen[v]++
		misplaced += one(v < last[r.Partition])
		last[r.Partition] = v
	}
	for _, v := range l.acked {
		lost += one(seen[v] == 0)
		doubled += one(seen[v] > 1)
	}
	if lost > 0 || doubled > 0 || misplaced > 0 || len(l.acked) == 0 {
		t.Errorf("of %d records that were acknowledged %d are lost, %d doubled and %d out of order", len(l.acked), lost,
			doubled, misplaced)
	}
	t.Logf("%d records were acknowledged, with %s at most between two of them", len(l.acked),
		l.longest.Round(time.Millisecond))
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}

// readAll reads a topic to its end.
func readAll(t *testing.T, c *proc.Cluster, topic string) (records []*kgo.Record) {
	t.Helper()
	cl := client(t, c, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var ends kadm.ListedOffsets
	testkit.Eventually(t, patience, func() (err error) { // a broker that has just gone may be asked still
		ends, err = kadm.NewClient(cl).ListEndOffsets(testkit.Within(t, patience), topic)
		if err = errors.Join(err, ends.Error()); err != nil {
			cl.ForceMetadataRefresh()
		}
		return err
	})
	records, _ = testkit.ReadUpTo(t, patience, cl, testkit.ByPartition(ends))
	return records
}

// status runs kbroker cluster status against a node.
func status(t *testing.T, b *proc.Broker) (out string, code int) {
	t.Helper()
	out, err := b.Command(t, "cluster", "status", "--http", b.HTTP)
	exit := (*exec.ExitError)(nil)
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	if exit != nil {
		code = exit.ExitCode()
	}
	return out, code
}

func wantStatus(t *testing.T, b *proc.Broker, code int, texts ...string) {
	t.Helper()
	out, got := status(t, b)
	if got != code {
		t.Errorf("exit code %d, want %d:\n%s", got, code, out)
	}
	out = strings.Join(strings.Fields(out), " ")
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("there is no %q in\n%s", text, out)
		}
	}
}

func await(t *testing.T, c *proc.Cluster, wanted func(httpapi.ClusterStatus) error) {
	t.Helper()
	testkit.Check(t, c.Await(t.Context(), patience, wanted))
}

func awaitWell(t *testing.T, c *proc.Cluster) {
	t.Helper()
	testkit.Check(t, c.AwaitWell(t.Context(), patience))
}

func node(s httpapi.ClusterStatus, id int32) *httpapi.NodeStatus {
	for i := range s.Nodes {
		if s.Nodes[i].ID == id {
			return &s.Nodes[i]
		}
	}
	return nil
}

// While a broker is gone, the status on any other broker names the problems, and Metadata answers agree.
func TestStatus_REPL_05_REPL_10_a_broker_that_is_killed_and_comes_back(t *testing.T) {
	t.Parallel()
	c := start(t)
	adm := kadm.NewClient(client(t, c))
	testkit.CreateTopic(t, client(t, c), "t", 6, 3)
	awaitWell(t, c)
	wantStatus(t, c.Nodes[0], 0, "partitions 6, under-replicated 0, under min.insync.replicas 0, offline 0")
	c.Nodes[2].Kill()
	await(t, c, func(s httpapi.ClusterStatus) error {
		if n := node(s, 3); n.State != httpapi.NodeFenced || s.Partitions.UnderReplicated != 6 || s.Partitions.Offline != 0 {
			return fmt.Errorf("node 3 is %s, partitions are %+v", n.State, s.Partitions)
		}
		return nil
	})
	for _, b := range c.Nodes[:2] {
		wantStatus(t, b, 1, "3 fenced", "the cluster is unhealthy: broker 3 is fenced", "6 partitions are under-replicated",
			"t 0")
	}
	brokers, err := adm.ListBrokers(t.Context())
	if ids := brokers.NodeIDs(); err != nil || !slices.Equal(ids, []int32{1, 2}) {
		t.Errorf("metadata have the brokers %d, %v", ids, err)
	}
	topics, err := adm.ListTopics(t.Context(), "t")
	if err != nil || topics.Error() != nil {
		t.Fatalf("listing topic t: %v, %v", err, topics.Error())
	}
	for _, p := range topics["t"].Partitions {
		if len(p.Replicas) != 3 || len(p.ISR) != 2 || slices.Contains(p.ISR, 3) || p.Leader == 3 {
			t.Errorf("metadata say %+v", p)
		}
	}
	c.Nodes[2].Restart(t)
	awaitWell(t, c)
	wantStatus(t, c.Nodes[2], 0, "under-replicated 0")
}

// docs/running/operations.md: a rolling restart. Producers get no error, and leaders are spread again at the end.
func TestRollingRestart_REPL_07_REPL_09_nobody_is_told_of_an_error(t *testing.T) {
	t.Parallel()
	c := start(t)
	testkit.CreateTopic(t, client(t, c), "t", 6, 3)
	awaitWell(t, c)
	l := startLoad(t, c, "t")
	for _, b := range c.Nodes {
		stop(t, b)
		b.Restart(t)
		awaitWell(t, c)
	}
	await(t, c, func(s httpapi.ClusterStatus) error {
		for _, n := range s.Nodes {
			if n.Leaders != 2 {
				return fmt.Errorf("node %d leads %d partitions", n.ID, n.Leaders)
			}
		}
		return nil
	})
	l.check(t, c)
}

// docs/running/operations.md: growing and shrinking again.
func TestGrowAndShrink_REPL_08_a_fourth_broker_comes_takes_partitions_and_goes(t *testing.T) {
	t.Parallel()
	c := start(t)
	adm := kadm.NewClient(client(t, c))
	testkit.CreateTopic(t, client(t, c), "t", 3, 3)
	l := startLoad(t, c, "t")
	fourth := c.Add(t) // its number is allotted
	fourth.Restart(t)
	await(t, c, func(s httpapi.ClusterStatus) error {
		if n := node(s, 4); n == nil || n.State != httpapi.NodeActive {
			return fmt.Errorf("node 4 isn't there: %+v", s.Nodes)
		}
		return nil
	})
	move := func(replicas ...int32) {
		t.Helper()
		var req kadm.AlterPartitionAssignmentsReq
		for p := range int32(3) {
			req.Assign("t", p, replicas)
		}
		if resp, err := adm.AlterPartitionAssignments(t.Context(), req); err != nil || resp.Error() != nil {
			t.Fatalf("reassigning the partitions: %v, %v", err, resp.Error())
		}
		await(t, c, func(s httpapi.ClusterStatus) error {
			for id := int32(1); id <= 4; id++ {
				want := 0
				if slices.Contains(replicas, id) {
					want = 3
				}
				if n := node(s, id); n == nil || n.Replicas != want {
					return fmt.Errorf("node %d has not %d replicas: %+v", id, want, n)
				}
			}
			return nil
		})
		awaitWell(t, c)
	}
	move(4, 1, 2)
	move(1, 2, 3)
	stop(t, fourth)
	c.Nodes = c.Nodes[:3]
	unregister(t, c, 4)
	await(t, c, func(s httpapi.ClusterStatus) error {
		if n := node(s, 4); n != nil {
			return fmt.Errorf("node 4 is still there: %+v", n)
		}
		for _, r := range slices.Concat(s.Quorum.Voters, s.Quorum.Observers) {
			if r.ID == 4 {
				return errors.New("node 4 still has the metadata")
			}
		}
		return nil
	})
	awaitWell(t, c)
	l.check(t, c)
}

// docs/running/operations.md: a broker whose disk is lost is replaced under the same id. Nobody can take the id while
// it runs.
func TestReplace_REPL_05_a_broker_without_its_data(t *testing.T) {
	t.Parallel()
	c := start(t)
	testkit.CreateTopic(t, client(t, c), "t", 3, 3)
	l := startLoad(t, c, "t", kgo.AlwaysRetryEOF())
	impostor := c.Add(t, "--node-id", "3")
	err := impostor.Up()
	c.Nodes = c.Nodes[:3]
	if err == nil || !strings.Contains(err.Error(), "exited during startup") {
		t.Errorf("a second broker 3 is let in: %v", err)
	} else if line := impostor.Output(); !strings.Contains(line, "3") {
		t.Errorf("it isn't said why: %s", line)
	}
	c.Nodes[2].Kill()
	entries, err := os.ReadDir(c.Nodes[2].Dir)
	testkit.Check(t, err)
	for _, e := range entries {
		testkit.Check(t, os.RemoveAll(filepath.Join(c.Nodes[2].Dir, e.Name())))
	}
	c.Nodes[2].Drop("--bootstrap-expect")
	c.Nodes[2].Restart(t)
	awaitWell(t, c)
	for _, b := range c.Nodes[:2] { // what it has is all that there is
		b.Kill()
	}
	for _, b := range c.Nodes[:2] {
		b.Restart(t)
	}
	awaitWell(t, c)
	l.check(t, c)
}

// docs/running/operations.md: without a majority nobody leads. The brokers say so, and nothing is lost.
func TestQuorum_a_majority_is_gone_and_comes_back(t *testing.T) {
	t.Parallel()
	c := start(t)
	testkit.CreateTopic(t, client(t, c), "t", 3, 3)
	l := startLoad(t, c, "t", kgo.AlwaysRetryEOF())
	time.Sleep(time.Second) // some records come before
	for _, b := range c.Nodes[1:] {
		b.Kill()
	}
	await(t, c, func(s httpapi.ClusterStatus) error {
		if s.Controller >= 0 {
			return fmt.Errorf("the controller is %d", s.Controller)
		}
		return nil
	})
	wantStatus(t, c.Nodes[0], 1, "controller none", "there is no controller")
	proc.StartTogether(t, c.Nodes[1:]...)
	awaitWell(t, c)
	wantStatus(t, c.Nodes[0], 0)
	l.check(t, c)
}

// docs/running/operations.md: a single broker becomes a cluster with its data.
func TestGrow_REPL_08_a_single_broker_becomes_a_cluster(t *testing.T) {
	t.Parallel()
	alone := proc.Start(t)
	c := &proc.Cluster{Nodes: []*proc.Broker{alone}}
	cl := client(t, c, kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	testkit.Produce(t, cl, kgo.StringRecord("from before"))
	consumer := client(t, c, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n := 0; n == 0; {
		n = consumer.PollFetches(t.Context()).NumRecords()
	}
	testkit.Check(t, consumer.CommitUncommittedOffsets(t.Context()))
	consumer.Close()
	stop(t, alone)
	c = proc.Adopt(t, alone, proc.ClusterConfig{Key: key})
	alone.Restart(t)
	for range 2 {
		c.Add(t).Restart(t)
	}
	spread := func(says string, ok bool, args ...string) {
		t.Helper()
		testkit.Check(t, c.AwaitMetadata(t.Context(), patience)) // the command may ask any broker
		out, err := alone.Command(t, append([]string{"cluster", "spread", "--http", c.Nodes[2].HTTP}, args...)...)
		if !strings.Contains(out, says) || ok != (err == nil) {
			t.Fatalf("cluster spread %v: want success=%t and %q, got error %v and:\n%s", args, ok, says, err, out)
		}
	}
	spread("1 -> 3", true, "--dry-run")
	spread("need no change", true, "--topic", "other")
	spread("all of them are in sync", true, "--throttle", "1000000")
	spread("need no change", true)
	await(t, c, func(s httpapi.ClusterStatus) error {
		for id := int32(1); id <= 3; id++ {
			if n := node(s, id); n == nil || n.Replicas != 51 { // of t, and of the offsets' topic, which grows by itself
				return fmt.Errorf("node %d: %+v", id, n)
			}
		}
		if len(s.Quorum.Voters) != 3 {
			return fmt.Errorf("the voters are %+v", s.Quorum.Voters)
		}
		return nil
	})
	awaitWell(t, c)
	alone.Kill()
	await(t, c, func(s httpapi.ClusterStatus) error {
		if n := node(s, 1); n.State != httpapi.NodeFenced || s.Partitions.Offline > 0 {
			return fmt.Errorf("node 1 is %s, and partitions are %+v", n.State, s.Partitions)
		}
		return nil
	})
	c.Nodes = c.Nodes[1:]
	testkit.CreateTopic(t, client(t, c), "one", 1, 1)
	if out, err := alone.Command(t, "cluster", "spread", "--http", c.Nodes[0].HTTP); err == nil ||
		!strings.Contains(out, "replication factor of 1 partition because brokers [1] are down") {
		t.Errorf("spread without a broker: %v\n%s", err, out)
	}
	if got := readAll(t, c, "t"); len(got) != 1 || string(got[0].Value) != "from before" {
		t.Errorf("t has %d records", len(got))
	}
	offsets, err := kadm.NewClient(client(t, c)).FetchOffsets(t.Context(), "g")
	if o, ok := offsets.Lookup("t", 0); err != nil || !ok || o.At != 1 {
		t.Errorf("the group's offset is %v, %v", o, err)
	}
}
