package replica_test

import (
	"context"
	"errors"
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
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// proposedISR returns the members of the ISR change to send, or nil.
func (n *node) proposedISR() []metadata.ISRMember {
	change, ok := n.p.ISRChange()
	want(n.t, "there is a change", ok, change.ISR != nil)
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
		err     error
		refusal *kerr.Error
		// next is the ISR of the second request; nil if the leader waits for the metadata.
		next []int32
	}{
		"accepted":    {next: []int32{1}},
		"no response": {err: errors.New("timeout"), next: []int32{1}},
		"stale":       {refusal: kerr.InvalidUpdateVersion},
		"ineligible":  {refusal: kerr.IneligibleReplica, next: []int32{1, 2}},
		"unexpected":  {refusal: kerr.UnknownServerError, next: []int32{1}},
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
						if c.refusal != nil {
							row.Err = &metadata.APIError{Kafka: c.refusal}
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
				want(t, "requests within replica.lag.time.max.ms", len(requests), 0)
				time.Sleep(time.Second)
				synctest.Wait()
				var got [2][]metadata.ISRMember
				for i := range min(len(requests), 2) {
					got[i] = <-requests
				}
				want(t, "the first two requests", got, [2][]metadata.ISRMember{members(1), members(c.next...)})
				want(t, "the removal is logged", strings.Contains(log.String(), "broker=2"), name == "accepted")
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
		want(t, name, n.proposedISR(), members(c.want...))
		want(t, name+", again", n.proposedISR(), nil)
	}
}

func TestAFollowerWithAFullDiskLeavesTheISRAtOnce(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.append(1, 1)
	n.fetch(3, 1)
	again := n.replicaRead(2, 0)
	again.Again = true
	testkit.Must(released(n.p.ReadAsReplica(again)))
	want(t, "while it may free space", n.proposedISR(), nil)
	n.brokers[2].Full = true
	testkit.Must(released(n.p.ReadAsReplica(again)))
	want(t, "once the controller knows", n.proposedISR(), members(1, 3))
}

func TestEachBrokerHasOneProbeInFlight(t *testing.T) {
	var probes []func(bool)
	contacts := &replica.BrokerContacts{Send: func(_ int32, done func(bool)) { probes = append(probes, done) }}
	contacts.Add(2)
	contacts.Probe(2)
	contacts.Probe(2)
	contacts.Probe(3)
	want(t, "probes", len(probes), 2)
	probes[0](true)
	probes[1](false)
	want(t, "contacts", []uint64{contacts.Count(2), contacts.Count(3)}, []uint64{2, 0})
	contacts.Probe(3)
	want(t, "probes", len(probes), 3)
}

func TestAReplicationQuotaAllowsABurstOfOneSecond(t *testing.T) {
	var none *replica.ReplicationQuota
	none.Take(5000, 1<<30)
	want(t, "a nil quota", []any{none.Limited(), none.Until(5000)}, []any{false, int64(5000)})

	var q replica.ReplicationQuota
	q.SetRate(3000)
	q.Take(5000, 3000)
	want(t, "after the burst", []any{q.Limited(), q.Until(5000)}, []any{true, int64(5000)})
	q.Take(5000, 1000)
	q.SetRate(3000)
	want(t, "after a third of a second more", q.Until(5000), 5334)
	want(t, "later", q.Until(6000), 6000)
	q.SetRate(0)
	want(t, "after a new rate", q.Until(5000), 5000)
	q.Take(5000, 1<<30)
	want(t, "the longest wait", q.Until(5000), 64_000)
	q.SetRate(math.MaxInt64)
	q.Take(5000, 1<<30)
	want(t, "without a limit", []any{q.Limited(), q.Until(5000)}, []any{false, int64(5000)})

	for list, throttled := range map[string]bool{"*": true, "0:1, 4:2": true, "4:1,0:2": false, "4": false, "": false} {
		want(t, list, replica.ThrottledReplica(strings.Split(list, ","), 4, 2), throttled)
	}
}
