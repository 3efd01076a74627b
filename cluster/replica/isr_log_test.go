package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestALeaderLogsWhyItRemovedAFollowerFromTheISR(t *testing.T) {
	const unreachableMillis = 2500
	// In each case broker 2 is missing a record that brokers 1 and 3 have.
	for name, c := range map[string]struct {
		respondsToProbes, diskFull bool
		wait                       time.Duration
		reason                     string
	}{
		"lag": {respondsToProbes: true, wait: lagMillis * time.Millisecond,
			reason: "it has not caught up within replica.lag.time.max.ms"},
		"unreachable": {wait: unreachableMillis * time.Millisecond, reason: "it is unreachable"},
		"full disk":   {respondsToProbes: true, diskFull: true, reason: "it cannot append records; its disk may be full"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, start := newNode(t), time.Now()
				n.host.NowMillis = func() int64 { return n.now + time.Since(start).Milliseconds() }
				n.host.UnreachableMillis = unreachableMillis
				n.host.Contacts = &replica.BrokerContacts{Send: func(_ int32, done func(bool)) { done(c.respondsToProbes) }}
				n.brokers[2].Full = c.diskFull
				changes := replica.NewISRChanges(lagMillis, n.host.NowMillis, n.acceptISRChange)
				var log testkit.Output
				changes.Log = slog.New(slog.NewTextHandler(&log, nil))
				n.host.OnISRChange, n.host.OnRoleChange = changes.Add, changes.Track
				n.create(1, 1, 2, 3).append(1, 1)
				n.fetch(3, 1)
				n.fetch(2, 0)
				if c.diskFull {
					again := n.replicaRead(2, 0)
					again.Again = true
					testkit.Must(released(n.p.ReadAsReplica(again)))
				}
				var running sync.WaitGroup
				t.Cleanup(running.Wait)
				running.Go(func() { changes.Run(t.Context()) })
				running.Go(func() { changes.Tick(t.Context()) })

				time.Sleep(c.wait + time.Second)
				synctest.Wait()
				expect.Equal(t, "the ISR", n.info.ISR, []int32{1, 3})
				_, logged, _ := strings.Cut(log.String(), " ") // without the timestamp
				expect.Equal(t, "the log", logged, fmt.Sprintf(
					"level=WARN msg=\"removed a follower from the ISR\" broker=2 reason=%q partitions=1 first=orders-0\n", c.reason))
			})
		})
	}
}

// acceptISRChange acts as a controller that accepts a change to the node's partition.
func (n *node) acceptISRChange(_ context.Context, sent []metadata.AlterPartition) ([]metadata.AlteredPartition, error) {
	var isr []int32
	for _, m := range sent[0].ISR {
		isr = append(isr, m.BrokerID)
	}
	n.setISR(isr...)
	return []metadata.AlteredPartition{{TopicID: sent[0].TopicID, Partition: sent[0].Partition}}, nil
}
