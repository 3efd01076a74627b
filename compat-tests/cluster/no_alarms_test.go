package cluster

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// alarm matches a log line that routine work must not cause.
var alarm = regexp.MustCompile(`level=ERROR|level=WARN.*(truncat|lost|loss|damage|corrupt|stray|copying it again)`)

// flood writes keyed records and tombstones with acks=1 until the test ends, so that leaders have uncommitted records.
func flood(t *testing.T, c *proc.Cluster, topic string) {
	cl := client(t, c, kgo.DefaultProduceTopic(topic), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.ProducerLinger(0), kgo.MaxProduceRequestsInflightPerBroker(5))
	go func(ctx context.Context) {
		values := [][]byte{nil, make([]byte, 100), make([]byte, 200)}
		for n := 0; ctx.Err() == nil; n++ {
			cl.Produce(ctx, kgo.KeySliceRecord([]byte(strconv.Itoa(n%1000)), values[n%len(values)]), nil)
			if n%10 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
	}(t.Context())
}

// If KBROKER_RELEASED_BIN is set, the first round of restarts is an upgrade.
func TestUpgradeAndOtherRoutineWorkRaiseNoAlarm(t *testing.T) {
	proc.SkipWithoutRoom(t)
	t.Parallel()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: key,
		Args: []string{"--log-level", "warn", "--set", "log.cleaner.backoff.ms=500"}})
	if released := os.Getenv("KBROKER_RELEASED_BIN"); released != "" {
		for _, b := range c.Nodes {
			b.Use(released)
		}
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	cl := client(t, c)
	testkit.CreateTopic(t, cl, "t", 1, 3, "min.insync.replicas=2")
	testkit.CreateTopic(t, cl, "plain", 6, 2, "min.insync.replicas=1")
	testkit.CreateTopic(t, cl, "compacted", 6, 3, "cleanup.policy=compact", "segment.ms=500", "delete.retention.ms=0")
	l := startLoad(t, c, "t")
	flood(t, c, "plain")
	flood(t, c, "compacted")
	restart := func(b *proc.Broker, meanwhile func()) {
		stop(t, b)
		meanwhile()
		b.Restart(t)
		awaitWell(t, c)
	}
	for range 2 {
		for _, b := range c.Nodes {
			restart(b, func() { b.Use(proc.Binary(t)) })
		}
	}
	move := func(replicas ...int32) {
		assign(t, cl, replicas...)
		awaitISR(t, cl, replicas...)
	}
	move(2, 3)
	move(1, 2, 3)
	third := c.Nodes[2]
	restart(third, func() { move(1, 2) })
	move(1, 2, 3)
	restart(third, func() {
		third.Drop("--bootstrap-expect")
		testkit.Check(t, os.RemoveAll(third.Dir))
	})
	for _, b := range c.Nodes {
		stop(t, b)
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	l.check(t, c)
	for i, b := range c.Nodes {
		for line := range strings.Lines(b.Output()) {
			if alarm.MatchString(line) {
				t.Errorf("node %d: %s", i+1, line)
			}
		}
		if dirs := strayDirs(b); len(dirs) > 0 {
			t.Errorf("node %d has left %v", i+1, dirs)
		}
		testkit.Eventually(t, patience, func() error {
			_, err := b.Command(t, "status", "--http", b.HTTP)
			return err
		})
	}
}
