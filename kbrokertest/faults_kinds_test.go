package kbrokertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestFail_rejects_only_batches_with_a_matching_record(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	poison := kgo.Record{Key: []byte(`{"id": 7}`), Value: []byte(strings.Repeat("poison ", 100)),
		Headers: []kgo.RecordHeader{{Key: "tenant", Value: []byte("a")}}}
	for name, c := range map[string]struct {
		fault kbrokertest.Fault
		hits  bool
	}{
		"key":            {kbrokertest.Fault{Key: []byte(`{"id":7}`)}, true},
		"value":          {kbrokertest.Fault{Value: poison.Value}, true},
		"contains":       {kbrokertest.Fault{Contains: "poison", Topic: "orders"}, true},
		"header":         {kbrokertest.Fault{Headers: []kbrokertest.Header{{Key: "tenant"}}}, true},
		"another header": {kbrokertest.Fault{Headers: []kbrokertest.Header{{Key: "tenant", Value: []byte("b")}}}, false},
		"not one record": {kbrokertest.Fault{Key: poison.Key, Contains: "good"}, false},
		"another topic":  {kbrokertest.Fault{Contains: "poison", Topic: "bills"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c.fault.Error, c.fault.Times = "INVALID_RECORD", kbrokertest.Always
			b.Fail(t, c.fault)
			cl := testkit.ClientOf(t, b.Addr(), kgo.DefaultProduceTopic("orders"),
				kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerLinger(20*time.Millisecond)) // one request, compressed
			bad := poison
			for _, r := range cl.ProduceSync(testContext(t), &bad, &kgo.Record{Partition: 1, Value: []byte("good")}) {
				if refused := errors.Is(r.Err, kerr.InvalidRecord); refused != (c.hits && r.Record.Partition == 0) {
					t.Errorf("producing to partition %d: got error %v, want INVALID_RECORD: %t", r.Record.Partition, r.Err, !refused)
				}
			}
		})
	}
}

// inBubble starts a broker and a client for use in a synctest bubble, where time is exact.
func inBubble(t *testing.T, opts ...kgo.Opt) (*kbrokertest.Broker, *kgo.Client) {
	t.Helper()
	b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
	cl := testkit.ClientOf(t, b.Addr(), append(opts, kgo.Dialer(b.Dial), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	send(t, cl, "orders", "first")
	return b, cl
}

func TestFail_jitter_and_bandwidth_delay_responses_reproducibly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, cl := inBubble(t)
		took := func(value string) time.Duration {
			began := time.Now()
			send(t, cl, "orders", value)
			return time.Since(began)
		}
		var runs [2][5]time.Duration
		for run := range runs {
			f := b.Fail(t, kbrokertest.Fault{API: "Produce", Delay: time.Second, Jitter: time.Second, Seed: 3,
				Times: kbrokertest.Always})
			for i := range runs[run] {
				if runs[run][i] = took("v"); runs[run][i] < time.Second || runs[run][i] > 2*time.Second {
					t.Errorf("a response took %v, want 1s to 2s", runs[run][i])
				}
			}
			f.Remove()
		}
		if runs[0] != runs[1] || runs[0][0] == runs[0][1] {
			t.Errorf("the delays of two runs with one seed: got %v, want equal runs of varying delays", runs)
		}
		b.Fail(t, kbrokertest.Fault{Topic: "orders", Bandwidth: 100_000, Times: kbrokertest.Always})
		if d := took(strings.Repeat("v", 300_000)); d < 3*time.Second || d > 3100*time.Millisecond {
			t.Errorf("writing 300 kB takes %v, want 3s to 3.1s", d)
		}
		began := time.Now()
		testkit.Poll(t, testkit.ClientOf(t, b.Addr(), kgo.Dialer(b.Dial), kgo.ConsumeTopics("orders")), 12)
		if d := time.Since(began); d < 3*time.Second || d > 3100*time.Millisecond {
			t.Errorf("reading 300 kB takes %v, want 3s to 3.1s", d)
		}
	})
}

func TestFail_releases_responses_once_the_fault_is_removed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, cl := inBubble(t, kgo.RequestRetries(0))
		for _, fault := range []kbrokertest.Fault{{Delay: time.Hour}, {NoAnswer: true}} {
			fault.API = "ListGroups"
			f, answered := b.Fail(t, fault), make(chan error, 1)
			go func() {
				_, err := cl.Broker(1).Request(t.Context(), kmsg.NewPtrListGroupsRequest())
				answered <- err
			}()
			f.Wait(t, 1)
			synctest.Wait()
			removed := time.Now()
			f.Remove()
			if err := <-answered; (err != nil) != fault.NoAnswer || time.Since(removed) > 0 || f.Hits() != 1 {
				t.Errorf("removing the fault: got error %v after %v and %d hits, want no delay, 1 hit, and an error: %t",
					err, time.Since(removed), f.Hits(), fault.NoAnswer)
			}
		}
	})
}

func TestFail_between_brokers_stalls_the_replication_of_only_its_topic(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 1), kbrokertest.Topic("bills", 1))
	cl := clusterClient(t, c)
	send(t, cl, "orders", "first")
	send(t, cl, "bills", "first")
	f := c.Fail(t, kbrokertest.Fault{From: kbrokertest.FromBrokers, API: "Fetch", Topic: "orders",
		Error: "KAFKA_STORAGE_ERROR", Times: kbrokertest.Always})
	c.ProduceText(t, "bills", "ends the fetches that wait")
	c.Wait(t, kbrokertest.Hits(f.ID(), 4))
	acknowledged := make(chan error, 1)
	clusterClient(t, c).Produce(context.WithoutCancel(t.Context()), &kgo.Record{Topic: "orders"},
		func(_ *kgo.Record, err error) { acknowledged <- err })
	send(t, cl, "bills", "second")
	if got := testkit.Poll(t, clusterClient(t, c, kgo.ConsumeTopics("orders")), 1); got[0] != "first" {
		t.Errorf("a client read %q, want \"first\"", got)
	}
	c.Wait(t, kbrokertest.Hits(f.ID(), f.Hits()+10))
	select {
	case err := <-acknowledged:
		t.Fatalf("producing a record that no follower has: got a response with error %v, want none yet", err)
	default:
	}
	f.Remove()
	if err := <-acknowledged; err != nil {
		t.Error(err)
	}
}

func TestPause_standalone_broker_withholds_pending_responses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, cl := inBubble(t, kgo.ConsumeTopics("orders"))
		testkit.Poll(t, cl, 1)
		synctest.Wait() // the next fetch waits
		b.Pause(t)
		b.ProduceText(t, "orders", "second")
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		expect.Equal(t, "records from a paused broker", cl.PollFetches(ctx).NumRecords(), 0)
		b.Resume(t)
		testkit.Poll(t, cl, 1)
		testkit.Check(t, b.Kill())
		b.Restart(t)
		send(t, cl, "orders", "third")
		if got := testkit.Poll(t, cl, 1); got[0] != "third" {
			t.Errorf("records after the restart: got %q, want \"third\"", got)
		}
	})
}
