package kbrokertest_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// This test runs producers and group members while the broker is reset repeatedly. No client fails, no data
// from before a reset survives it, and no record acknowledged after a reset is lost.
func TestReset_under_load_removes_earlier_records_and_loses_no_later_ones(t *testing.T) {
	testkit.Slow(t)
	onOneAndThree(t, testLoad, kbrokertest.Topic("orders", 3), kbrokertest.Topic("payments", 3),
		kbrokertest.Set("group.initial.rebalance.delay.ms", "0"))
}

// loadRecord is the outcome of a record. Its times are reset counts: resets started when it was sent, and resets
// completed when it was acknowledged.
type loadRecord struct{ sentAfter, ackedBefore int32 }

func testLoad(t *testing.T, b controlled, addrs ...string) {
	const resets = 30
	ctx := testkit.Within(t, 2*time.Minute)
	running, stop := context.WithCancel(ctx)
	defer stop()
	connect := func(opts ...kgo.Opt) *kgo.Client {
		return testkit.Client(t, append([]kgo.Opt{kgo.SeedBrokers(addrs...), kgo.DefaultProduceTopic("orders"),
			kgo.FetchMaxWait(100 * time.Millisecond), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}, opts...)...)
	}
	var begun, ended atomic.Int32
	var mu sync.Mutex
	acked := map[string]loadRecord{}
	var all sync.WaitGroup
	for p := range 2 {
		producer := connect()
		all.Go(func() {
			var pending sync.WaitGroup
			for n := 0; running.Err() == nil; n++ {
				value, sent := fmt.Sprint(p, " ", n), ended.Load()
				pending.Add(1)
				producer.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) {
					defer pending.Done()
					if err != nil {
						t.Errorf("producer %d: %v", p, err)
						return
					}
					mu.Lock()
					defer mu.Unlock()
					acked[value] = loadRecord{sent, begun.Load()}
				})
				if n%20 == 0 {
					time.Sleep(time.Millisecond)
				}
			}
			pending.Wait()
		})
	}
	transactional := connect(kgo.TransactionalID("t"), kgo.DefaultProduceTopic("payments"))
	all.Go(func() {
		for n := 0; running.Err() == nil; n++ {
			if err := transactional.BeginTransaction(); err != nil {
				t.Errorf("transaction %d: %v", n, err)
				return
			}
			commit := kgo.TryCommit
			if transactional.ProduceSync(ctx, kgo.StringRecord("t"), kgo.StringRecord("t")).FirstErr() != nil {
				commit = kgo.TryAbort
			}
			if first := transactional.EndTransaction(ctx, commit); first != nil {
				if err := transactional.EndTransaction(ctx, kgo.TryAbort); err != nil {
					t.Errorf("aborting transaction %d: %v, after it failed to end with %v", n, err, first)
					return
				}
			}
		}
	})
	for range 2 {
		member := connect(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"))
		all.Go(func() {
			for running.Err() == nil {
				for _, e := range member.PollFetches(running).Errors() {
					var loss *kgo.ErrDataLoss
					var rejoins *kgo.ErrGroupSession // a reset happened between JoinGroup and SyncGroup; the client continues
					if !errors.As(e.Err, &loss) && !errors.As(e.Err, &rejoins) && running.Err() == nil {
						t.Errorf("polling as a member: %v", e.Err)
					}
				}
			}
		})
	}
	admin := kadm.NewClient(connect())
	for n := range resets {
		begun.Add(1)
		b.Reset(t)
		ended.Add(1)
		if _, err := admin.CreateTopic(ctx, 1, -1, nil, "made"); err != nil {
			t.Errorf("creating a topic after reset %d: %v", n+1, err)
		}
	}
	time.Sleep(100 * time.Millisecond)
	stop()
	all.Wait()
	if t.Failed() {
		return
	}
	found := map[string]int{}
	ends := testkit.Offsets(t, admin.ListEndOffsets, "orders")
	records, _ := testkit.ReadUpTo(t, 2*time.Minute, connect(kgo.ConsumeTopics("orders")), ends)
	for _, record := range records {
		r := string(record.Value)
		found[r]++
		if was, ok := acked[r]; !ok || was.ackedBefore < resets {
			t.Errorf("the topic has record %q (%+v), want only those acknowledged since the last reset started", r, was)
		}
	}
	for value, r := range acked {
		if r.sentAfter == resets && found[value] != 1 {
			t.Errorf("record %q, sent after the last reset, is there %d times, want once", value, found[value])
		}
	}
	t.Log(strconv.Itoa(len(acked)), "records were acknowledged,", len(found), "of them after the last reset")
}
