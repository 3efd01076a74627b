package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	// slowSync is added to each fsync of one node.
	slowSync = 100 * time.Millisecond
	// slowHealLimit is healLimit for a cluster with a slow disk and much to do.
	slowHealLimit = 3 * time.Minute
	// backgroundRoundLimit is roundLimit for a cluster whose restarts are slow.
	backgroundRoundLimit = 150 * time.Second
	// tinySegmentBytes makes the logs roll every second or so.
	tinySegmentBytes = "16384"
)

// TestBackgroundWorkDisturbsNobody restarts the nodes of a cluster in turn, one of which has a slow disk. Meanwhile
// segments roll, and are compacted, uploaded, expired, deleted, reassigned and moved (background_work_test.go). Nothing
// is broken, so besides a correct history, no client may get a fatal error, and nothing may raise an alarm. It runs
// only if KBROKER_CHAOS is set, as by make chaos.
func TestBackgroundWorkDisturbsNobody(t *testing.T) {
	proc.SkipWithoutRoom(t)
	length := proc.ChaosTime(t, 0)
	if length == 0 {
		t.Skip("set KBROKER_CHAOS to a duration, or run make chaos")
	}
	for n, left := 0, length; left > 0; n, left = n+1, left-backgroundRoundLimit {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c, logs := startBusyCluster(t, []string{"os", "fsync"}[n%2])
			work := newBackgroundWork(t, c)
			round(t, world{addr: c.Addrs(), replicas: 3, least: 10, length: min(left, backgroundRoundLimit),
				healthyClients: true, settings: map[string]*string{"internal.segment.bytes": new(tinySegmentBytes)},
				trouble: func(_ *recorder, rnd *rand.Rand, _ *counts, more func(int) bool) int {
					ctx, stop := context.WithCancel(t.Context())
					var working sync.WaitGroup
					working.Go(func() { work.run(ctx) })
					defer working.Wait()
					defer stop()
					return restartInTurn(t, c, rnd, more)
				}})
			work.check()
			checkNoAlarm(t, c, logs)
		})
	}
}

// startBusyCluster starts three nodes with two data directories each, and returns them with their complete logs.
func startBusyCluster(t *testing.T, durability string) (c *proc.Cluster, logs []*testkit.Output) {
	args := []string{"--durability", durability, "--log-level", "info", "--tiered-storage", t.TempDir()}
	for _, setting := range []string{
		"min.insync.replicas=2", "default.replication.factor=3", "group.min.session.timeout.ms=500",
		"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6",
		"log.cleaner.backoff.ms=500", "log.retention.check.interval.ms=500", "log.segment.delete.delay.ms=1000",
		"remote.log.manager.task.interval.ms=200",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
	} {
		args = append(args, "--set", setting)
	}
	c = proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Args: args,
		NodeArgs: func(i int) []string { return []string{"--set", "broker.rack=" + rackOf(i)} }})

	for _, b := range c.Nodes {
		log := &testkit.Output{}
		logs = append(logs, log)
		b.Tee = log
		b.Dir += "," + t.TempDir()
	}
	c.Nodes[0].SlowDisk(t, 0)
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), healLimit))
	c.Nodes[0].SlowDisk(t, slowSync)
	return c, logs
}

func rackOf(node int) string { return fmt.Sprint("rack-", node+1) }

func dataDirs(b *proc.Broker) []string { return strings.Split(b.Dir, ",") }

// restartInTurn restarts one node after the other as long as more returns true, and returns how often. As an operator
// would, it waits until the cluster is healthy before each restart.
func restartInTurn(t *testing.T, c *proc.Cluster, rnd *rand.Rand, more func(int) bool) (restarts int) {
	for ; more(restarts) && !t.Failed(); restarts++ {
		wake.Sleep(t.Context(), time.Duration(2000+rnd.IntN(4000))*time.Millisecond)
		node := restarts % len(c.Nodes)
		if err := c.AwaitWell(t.Context(), slowHealLimit); err != nil {
			t.Errorf("before the restart of node %d: %v", node+1, err)
			break
		}

		began := time.Now()
		if code := c.Nodes[node].Stop(); code != 0 {
			t.Errorf("exit code of node %d: got %d, want 0", node+1, code)
		}
		if err := c.Nodes[node].Up(); err != nil {
			t.Errorf("starting node %d: %v", node+1, err)
		}
		t.Logf("%s node %d was restarted in %s", began.Format("15:04:05.000"), node+1,
			time.Since(began).Round(time.Millisecond))
	}
	return restarts
}

// checkNoAlarm checks the status, stops the nodes, and checks their logs and their data directories.
func checkNoAlarm(t *testing.T, c *proc.Cluster, logs []*testkit.Output) {
	for i, b := range c.Nodes {
		testkit.Eventually(t, slowHealLimit, func() error {
			if out, err := b.Command(t, "status", "--http", b.HTTP); err != nil {
				return fmt.Errorf("kbroker status on node %d: %w\n%s", i+1, err, out)
			}
			return nil
		})
	}

	for i, b := range c.Nodes {
		if code := b.Stop(); code != 0 {
			t.Errorf("exit code of node %d: got %d, want 0", i+1, code)
		}
		for line := range strings.Lines(logs[i].String()) {
			if strings.Contains(line, "level=ERROR") {
				t.Errorf("node %d has logged: %s", i+1, line)
			}
		}
		for _, dir := range dataDirs(b) {
			if out, err := b.Command(t, "log", "verify", "--quiet", dir); err != nil {
				t.Errorf("kbroker log verify on node %d: %v\n%s", i+1, err, out)
			}
		}
	}
}
