package posted

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	// ordersFile lists the orders of stopping and starting brokers, and describes its format.
	ordersFile = "testdata/zookeeper/orders.txt"
	// servesMark ends a step after which the cluster serves all partitions.
	servesMark = "*"
	// recordVariable names a file to which the test writes the orders with the marks that it observes. It then checks no
	// marks, but tries every step for attemptTimeout.
	recordVariable = "KBROKER_RECORD_ORDERS"
	// attemptTimeout limits one check whether the cluster serves.
	attemptTimeout = 15 * time.Second
	// ordersPerCluster is how many orders one cluster goes through. The clusters mostly wait, so all run at once.
	ordersPerCluster = 24
)

// orderKinds are the clusters that the file's lines name.
var orderKinds = map[string]struct {
	brokers   int
	variables []string
}{
	"2-fixed":    {2, nil},
	"2-assigned": {2, []string{"KAFKA_BROKER_ID=-1"}},
	"3-fixed":    {3, nil},
	"3-assigned": {3, []string{"KAFKA_BROKER_ID=-1"}},
	"3-min-isr":  {3, []string{"KAFKA_MIN_INSYNC_REPLICAS=2"}},
}

func TestZooKeeperOrders(t *testing.T) {
	e := sharedEngine(t)
	shared := newStack(t, e)
	shared.startZooKeeper()

	orders := map[string][]string{}
	for line := range strings.Lines(testkit.ReadFile(t, ordersFile)) {
		if kind, steps, ok := strings.Cut(strings.TrimSpace(line), ": "); ok && !strings.HasPrefix(kind, "#") {
			orders[kind] = append(orders[kind], steps)
		}
	}

	var clusters sync.WaitGroup
	var mu sync.Mutex
	var observed []string
	for _, kind := range slices.Sorted(maps.Keys(orders)) {
		for i, part := range slices.Collect(slices.Chunk(orders[kind], ordersPerCluster)) {
			name := fmt.Sprint(kind, "-", i)
			clusters.Go(func() {
				t.Run(name, func(t *testing.T) {
					s := newOrderStack(t, e, kind, "KAFKA_ZOOKEEPER_CONNECT="+shared.zooKeeper.ip+"/"+name)
					s.startChain()
					for _, order := range part {
						marked := s.runOrder(order)
						mu.Lock()
						observed = append(observed, kind+": "+marked+"\n")
						mu.Unlock()
					}
				})
			})
		}
	}
	clusters.Wait()

	if file := os.Getenv(recordVariable); file != "" {
		slices.Sort(observed)
		testkit.WriteFile(t, file, strings.Join(observed, ""))
	}
}

func TestZooKeeperChainWithoutTopicsStartsAgain(t *testing.T) {
	s := newStack(t, sharedEngine(t), "KAFKA_CREATE_TOPICS=")
	s.startZooKeeper()
	// The brokers register under their addresses. The first of the chain has the last of those names.
	chain := slices.SortedFunc(slices.Values(s.brokers), func(a, b *container) int {
		return strings.Compare(b.ip+":", a.ip+":")
	})
	for range 2 {
		for _, c := range chain {
			s.start(c)
			s.awaitLog([]*container{c}, "msg=ready")
		}
		s.awaitHealthy(chain[0])
		s.stop(syscall.SIGTERM, chain[2], chain[1], chain[0])
	}
}

// The founder gets the votes for the sake of the other topics, so the other two brokers can't serve this one.
func TestZooKeeperTopicWithOwnMinISRWaitsForTheFounder(t *testing.T) {
	s := newOrderStack(t, sharedEngine(t), "3-fixed")
	s.startZooKeeper()
	s.startChain()
	s.brokers[0].succeeds(t, "kafka-topics --bootstrap-server kafka-1:19092 --create --topic payments "+
		"--replication-factor 3 --config min.insync.replicas=2", "Created")

	for _, step := range []string{"-3", "-2", "-1", "+23"} {
		s.runStep(step)
	}
	s.awaitLog(s.brokers[1:2], "a majority of its voters isn't running", "stopped=[1]")
	s.runOrder("+1")
}

// newOrderStack creates the containers of one of the orderKinds. Each broker gets a replica of each partition.
func newOrderStack(t *testing.T, e *engine, kind string, variables ...string) *stack {
	t.Helper()
	variables = append(variables, "KAFKA_CREATE_TOPICS=orders:3:3")
	s := newStack(t, e, append(variables, orderKinds[kind].variables...)...)
	s.brokers = s.brokers[:orderKinds[kind].brokers]
	return s
}

// startChain starts each broker once the previous one is ready. The first one has records, so it is the founder.
func (s *stack) startChain() {
	s.t.Helper()
	s.start(s.brokers[0])
	s.awaitLog(s.brokers[:1], "msg=ready")
	testkit.Eventually(s.t, patience, func() error { return s.serves(s.brokers[:1]) })
	for i, c := range s.brokers[1:] {
		s.start(c)
		s.awaitCluster(s.brokers[:i+2]...)
	}
	s.awaitHealthy(s.brokers[0])
}

// runOrder takes a healthy cluster through an order, which ends with all brokers running. It returns the order with a
// mark on each step after which it has seen the cluster serve.
func (s *stack) runOrder(order string) string {
	s.t.Helper()
	s.t.Log("the order", order)
	recording := os.Getenv(recordVariable) != ""
	var marked []string
	for step := range strings.FieldsSeq(order) {
		step, mustServe := strings.CutSuffix(step, servesMark)
		s.runStep(step)

		running := slices.DeleteFunc(slices.Clone(s.brokers), (*container).hasEnded)
		serves := func() error { return s.serves(running) }
		switch {
		case len(running) == len(s.brokers), mustServe && !recording:
			testkit.Eventually(s.t, patience, serves)
			step += servesMark
		case recording && len(running) > 0 && testkit.Retry(s.t.Context(), attemptTimeout, serves) == nil:
			step += servesMark
		}
		marked = append(marked, step)
	}

	s.awaitHealthy(s.brokers[0])
	s.checkAcknowledged()
	return strings.Join(marked, " ")
}

// runStep starts (+) or stops (-) the brokers with the step's numbers, all at once.
func (s *stack) runStep(step string) {
	s.t.Helper()
	var brokers []*container
	for _, number := range step[1:] {
		brokers = append(brokers, s.brokers[number-'1'])
	}
	if step[0] == '+' {
		s.start(brokers...)
		s.awaitLog(brokers, "joined the cluster")
		return
	}

	signaledAt := time.Now()
	for _, c := range brokers {
		testkit.Check(s.t, syscall.Kill(-c.pid, syscall.SIGTERM))
	}
	for _, c := range brokers {
		<-c.ended
	}
	s.t.Logf("the step %s took %d ms", step, time.Since(signaledAt).Milliseconds())
}

func (c *container) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// serves returns nil if the cluster has a controller, the running brokers are in sync, and each partition of the topic
// orders accepts a record with acks=all.
func (s *stack) serves(running []*container) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), attemptTimeout)
	defer cancel()
	cl := s.client(running[0], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	defer cl.Close()
	admin := kadm.NewClient(cl)

	// A leader accepts records until its lease expires, so only a change of the metadata shows that there is a quorum.
	value := fmt.Sprint(time.Now().UnixMilli())
	altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, "orders")
	if err == nil {
		err = altered[0].Err
	}
	if err != nil {
		return fmt.Errorf("changing a config: %w", err)
	}

	topics, err := admin.ListTopics(ctx, "orders")
	if err != nil {
		return err
	}
	for partition := range int32(3) {
		if isr := topics["orders"].Partitions[partition].ISR; len(isr) != len(running) {
			return fmt.Errorf("the ISR of partition %d: got %v, want %d brokers", partition, isr, len(running))
		}
		record := &kgo.Record{Topic: "orders", Partition: partition, Value: fmt.Append(nil, value, "-", partition)}
		if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil {
			return fmt.Errorf("producing to partition %d: %w", partition, err)
		}
		s.acknowledged = append(s.acknowledged, string(record.Value))
	}
	return nil
}

// checkAcknowledged reads until it has seen all acknowledged records. Attempts that timed out may have left others.
func (s *stack) checkAcknowledged() {
	s.t.Helper()
	cl := s.client(s.brokers[0], kgo.ConsumeTopics("orders"))
	defer cl.Close()
	ctx := testkit.Within(s.t, patience)
	missing := slices.Clone(s.acknowledged)
	for len(missing) > 0 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			missing = slices.DeleteFunc(missing, func(value string) bool { return value == string(r.Value) })
		})
	}
	if len(missing) > 0 {
		s.t.Fatalf("the acknowledged records that are missing: got %v, want none", missing)
	}
}
