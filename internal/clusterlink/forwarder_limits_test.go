package clusterlink

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestForwarder_CountsWhatIsInFlightUpToItsLimits(t *testing.T) {
	withScriptedLink(t, Start{Forward: true}, func(t *testing.T, l *scriptedLink) {
		f, idleConn := l.forwarder, &forwardConn{queued: make(chan struct{}, 1)}
		f.conns[""] = []*forwardConn{idleConn}
		request := func(bytes int) *forwardRequest {
			return &forwardRequest{bytes: bytes, batches: []forwardedBatch{{tp: ordersZero}}}
		}
		enqueued := func(r *forwardRequest) bool { return testkit.Must(f.enqueue(r)) }
		large, small, rest := request(maxForwardedBytes+1), request(10), request(maxForwardedBytes-10)
		expect.Equal(t, "a large request alone", []bool{enqueued(large), enqueued(small), f.idle([]string{"orders"})},
			[]bool{true, false, false})
		f.release(large)
		expect.Equal(t, "up to the limit",
			[]bool{enqueued(small), enqueued(request(maxForwardedBytes - 9)), enqueued(rest)},
			[]bool{true, false, true})
		f.release(rest)
		idleConn.broken = true
		expect.Equal(t, "behind a request on a broken connection", enqueued(request(1)), false)
		f.release(small)
		expect.Equal(t, "afterwards", []any{f.idle([]string{"orders"}), f.bytes, len(f.leases), idleConn.requests},
			[]any{true, 0, 0, 0})
		for _, want := range []bool{true, true, true, false} {
			expect.Equal(t, "each batch was forwarded once", f.wasForwarded(ordersZero, batch.Header{}), want)
		}
		idleConn.broken = false
		for id := range int64(maxFingerprints) {
			f.forwarded[fingerprint{producerID: id}] = 1
		}
		expect.Equal(t, "fingerprints after the limit", []any{enqueued(small), len(f.forwarded)}, []any{true, 1})
		expect.Equal(t, "close waits", timeOf(func() { f.close(t.Context()) }), closeTimeout)
		f.release(small)
		expect.Equal(t, "close without requests", timeOf(func() { f.close(t.Context()) }), 0)
		_, err := f.enqueue(small)
		expect.ErrorIs(t, "after close", err, replica.ErrNotLeader)
	})
}

func TestForwarder_SharesTheLeastBusyConnectionAndRetiresIdleOnes(t *testing.T) {
	withScriptedLink(t, Start{Forward: true}, func(t *testing.T, l *scriptedLink) {
		f := l.forwarder
		for i := range maxForwardConns {
			f.conns[""] = append(f.conns[""],
				&forwardConn{requests: 9 - min(i, 5), broken: i == 5, queued: make(chan struct{}, 1)})
		}
		expect.Equal(t, "the connection", slices.Index(f.conns[""], f.newLease("").conn), 6)
		for _, c := range []struct {
			requests       int
			signaled, idle bool
		}{{0, false, true}, {1, false, false}, {0, true, false}} {
			conn := &forwardConn{requests: c.requests, queued: make(chan struct{}, 1)}
			if c.signaled {
				conn.queued <- struct{}{}
			}
			_, idle := f.next(t.Context(), conn)
			expect.Equal(t, fmt.Sprint(c), []bool{idle, conn.broken}, []bool{c.idle, c.idle})
		}
		retired := f.conns[""][0]
		f.retire(retired)
		expect.Equal(t, "retired", []any{retired.usable(), len(f.conns[""])}, []any{false, maxForwardConns - 1})
		l.cancel()
		queued, err := f.enqueue(&forwardRequest{})
		expect.Equal(t, "after the link has stopped", []any{queued, err}, []any{false, replica.ErrNotLeader})
	})
	r := produceRequest([]forwardedBatch{{tp: ordersZero}, {tp: ordersOne}, {tp: partition{Topic: "other"}}})
	expect.Equal(t, "topics, and the source times out first",
		[]any{len(r.Topics), millis(int64(r.TimeoutMillis)) < forwardTimeout}, []any{2, true})
}

func TestForwarder_AcknowledgesOnlyWhatWillBeMirrored(t *testing.T) {
	withScriptedLink(t, Start{Forward: true}, func(t *testing.T, l *scriptedLink) {
		unusable := replica.NewPartition(l.w.brokers[0].host, ordersZero, metadatatest.ID(9),
			&metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 2}, 1, &replica.TopicStats{})
		own, others := ordersZero, ordersOne
		if l.w.Image().Partition("orders", 0).Leader != 1 {
			own, others = others, own
		}
		want := func(what string, tp partition, local *replica.Partition, want error) {
			t.Helper()
			info, err := l.forwarder.resultOf(forwardedBatch{tp: tp, local: local, header: batch.Header{LastOffsetDelta: 2}},
				&kmsg.ProduceResponseTopicPartition{BaseOffset: 5})
			if !errors.Is(err, want) || err == nil && info.LastOffset != 7 {
				t.Errorf("%s: got %+v, %v", what, info, err)
			}
		}
		want("the leader", own, l.w.partitions[own], nil)
		want("a leader without a lease", own, unusable, replica.ErrNotLeader)
		want("another broker leads now", others, unusable, nil)
		want("the partition is gone", partition{Topic: "orders", Partition: 9}, unusable, nil)
		l.setFenced(1, true)
		want("a fenced broker", others, unusable, replica.ErrNotLeader)
	})
}

func TestRoute_HoldsWritesForALimitedPartOfAPromotion(t *testing.T) {
	withScriptedLink(t, Start{Forward: true}, func(t *testing.T, l *scriptedLink) {
		p := metadata.Promotion{BegunMillis: time.Now().Add(-30 * time.Second).UnixMilli()} // the requester's clock is behind
		l.moveOrders(p, metadata.Promoting)
		began := time.Now()
		expect.Equal(t, "forwarded", testkit.Must(l.Route(t.Context(), "orders")), false)
		expect.Equal(t, "held", time.Since(began), maxHold)
		l.setNote(brokerPrefix(drainedNote, 1)+fmt.Sprint(p.BegunMillis), "{}")
		_, err := l.drainReports(p)
		l.setFenced(2, true)
		expect.Equal(t, "a report is missing, and that of a fenced broker isn't",
			[]any{err != nil, len(testkit.Must(l.drainReports(p)))}, []any{true, 1})
		l.mirrors.shared.Store(&mirrorView{mirrors: []*mirror{newMirror(l.w.partitions[ordersZero], time.Now()),
			newMirror(l.w.partitions[ordersOne], time.Now())}})
		expect.Equal(t, "offsets reported",
			[]int64{l.drainReportOf(p, []string{"orders"}).Offsets, l.drainReportOf(p, nil).Offsets}, []int64{4, 0})
		l.links.Store(&map[string]*link{})
		forward, err := l.Route(t.Context(), "orders")
		expect.Equal(t, "before the link runs", []any{forward, err}, []any{false, replica.ErrNotLeader})
	})
}
