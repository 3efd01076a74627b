package kbrokertest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

func clusterClient(t *testing.T, c *kbrokertest.Cluster, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append([]kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.Dialer(retryingDial)}, opts...)...)
}

// retryingDial makes a stopped broker look like a slow one. If the connection for a coordinator lookup is refused, the
// client tries another broker, which may also be stopped, and then fails the transaction. After a timeout it keeps
// retrying.
func retryingDial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	if errno.Is(err, syscall.ECONNREFUSED) {
		err = &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}
	return conn, err
}

func testContext(t *testing.T) context.Context { return testkit.Within(t, time.Minute) }

// byName returns versions in which requests name topics by name, not by id.
func byName() *kversion.Versions {
	v := kversion.Stable()
	v.SetMaxKeyVersion(0, 12)
	v.SetMaxKeyVersion(9, 8)
	return v
}

func newClusterTopic(t *testing.T, cl *kgo.Client, name string, partitions int32) {
	t.Helper()
	testkit.CreateTopic(t, cl, name, partitions, 3, "min.insync.replicas=2")
}

// stableOffsets returns the last stable offsets of a topic's partitions.
func stableOffsets(t *testing.T, cl *kgo.Client, topic string) map[int32]int64 {
	t.Helper()
	return testkit.Offsets(t, kadm.NewClient(cl).ListCommittedOffsets, topic)
}

// coordinatorOf waits for the coordinator of a group (kind 0) or a transactional id (kind 1), and returns its node id.
func coordinatorOf(t *testing.T, cl *kgo.Client, kind int8, key string) (node int) {
	t.Helper()
	until(t, "there is a coordinator", func() bool {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType, req.CoordinatorKeys, req.CoordinatorKey = kind, []string{key}, key
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil {
			return false
		}
		node = int(resp.Coordinators[0].NodeID)
		return resp.Coordinators[0].ErrorCode == 0
	})
	return node
}

// committedSum returns the sum of the offsets that a group has committed, from its coordinator.
func committedSum(t *testing.T, cl *kgo.Client, group, topic string, partitions int32) (sum int64) {
	t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	of := kmsg.NewOffsetFetchRequestGroupTopic()
	of.Topic = topic
	for p := range partitions {
		of.Partitions = append(of.Partitions, p)
	}
	g.Topics = append(g.Topics, of)
	req.Groups = append(req.Groups, g)
	until(t, "the coordinator answers", func() bool {
		sum = 0
		// The client itself would keep retrying a coordinator that it can't connect to.
		resp, err := cl.Broker(coordinatorOf(t, cl, 0, group)).Request(t.Context(), req)
		if err != nil || resp.(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode != 0 {
			return false
		}
		for _, p := range resp.(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions {
			sum += max(p.Offset, 0)
		}
		return true
	})
	return sum
}

// restarted stops a broker, calls meanwhile, and starts the broker again.
func restarted(c *kbrokertest.Cluster, id int, meanwhile func()) {
	c.Stop(id)
	meanwhile()
	c.Start(id)
}

// Every broker of a cluster stops and comes back while a group consumes. The members must never have to rejoin, and
// each new coordinator must return the last acknowledged commit.
func TestCluster_CGRP_40_OFFS_01_CGRP_41_a_group_outlives_its_coordinators(t *testing.T) {
	testkit.Slow(t)
	c := kbrokertest.StartCluster(t, 3)
	ctx := testContext(t)
	writer := clusterClient(t, c, kgo.MaxVersions(byName()))
	newClusterTopic(t, writer, "t", 3)
	assigned := make(chan map[string][]int32, 10)
	cl := clusterClient(t, c, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(20*time.Second), kgo.HeartbeatInterval(100*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { assigned <- p }))
	n := int64(0)
	round := func() {
		t.Helper()
		n++
		testkit.Produce(t, writer, &kgo.Record{Topic: "t", Value: fmt.Append(nil, n)})
		var got []*kgo.Record
		for len(got) == 0 && ctx.Err() == nil { // failed fetches are retried
			got = cl.PollRecords(ctx, 1).Records()
		}
		if len(got) != 1 || string(got[0].Value) != fmt.Sprint(n) {
			t.Fatalf("read %v, want %d", got, n)
		}
		until(t, "the offset is committed", func() bool { return cl.CommitRecords(ctx, got...) == nil })
		sum := committedSum(t, writer, "g", "t", 3)
		expect.RequireEqual(t, "the sum of the committed offsets", sum, n)
	}
	round()
	_, generation := cl.GroupMetadata()
	for id := 1; id <= 3; id++ {
		restarted(c, id, func() {
			round()
			if at := coordinatorOf(t, writer, 0, "g"); at == id {
				t.Errorf("the coordinator is the stopped broker %d, want another", at)
			}
			round()
		})
		round()
	}
	if _, now := cl.GroupMetadata(); now != generation || len(assigned) != 1 {
		t.Errorf("got generation %d and %d assignments, want generation %d and 1", now, len(assigned), generation)
	}
}

// produceAs appends one record of an idempotent producer, whichever broker leads the partition.
func produceAs(ctx context.Context, cl *kgo.Client, topic string, producer int64, sequence int32,
	value string) (offset int64, err error) {
	records := batch.NewBuilder().SetProducer(producer, 0, sequence).Append(time.Now().UnixMilli(), nil,
		[]byte(value)).Build()
	for ctx.Err() == nil {
		req := testkit.ProduceRequest(topic, 0, -1, records)
		req.TimeoutMillis = 5000
		resp, err := req.RequestWith(ctx, cl)
		if err != nil || len(resp.Topics) == 0 {
			continue
		}
		p := resp.Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(p.ErrorCode); err == nil || !kerr.IsRetriable(err) {
			return p.BaseOffset, err
		}
		cl.ForceMetadataRefresh()
	}
	return -1, ctx.Err()
}

func TestCluster_IDEM_10_the_next_leader_deduplicates_a_retried_batch(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3)
	ctx := testContext(t)
	cl := clusterClient(t, c, kgo.MaxVersions(byName()))
	newClusterTopic(t, cl, "t", 1)
	init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, cl)
	if err != nil || init.ErrorCode != 0 {
		t.Fatalf("InitProducerId: got %+v, %v, want no error", init, err)
	}
	for sequence := range int32(6) {
		value := fmt.Sprint("v", sequence)
		offset, err := produceAs(ctx, cl, "t", init.ProducerID, sequence, value)
		if err != nil || offset != int64(sequence) {
			t.Fatalf("producing %s: got offset %d, %v, want %d", value, offset, err, sequence)
		}
		meta, err := kadm.NewClient(cl).Metadata(ctx, "t")
		testkit.Check(t, err)
		restarted(c, int(meta.Topics["t"].Partitions[0].Leader), func() {
			again, err := produceAs(ctx, cl, "t", init.ProducerID, sequence, value)
			if err != nil || again != offset {
				t.Errorf("retrying %s: got offset %d, %v, want the original %d", value, again, err, offset)
			}
		})
		if sequence == 0 { // every leader rejects a sequence gap
			if _, err := produceAs(ctx, cl, "t", init.ProducerID, 3, "hole"); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
				t.Errorf("producing with a sequence gap: got error %v, want OUT_OF_ORDER_SEQUENCE_NUMBER", err)
			}
		}
	}
}

// Transactions span partitions of every broker, and every broker stops and comes back during one. Each transaction,
// with the group offsets that it commits, must be visible as a whole or not at all.
func TestCluster_TXN_23_TXN_27_TXN_24_transactions_stay_atomic_while_brokers_restart(t *testing.T) {
	testkit.Slow(t)
	c := kbrokertest.StartCluster(t, 3)
	for _, protocol := range []struct {
		name    string
		produce int16
		commit  int16
		end     int16
	}{{"the first protocol", 11, 4, 4}, {"the second protocol", 12, 5, 5}} {
		t.Run(protocol.name, func(t *testing.T) {
			ctx := testContext(t)
			versions := kversion.Stable()
			versions.SetMaxKeyVersion(0, protocol.produce)
			versions.SetMaxKeyVersion(28, protocol.commit)
			versions.SetMaxKeyVersion(26, protocol.end)
			topic := fmt.Sprint("t", protocol.end)
			id := "x" + topic
			cl := clusterClient(t, c, kgo.MaxVersions(versions), kgo.TransactionalID(id),
				kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionTimeout(20*time.Second))
			newClusterTopic(t, cl, topic, 3)
			var want []string
			transaction := func(name string, commit bool, meanwhile func()) {
				t.Helper()
				testkit.Check(t, cl.BeginTransaction())
				for p := range int32(3) {
					cl.Produce(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte(name)}, func(_ *kgo.Record, err error) {
						if err != nil {
							t.Errorf("producing %s to partition %d: %v", name, p, err)
						}
					})
				}
				testkit.Check(t, cl.Flush(ctx))
				meanwhile()
				if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
					t.Fatalf("ending transaction %s: %v", name, err)
				}
				if commit {
					want = append(want, name, name, name)
				}
			}
			nothing := func() {}
			transaction("a", true, nothing)
			transaction("b", false, nothing)
			for broker := 1; broker <= 3; broker++ {
				transaction(fmt.Sprint("open", broker), true, func() { c.Stop(broker) })
				transaction(fmt.Sprint("without", broker), true, nothing)
				transaction(fmt.Sprint("abort", broker), false, func() { c.Start(broker) })
			}
			at := coordinatorOf(t, cl, 1, id)
			transaction("coordinator", true, func() { c.Stop(at) })
			transaction("last", true, func() { c.Start(at) })
			reader := clusterClient(t, c, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			var got []string
			for len(got) < len(want) && ctx.Err() == nil {
				reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
			}
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("read %q\nwant %q", got, want)
			}
			// No transaction is left open in any partition.
			ends := testkit.Offsets(t, kadm.NewClient(cl).ListEndOffsets, topic)
			if stable := stableOffsets(t, cl, topic); !maps.Equal(stable, ends) {
				t.Errorf("the last stable offsets: got %v, want the end offsets %v", stable, ends)
			}
		})
	}
}

// If a transaction's producer and its coordinator are both gone, the next coordinator aborts it when it times out.
func TestCluster_TXN_27_TXN_25_a_transaction_times_out_on_the_next_coordinator(t *testing.T) {
	testkit.Slow(t)
	c := kbrokertest.StartCluster(t, 3)
	ctx := testContext(t)
	cl := clusterClient(t, c, kgo.TransactionalID("x"), kgo.TransactionTimeout(3*time.Second))
	newClusterTopic(t, cl, "t", 1)
	testkit.Check(t, cl.BeginTransaction())
	testkit.Produce(t, cl, &kgo.Record{Topic: "t", Value: []byte("open")})
	other := clusterClient(t, c)
	restarted(c, coordinatorOf(t, other, 1, "x"), func() {
		until(t, "the transaction is aborted", func() bool {
			stable, err := kadm.NewClient(other).ListCommittedOffsets(ctx, "t")
			if err != nil {
				return false
			}
			o, _ := stable.Lookup("t", 0)
			return o.Offset == 2 // the record and its marker
		})
	})
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("committing after the timeout: got no error, want one")
	}
}

// When DeleteRecords responds, the records are deleted and all replicas have the requested log start offset, regardless
// of which one leads. The request does not wait for a stopped broker, which gets the same log start offset when it
// restarts.
func TestCluster_DREC_05_DREC_06_records_are_deleted_from_every_replica(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3)
	ctx := testContext(t)
	cl := clusterClient(t, c)
	admin := kadm.NewClient(cl)
	newClusterTopic(t, cl, "t", 3)
	writer := clusterClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	fill := func() {
		t.Helper()
		for p := range int32(3) {
			for i := range 10 {
				testkit.Produce(t, writer, &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, i)})
			}
		}
	}
	remove := func(before int64) {
		t.Helper()
		offsets := kadm.Offsets{}
		for p := range int32(3) {
			offsets.AddOffset("t", p, before, -1)
		}
		deleted, err := admin.DeleteRecords(ctx, offsets)
		testkit.Check(t, errors.Join(err, deleted.Error()))
		for p := range int32(3) {
			if got, _ := deleted.Lookup("t", p); got.LowWatermark != before {
				t.Errorf("partition %d: low watermark %d, want %d", p, got.LowWatermark, before)
			}
		}
	}
	// begins checks the log start offset of replicas, by querying each broker for its own log.
	begins := func(want int64, ids ...int) {
		t.Helper()
		for _, id := range ids {
			for p := range int32(3) {
				req := testkit.ListOffsetsRequest("t", p, -2)
				req.ReplicaID = -2 // lets a follower respond
				// The client's connection may date from before the broker's restart.
				resp, err := cl.Broker(id).RetriableRequest(ctx, req)
				testkit.Check(t, err)
				if got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.Offset != want {
					t.Errorf("broker %d, partition %d: error %d, begins at %d, want %d", id, p, got.ErrorCode, got.Offset, want)
				}
			}
		}
	}
	fill()
	remove(4)
	begins(4, 1, 2, 3)
	c.Stop(3)
	fill()
	remove(15)
	begins(15, 1, 2)
	c.Start(3)
	remove(16)
	begins(16, 1, 2, 3)
}

// A client that produces through the control API does not have to wait for failover after a broker stops.
func TestCluster_accepts_records_through_leader_failures(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 3))
	every := []kbrokertest.NewRecord{{Partition: new(int32(0))}, {Partition: new(int32(1))}, {Partition: new(int32(2))}}
	want := int64(0)
	for i, lose := range []func(id int){c.Stop, c.Kill, c.Pause, c.CutOff} {
		id := i%3 + 1 // each broker leads a partition
		lose(id)
		c.Produce(t, "orders", every...)
		c.Start(id)
		c.Resume(id)
		c.Connect(id)
		want += 3
		c.Wait(t, kbrokertest.Records("orders", want), kbrokertest.Within(30*time.Second))
	}
	if got := c.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders"}); int64(len(got)) != want {
		t.Errorf("%d records, want %d", len(got), want)
	}
}

// Records that are in flight when a leader or the controller is paused are written exactly once.
func TestCluster_accepts_each_record_once_while_brokers_pause(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 3))
	written, end := int64(0), make(chan struct{})
	var writes sync.WaitGroup
	writes.Go(func() {
		for {
			select {
			case <-end:
				return
			default:
			}
			c.Produce(t, "orders", kbrokertest.NewRecord{Partition: new(int32(written % 3))})
			written++
		}
	})
	for id := 1; id <= 3 && !t.Failed(); id++ {
		for _, lose := range []func(id int){c.Pause, c.CutOffFromBrokers} {
			before := int64(len(c.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders", Limit: 10_000})))
			lose(id)
			c.Wait(t, kbrokertest.Records("orders", before+20), kbrokertest.Within(30*time.Second))
			c.Resume(id)
			c.Connect(id)
		}
	}
	close(end)
	writes.Wait()
	c.Wait(t, kbrokertest.Records("orders", written), kbrokertest.Within(30*time.Second))
	if got := c.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders", Limit: 10_000}); int64(len(got)) != written {
		t.Errorf("%d records, want %d", len(got), written)
	}
}
