package kbrokertest_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func send(t *testing.T, cl *kgo.Client, topic string, values ...string) {
	t.Helper()
	for _, v := range values {
		testkit.Produce(t, cl, &kgo.Record{Topic: topic, Value: []byte(v)})
	}
}

func endOffset(t *testing.T, cl *kgo.Client, topic string) (sum int64) {
	t.Helper()
	for _, end := range testkit.Offsets(t, kadm.NewClient(cl).ListEndOffsets, topic) {
		sum += end
	}
	return sum
}

func TestFail_consumer_continues_after_two_failed_commits(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	produce(t, b, "orders", "one", "two")
	cl := client(t, b, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	f := b.Fail(t, kbrokertest.Fault{API: "OffsetCommit", Group: "billing", Error: "COORDINATOR_NOT_AVAILABLE", Times: 2})
	testkit.Poll(t, cl, 2)
	testkit.Check(t, cl.CommitUncommittedOffsets(t.Context()))
	if f.Hits() != 2 {
		t.Errorf("%d commits failed, want 2", f.Hits())
	}
	lags, err := kadm.NewClient(cl).Lag(t.Context(), "billing")
	if err != nil || lags["billing"].Lag.Total() != 0 {
		t.Errorf("the group's lag: got %+v, %v, want 0", lags, err)
	}
}

func TestFail_producer_finds_the_new_leader_and_continues(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := client(t, b, kgo.MetadataMinAge(10*time.Millisecond))
	f := b.Fail(t, kbrokertest.Fault{API: "Produce", Topic: "orders", Error: "NOT_LEADER_OR_FOLLOWER", Times: 3})
	send(t, cl, "orders", "one")
	if f.Hits() != 3 || endOffset(t, cl, "orders") != 1 {
		t.Errorf("%d requests failed, %d records; want 3 and 1", f.Hits(), endOffset(t, cl, "orders"))
	}
}

func TestFail_producer_writes_once_despite_a_closed_connection(t *testing.T) {
	for _, moment := range []kbrokertest.Fault{{Close: kbrokertest.Before}, {Close: kbrokertest.After}} {
		t.Run(string(moment.Close), func(t *testing.T) {
			b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
			cl := client(t, b, kgo.MetadataMinAge(10*time.Millisecond))
			moment.API = "Produce"
			f := b.Fail(t, moment)
			send(t, cl, "orders", "one")
			if f.Hits() != 1 || endOffset(t, cl, "orders") != 1 {
				t.Errorf("%d connections cut, %d records; want 1 and 1", f.Hits(), endOffset(t, cl, "orders"))
			}
		})
	}
}

func TestFail_NoAnswer_withholds_the_response_to_one_fetch(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	f := b.Fail(t, kbrokertest.Fault{API: "Fetch", Topic: "orders", NoAnswer: true})
	cl := client(t, b, kgo.ConsumeTopics("orders"))
	produce(t, b, "orders", "one")
	f.Wait(t, 1)
	ctx := testkit.Within(t, 20*time.Millisecond)
	if got := cl.PollFetches(ctx); got.NumRecords() > 0 {
		t.Errorf("the withheld fetch: got %d records, want none", got.NumRecords())
	}
	again := client(t, b, kgo.ConsumeTopics("orders"))
	if got := testkit.Poll(t, again, 1); got[0] != "one" {
		t.Errorf("another client's records: got %q, want \"one\"", got)
	}
}

func TestFail_reset_releases_withheld_responses(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	f := b.Fail(t, kbrokertest.Fault{API: "Fetch", NoAnswer: true})
	cl := client(t, b, kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(time.Minute))
	f.Wait(t, 1) // the fetch waits for records
	b.Reset(t)
	produce(t, b, "orders", "one")
	if got := testkit.Poll(t, cl, 1); got[0] != "one" {
		t.Errorf("records after the reset: got %q, want \"one\"", got)
	}
}

func TestFail_hits_only_the_selected_partition(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3))
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(0), kgo.DisableIdempotentWrite())
	b.Fail(t, kbrokertest.Fault{API: "Produce", Topic: "orders", Partition: new(int32(1)), Error: "message_too_large"})
	var records []*kgo.Record
	for p := range int32(3) {
		records = append(records, &kgo.Record{Topic: "orders", Partition: p, Value: []byte{'0' + byte(p)}})
	}
	for _, r := range cl.ProduceSync(t.Context(), records...) {
		if failed := errors.Is(r.Err, kerr.MessageTooLarge); failed != (r.Record.Partition == 1) || !failed && r.Err != nil {
			t.Errorf("producing to partition %d: got error %v, want MESSAGE_TOO_LARGE for partition 1 and none for the others",
				r.Record.Partition, r.Err)
		}
	}
	if n := endOffset(t, cl, "orders"); n != 2 {
		t.Errorf("%d records, want 2", n)
	}

	b.Fail(t, kbrokertest.Fault{API: "Fetch", Topic: "orders", Partition: new(int32(2)), Error: "6",
		Times: kbrokertest.Always})
	reader := client(t, b, kgo.ConsumeTopics("orders"))
	if got := testkit.Poll(t, reader, 1); got[0] != "0" {
		t.Errorf("records while partition 2 fails: got %q, want \"0\"", got)
	}
	b.RemoveFaults()
	if got := testkit.Poll(t, reader, 1); got[0] != "2" {
		t.Errorf("records after the fault's removal: got %q, want \"2\"", got)
	}
}

func TestFail_hits_a_partition_that_an_incremental_fetch_omits(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	cl := client(t, b, kgo.ConsumeTopics("orders"), kgo.KeepRetryableFetchErrors())
	writer := client(t, b)
	send(t, writer, "orders", "one")
	testkit.Poll(t, cl, 1)
	f := b.Fail(t, kbrokertest.Fault{API: "Fetch", Topic: "orders", Partition: new(int32(1)),
		Error: "KAFKA_STORAGE_ERROR"})
	var failed []int32
	for len(failed) == 0 {
		cl.PollFetches(t.Context()).EachError(func(_ string, partition int32, err error) {
			if errors.Is(err, kerr.KafkaStorageError) {
				failed = append(failed, partition)
			} else {
				t.Errorf("fetching partition %d: got error %v, want KAFKA_STORAGE_ERROR", partition, err)
			}
		})
	}
	if !slices.Equal(failed, []int32{1}) || f.Hits() != 1 {
		t.Errorf("partitions %v failed, %d hits; want partition 1 once", failed, f.Hits())
	}
	send(t, writer, "orders", "two", "three", "four")
	testkit.Poll(t, cl, 3)
}

func TestFail_delays_the_response(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := client(t, b)
	send(t, cl, "orders", "one")
	b.Fail(t, kbrokertest.Fault{API: "Produce", Delay: 50 * time.Millisecond})
	began := time.Now()
	send(t, cl, "orders", "two")
	if took := time.Since(began); took < 50*time.Millisecond {
		t.Errorf("the response took %v, want at least 50ms", took)
	}
}

func TestFail_client_is_throttled(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := client(t, b)
	b.Fail(t, kbrokertest.Fault{API: "ListGroups", Throttle: 30 * time.Millisecond})
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), cl)
	if err != nil || resp.ThrottleMillis != 30 {
		t.Errorf("ListGroups: got %+v, %v, want a throttle time of 30 ms", resp, err)
	}
}

func TestFail_consumer_joins_despite_a_loading_coordinator(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	produce(t, b, "orders", "one")
	var faults []*kbrokertest.Failure
	for _, api := range []string{"JoinGroup", "SyncGroup", "OffsetFetch"} {
		loading := kbrokertest.Fault{API: api, Group: "billing", Error: "COORDINATOR_LOAD_IN_PROGRESS"}
		faults = append(faults, b.Fail(t, loading))
	}
	cl := client(t, b, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	testkit.Poll(t, cl, 1)
	for i, f := range faults {
		if f.Hits() != 1 {
			t.Errorf("fault %d has hit %d requests, want 1", i, f.Hits())
		}
	}
}

func TestFail_the_same_seed_hits_the_same_requests(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := client(t, b)
	var first string
	for run := range 100 {
		b.Fail(t, kbrokertest.Fault{API: "ListGroups", Error: "INVALID_REQUEST", Probability: 0.5, Seed: 7,
			Times: kbrokertest.Always})
		hits := ""
		for range 20 {
			resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), cl)
			testkit.Check(t, err)
			hits += fmt.Sprint(resp.ErrorCode, " ")
		}
		b.RemoveFaults()
		if run == 0 {
			first = hits
		} else if hits != first {
			t.Fatalf("the error codes of run %d: got %s\nwant those of the first run: %s", run, hits, first)
		}
	}
}

func TestFail_hits_only_the_selected_broker_even_after_its_restart(t *testing.T) {
	c := kbrokertest.StartCluster(t, 2, kbrokertest.Topic("orders", 2))
	cl := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(10*time.Millisecond))
	f := c.Fail(t, kbrokertest.Fault{API: "ListGroups", Broker: new(int32(2)), Error: "COORDINATOR_LOAD_IN_PROGRESS",
		Times: kbrokertest.Always})
	ask := func(broker int) int16 {
		resp, err := cl.Broker(broker).RetriableRequest(t.Context(), kmsg.NewPtrListGroupsRequest())
		testkit.Check(t, err)
		return resp.(*kmsg.ListGroupsResponse).ErrorCode
	}
	if one, two := ask(1), ask(2); one != 0 || two != kerr.CoordinatorLoadInProgress.Code || f.Hits() != 1 {
		t.Errorf("errors %d and %d, %d hits; want only broker 2 to fail", one, two, f.Hits())
	}
	c.Stop(2)
	c.Start(2)
	if two := ask(2); two != kerr.CoordinatorLoadInProgress.Code {
		t.Errorf("ListGroups after broker 2 has restarted: got error code %d, want COORDINATOR_LOAD_IN_PROGRESS", two)
	}
}
