package java

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Kafka's TransactionalMessageCopier copies a topic, and aborts some transactions at random, while each broker is
// restarted: first after a clean stop, then after a kill. No copier may fail, and the output must have each input
// record once.
func TestTransactionalMessageCopier_copies_each_record_once_through_restarts(t *testing.T) {
	t.Parallel()
	needKafka(t)
	c := newRestartable(t)
	c.start(t, "input", "output")
	java := append(javaFlags(t, "OFF"), "-cp", strings.TrimSpace(kafkaSh(t, "classpath")))
	producer := c.client(t, kgo.DefaultProduceTopic("input"), kgo.RecordPartitioner(kgo.ManualPartitioner()))

	restarting, restartsDone := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer restartsDone()
	var copiers []*copier
	for partition := range int32(3) {
		x := &copier{java: java, brokers: c.Addrs(), partition: partition}
		copiers = append(copiers, x)
		running.Go(func() {
			if err := x.keepCopying(restarting, producer); err != nil {
				t.Error(err)
			}
		})
	}

	for _, kill := range []bool{false, true} {
		for _, b := range c.Nodes {
			c.awaitPreferredLeaders(t)
			awaitCopies(t, copiers)
			if kill {
				b.Kill()
			} else {
				expect.Equal(t, "exit code after SIGTERM", b.Stop(), 0)
			}
			awaitCopies(t, copiers)
			b.Restart(t)
		}
	}
	restartsDone()
	running.Wait()

	// The copiers were killed, probably within a transaction. Their successors copy the rest.
	var input []string
	for _, x := range copiers {
		testkit.Check(t, x.run(testkit.Within(t, 3*clusterPatience), "--transaction-size", "10000"))
		input = append(input, x.input...)
	}
	c.wantCommittedOnce(t, "output", input)
	t.Logf("%d records were copied", len(input))
}

// copier runs TransactionalMessageCopier for one partition of the input.
type copier struct {
	java      []string
	brokers   string
	partition int32
	input     []string
	// reports counts the lines in which the tool has reported progress, which it does after each transaction.
	reports atomic.Int64
}

// keepCopying runs the tool until ctx is done. The tool exits at the end of its input, and then gets more.
func (x *copier) keepCopying(ctx context.Context, producer *kgo.Client) error {
	const recordsPerRun = 20_000
	for ctx.Err() == nil {
		var records []*kgo.Record
		for range recordsPerRun {
			value := fmt.Sprint(x.partition, " ", len(x.input))
			x.input = append(x.input, value)
			records = append(records, &kgo.Record{Partition: x.partition, Value: []byte(value)})
		}
		producing, cancel := context.WithTimeout(context.WithoutCancel(ctx), clusterPatience)
		err := producer.ProduceSync(producing, records...).FirstErr()
		cancel()
		if err != nil {
			return fmt.Errorf("producing the input: %w", err)
		}
		if err := x.run(ctx, "--transaction-size", "10", "--enable-random-aborts"); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// run runs the tool until it exits, or kills it when ctx is done.
func (x *copier) run(ctx context.Context, args ...string) error {
	name := fmt.Sprint("copier-", x.partition)
	cmd := exec.CommandContext(ctx, "java", slices.Concat(x.java, []string{
		"org.apache.kafka.tools.TransactionalMessageCopier", "--broker-list", x.brokers, "--input-topic", "input",
		"--input-partition", strconv.Itoa(int(x.partition)), "--output-topic", "output", "--transactional-id", name,
		"--consumer-group", name}, args)...)
	var errs strings.Builder
	cmd.Stderr, cmd.WaitDelay = &errs, time.Second
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), "ProcessLoop") {
			x.reports.Add(1)
		}
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, errs.String())
	}
	return nil
}

// awaitCopies waits until each copier has run some more transactions.
func awaitCopies(t *testing.T, copiers []*copier) {
	t.Helper()
	const transactions = 20
	for _, x := range copiers {
		before := x.reports.Load()
		testkit.Await(t, 2*clusterPatience, fmt.Sprint("progress of the copier of partition ", x.partition),
			func() bool { return t.Failed() || x.reports.Load() >= before+transactions })
		if t.Failed() {
			t.FailNow()
		}
	}
}
