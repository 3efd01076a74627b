package replica_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// proposedISR returns the members of the ISR change to send, or nil.
func (n *node) proposedISR() []metadata.ISRMember {
	n.t.Helper()
	change, ok := n.p.ISRChange()
	expect.Equal(n.t, fmt.Sprintf("ok of ISRChange with the ISR %v", change.ISR), ok, change.ISR != nil)
	return change.ISR
}

func members(ids ...int32) (isr []metadata.ISRMember) {
	for _, id := range ids {
		isr = append(isr, metadata.ISRMember{BrokerID: id, BrokerEpoch: int64(10 * id)})
	}
	return isr
}

func TestALaggingFollowerIsReportedUntilTheControllerDecides(t *testing.T) {
	for name, c := range map[string]struct {
		err       error
		rejection *kerr.Error
		// next is the ISR of the second request; nil if the leader waits for the metadata.
		next []int32
	}{
		"accepted":    {next: []int32{1}},
		"no response": {err: errors.New("timeout"), next: []int32{1}},
		"stale":       {rejection: kerr.InvalidUpdateVersion},
		"ineligible":  {rejection: kerr.IneligibleReplica, next: []int32{1, 2}},
		"unexpected":  {rejection: kerr.UnknownServerError, next: []int32{1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, start := newNode(t), time.Now()
				n.host.NowMillis = func() int64 { return time.Since(start).Milliseconds() }
				requests := make(chan []metadata.ISRMember, 100)
				changes := replica.NewISRChanges(lagMillis, n.host.NowMillis,
					func(_ context.Context, sent []metadata.AlterPartition) ([]metadata.AlteredPartition, error) {
						requests <- sent[0].ISR
						row := metadata.AlteredPartition{TopicID: sent[0].TopicID, Partition: sent[0].Partition}
						if c.rejection != nil {
							row.Err = &metadata.APIError{Kafka: c.rejection}
						}
						if len(requests) > 1 {
							row.Err = &metadata.APIError{Kafka: kerr.FencedLeaderEpoch}
						}
						return []metadata.AlteredPartition{row}, c.err
					})
				var log testkit.Output
				changes.Log = slog.New(slog.NewTextHandler(&log, nil))
				n.host.OnISRChange, n.host.OnRoleChange = changes.Add, changes.Track
				var running sync.WaitGroup
				t.Cleanup(running.Wait)
				running.Go(func() { changes.Run(t.Context()) })
				running.Go(func() { changes.Tick(t.Context()) })
				synctest.Wait()
				n.create(1, 1, 2).append(1, 1)

				time.Sleep(lagMillis * time.Millisecond)
				synctest.Wait()
				expect.Equal(t, "requests within replica.lag.time.max.ms", len(requests), 0)
				time.Sleep(time.Second)
				synctest.Wait()
				var got [2][]metadata.ISRMember
				for i := range min(len(requests), 2) {
					got[i] = <-requests
				}
				expect.Equal(t, "ISR of the first request", got[0], members(1))
				expect.Equal(t, "ISR of the second request", got[1], members(c.next...))
				expect.Equal(t, fmt.Sprintf("the removal is in the log %q", log.String()),
					strings.Contains(log.String(), "broker=2"), name == "accepted")
			})
		})
	}
}

func TestAFollowerJoinsTheISROnlyIfItsBrokerIsActive(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*node)
		want   []int32
	}{
		"active":           {func(*node) {}, []int32{1, 2}},
		"fenced":           {func(n *node) { n.brokers[2].Fenced = true }, nil},
		"unknown":          {func(n *node) { delete(n.brokers, 2) }, nil},
		"a newer instance": {func(n *node) { n.brokers[2].Epoch-- }, nil},
	} {
		n := newNode(t).create(1, 1, 2)
		n.setISR(1)
		n.append(1, 1)
		c.change(n)
		n.fetch(2, 1)
		expect.Equal(t, name+": proposed ISR", n.proposedISR(), members(c.want...))
		expect.Equal(t, name+": proposed ISR at the second call", n.proposedISR(), nil)
	}
}

func TestAFollowerWithAFullDiskLeavesTheISRImmediately(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.append(1, 1)
	n.fetch(3, 1)
	again := n.replicaRead(2, 0)
	again.Again = true
	testkit.Must(released(n.p.ReadAsReplica(again)))
	expect.Equal(t, "proposed ISR while the follower may free space", n.proposedISR(), nil)
	n.brokers[2].Full = true
	testkit.Must(released(n.p.ReadAsReplica(again)))
	expect.Equal(t, "proposed ISR once the follower's disk is registered as full", n.proposedISR(), members(1, 3))
}

func TestEachBrokerHasOneProbeInFlight(t *testing.T) {
	var probes []func(bool)
	contacts := &replica.BrokerContacts{Send: func(_ int32, done func(bool)) { probes = append(probes, done) }}
	contacts.Add(2)
	contacts.Probe(2)
	contacts.Probe(2)
	contacts.Probe(3)
	expect.Equal(t, "probes of two brokers", len(probes), 2)

	probes[0](true)
	probes[1](false)
	expect.Equal(t, "contacts with the responding broker", contacts.Count(2), 2)
	expect.Equal(t, "contacts with the unresponsive broker", contacts.Count(3), 0)

	contacts.Probe(3)
	expect.Equal(t, "probes after the first have completed", len(probes), 3)
}

func TestAReplicationQuotaAllowsABurstOfOneSecond(t *testing.T) {
	var none *replica.ReplicationQuota
	none.Take(5000, 1<<30)
	expect.Equal(t, "Limited of a nil quota", none.Limited(), false)
	expect.Equal(t, "Until of a nil quota", none.Until(5000), 5000)

	var q replica.ReplicationQuota
	q.SetRate(3000)
	q.Take(5000, 3000)
	expect.Equal(t, "Limited with a rate", q.Limited(), true)
	expect.Equal(t, "Until after the burst", q.Until(5000), 5000)
	q.Take(5000, 1000)
	q.SetRate(3000)
	expect.Equal(t, "Until after a third of a second's bytes more", q.Until(5000), 5334)
	expect.Equal(t, "Until once the debt is paid", q.Until(6000), 6000)

	q.SetRate(0)
	expect.Equal(t, "Until after a new rate", q.Until(5000), 5000)
	q.Take(5000, 1<<30)
	expect.Equal(t, "Until for the longest wait", q.Until(5000), 64_000)

	q.SetRate(math.MaxInt64)
	q.Take(5000, 1<<30)
	expect.Equal(t, "Limited without a limit", q.Limited(), false)
	expect.Equal(t, "Until without a limit", q.Until(5000), 5000)

	for list, throttled := range map[string]bool{"*": true, "0:1, 4:2": true, "4:1,0:2": false, "4": false, "": false} {
		expect.Equal(t, fmt.Sprintf("ThrottledReplica for partition 4 on broker 2 with %q", list),
			replica.ThrottledReplica(strings.Split(list, ","), 4, 2), throttled)
	}
}
