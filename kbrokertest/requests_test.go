package kbrokertest_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestRequests_returns_a_commit_with_its_client_and_offsets(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := testkit.ClientOf(t, b.Addr(), kgo.ClientID("till"), kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	ctx := t.Context()
	send(t, cl, "orders", "one")
	commits := kbrokertest.RequestFilter{API: "OffsetCommit", Group: "billing"}
	if fetched := cl.PollFetches(ctx); fetched.NumRecords() != 1 {
		t.Fatalf("fetched %d records, %v, want 1", fetched.NumRecords(), fetched.Err())
	}
	expect.Equal(t, "OffsetCommit requests before the commit", b.CountRequests(t, commits), 0)
	testkit.Check(t, cl.CommitUncommittedOffsets(ctx))
	all := b.Requests(t, commits)
	if len(all) != 1 {
		t.Fatalf("%d commits, want 1", len(all))
	}
	got := all[0]
	var request struct {
		Topics []struct {
			Topic      string
			Partitions []struct{ Offset int64 }
		}
	}
	testkit.Check(t, json.Unmarshal(got.Request, &request))
	if got.ClientID != "till" || got.Software != "kgo" || got.Errors != nil || len(request.Topics) != 1 ||
		request.Topics[0].Topic != "orders" || request.Topics[0].Partitions[0].Offset != 1 {
		t.Errorf("the request: got %+v\n%s\nwant a successful commit of offset 1 of orders by the kgo client till",
			got, got.Request)
	}
	t.Logf("%s -> %s", got.Request, got.Response)
}

func TestRequests_count_exactly_those_of_a_kind(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2), kbrokertest.Topic("bills", 1))
	cl := testkit.ClientOf(t, b.Addr(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(topic string, partition int32) {
		t.Helper()
		testkit.Produce(t, cl, &kgo.Record{Topic: topic, Partition: partition})
	}
	b.ClearRequests(t)
	produce("orders", 0)
	produce("orders", 1)
	produce("orders", 1)
	produce("bills", 0)
	adm := kadm.NewClient(cl)
	if _, err := adm.DeleteTopics(t.Context(), "bills"); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		f    kbrokertest.RequestFilter
		want int
	}{
		{kbrokertest.RequestFilter{API: "Produce"}, 4},
		{kbrokertest.RequestFilter{API: "produce", Topic: "orders"}, 3},
		{kbrokertest.RequestFilter{API: "0", Topic: "orders", Partition: new(int32(1))}, 2},
		{kbrokertest.RequestFilter{API: "Produce", Topic: "bills"}, 1}, // by its id, although it is gone
		{kbrokertest.RequestFilter{API: "DeleteTopics", Topic: "bills"}, 1},
		{kbrokertest.RequestFilter{API: "Produce", Error: "NONE"}, 4},
		{kbrokertest.RequestFilter{API: "Produce", Error: "NOT_LEADER_OR_FOLLOWER"}, 0},
		{kbrokertest.RequestFilter{API: "Produce", ClientID: "somebody"}, 0},
	} {
		if got := b.CountRequests(t, test.f); got != test.want {
			t.Errorf("CountRequests(%+v): got %d, want %d", test.f, got, test.want)
		}
	}
}

func TestAwaitRequests_returns_with_the_last_one(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ClearRequests(t)
	cl := testkit.ClientOf(t, b.Addr())
	waited := make(chan struct{})
	go func() {
		defer close(waited)
		b.AwaitRequests(t, kbrokertest.RequestFilter{API: "Produce", Topic: "orders"}, 3)
	}()
	for range 3 {
		select {
		case <-waited:
			t.Fatal("AwaitRequests returned before the third request")
		default:
		}
		testkit.Produce(t, cl, &kgo.Record{Topic: "orders"})
	}
	<-waited
}

func TestCountRequests_fails_rather_than_counting_wrong(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	count := func(f kbrokertest.RequestFilter) string {
		return failure(t, func(t testing.TB) { b.CountRequests(t, f) })
	}
	if said := count(kbrokertest.RequestFilter{API: "OffsetComit"}); !strings.Contains(said, "API OffsetComit") {
		t.Errorf("counting a misspelled API: got the failure %q, want one that names it", said)
	}
	produced := kbrokertest.RequestFilter{API: "Produce"}
	if said := count(produced); said != "" {
		t.Errorf("counting before any request: got the failure %q, want none", said)
	}

	b = kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	produce(t, b, "orders", "one")
	for range 2 {
		if said := count(produced); !strings.Contains(said, "ClearRequests") {
			t.Errorf("counting unrecorded requests: got the failure %q, want one that suggests ClearRequests", said)
		}
	}
	b.ClearRequests(t)
	produce(t, b, "orders", "two")
	if n := b.CountRequests(t, produced); n != 1 {
		t.Errorf("%d requests, want 1", n)
	}
}
