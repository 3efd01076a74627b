package kbrokertest_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// readOn reads a topic as a member of a group, and commits what it has read, until the test ends.
func readOn(t *testing.T, cl *kgo.Client) {
	t.Helper()
	done := make(chan struct{})
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			cl.PollFetches(ctx)
			for len(cl.UncommittedOffsets()) > 0 && ctx.Err() == nil { // so that a stopped coordinator is replaced quickly
				_ = cl.CommitUncommittedOffsets(ctx)
			}
		}
	}()
	t.Cleanup(func() { stop(); <-done })
}

// consumerKinds are the groups that consumers of franz-go can have, with their options.
func consumerKinds() map[string][]kgo.Opt {
	common := []kgo.Opt{kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(time.Second), kgo.AllowAutoTopicCreation(), kgo.DisableAutoCommit()}
	return map[string][]kgo.Opt{
		"classic":  append(common[:len(common):len(common)], kgo.ConsumerGroup("billing")),
		"consumer": append(common[:len(common):len(common)], kgo.ConsumerGroup("billing"), kgo.ServerSideBalancer()),
	}
}

func TestWait_returns_when_a_consumer_has_caught_up(t *testing.T) {
	t.Parallel()
	for kind, opts := range consumerKinds() {
		t.Run(kind, func(t *testing.T) {
			b := kbrokertest.Start(t)
			reached := make(chan kbrokertest.Reached)
			go func() { // neither the topic nor the group is there yet
				reached <- b.Wait(t, kbrokertest.Group("billing").Members(1).Stable().CaughtUp().In("orders").Committed(3),
					kbrokertest.Within(patience))
			}()
			b.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 2})
			b.ProduceText(t, "orders", "a", "b", "c")
			readOn(t, client(t, b, opts...))
			g := (<-reached).Groups[0]
			if g.Type != kind || len(g.Members) != 1 || g.Members[0].ClientID != "kgo" || len(g.Partitions) != 2 ||
				len(g.Members[0].Partitions["orders"]) != 2 || g.Members[0].Host != "127.0.0.1" || g.Lag != 0 {
				t.Errorf("the group: got %+v, want type %v, no lag, and one kgo member at 127.0.0.1 with both partitions", g,
					kind)
			}
		})
	}
}

func TestWait_returns_when_a_share_group_has_caught_up(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t)
	b.ProduceText(t, "orders", "a")
	b.SetShareOffsets(t, "workers", kbrokertest.NewOffset{Topic: "orders", Offset: "start"})
	cl := client(t, b, kgo.ConsumeTopics("orders"), kgo.ShareGroup("workers"), kgo.FetchMaxWait(time.Second))
	read := make(chan struct{})
	go func() {
		defer close(read)
		for n := 0; n < 3; {
			f := cl.PollFetches(t.Context())
			if f.Err() != nil {
				return
			}
			n += f.NumRecords()
			cl.MarkAcks(kgo.AckAccept, f.Records()...)
			if err := cl.FlushAcks(t.Context()); err != nil {
				return
			}
		}
	}()
	b.Wait(t, kbrokertest.Group("workers").Members(1).Assigned(1).CaughtUp(), kbrokertest.Within(patience))
	b.ProduceText(t, "orders", "b", "c")
	b.Wait(t, kbrokertest.Group("workers").CaughtUp(), kbrokertest.Within(patience))
	<-read
}

// The member and its commits are requests like those of a Kafka Streams program.
func TestWait_returns_when_a_streams_group_has_caught_up(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	b.ProduceText(t, "t", "a", "b")
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 9) // the last one that names topics
	cl := client(t, b, kgo.MaxVersions(versions))
	(&settingsBroker{b: b, cl: cl}).coordinator(t, "streams")
	streams := modernGroups(t, client(t, b))[2]
	epoch, code := streams.beat("m", 0)
	if code != 0 {
		t.Fatalf("the streams group's heartbeat: got error code %d, want none", code)
	}
	b.Wait(t, kbrokertest.Group("streams").Members(1), kbrokertest.Within(patience))
	reached := make(chan struct{})
	go func() {
		defer close(reached)
		b.Wait(t, kbrokertest.Group("streams").CaughtUp().In("t"), kbrokertest.Within(patience))
	}()
	req := testkit.CommitRequest("streams", "t", 0, 2)
	req.MemberID, req.Generation = "m", epoch
	if resp := ask[*kmsg.OffsetCommitResponse](t, cl, req); resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("OffsetCommit: got error code %d, want none", resp.Topics[0].Partitions[0].ErrorCode)
	}
	<-reached
}

func TestWait_notices_members_that_join_leave_or_are_evicted(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 4))
	opts := consumerKinds()["classic"]
	one, two := client(t, b, opts...), client(t, b, append(opts, kgo.ClientID("second"))...)
	readOn(t, one)
	readOn(t, two)
	b.Wait(t, kbrokertest.Group("billing").Members(2).Stable().Assigned(4), kbrokertest.Within(patience))
	two.LeaveGroup()
	b.Wait(t, kbrokertest.Group("billing").Members(1).Stable().Assigned(4), kbrokertest.Within(patience))
	b.Rebalance(t, "billing")
	b.Wait(t, kbrokertest.Group("billing").Stable(), kbrokertest.Within(patience))
	before := b.GroupInfo(t, "billing").Members[0].ID
	b.Evict(t, "billing", "kgo")
	g := b.Wait(t, kbrokertest.Group("billing").Members(1).Stable(), kbrokertest.Within(patience)).Groups[0]
	if g.Members[0].ID == before {
		t.Error("the member wasn't evicted")
	}
	one.LeaveGroup()
	b.Wait(t, kbrokertest.Group("billing").Members(0), kbrokertest.Within(patience))
	b.DeleteGroup(t, "billing")
	b.Wait(t, kbrokertest.Group("billing").State("Dead"))
}

// A commit's marker takes an offset, and records of open and aborted transactions can't be read.
func TestWait_counts_neither_transaction_markers_nor_aborted_records(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := client(t, b, kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("orders"))
	testkit.Transact(t, cl, kgo.TryAbort, kgo.StringRecord("aborted"))
	testkit.Transact(t, cl, kgo.TryCommit, kgo.StringRecord("first"))
	b.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "3"}) // the marker is left
	b.Wait(t, kbrokertest.Group("billing").CaughtUp())
	testkit.Transact(t, cl, kgo.TryCommit, kgo.StringRecord("second"))
	var values []string
	for _, r := range b.Records(t, "orders", 2) {
		values = append(values, string(r.Value)+"@"+strconv.FormatInt(r.Offset, 10))
	}
	expect.Equal(t, "records and their offsets", strings.Join(values, " "), "first@2 second@4")
	expect.Equal(t, "the group's lag", b.GroupInfo(t, "billing").Lag, 1)
}

func TestWait_returns_when_a_client_is_connected(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t)
	connected := make(chan struct{})
	go func() {
		defer close(connected)
		b.Wait(t, kbrokertest.Connected("billing-1"), kbrokertest.Within(patience))
	}()
	testkit.Check(t, client(t, b, kgo.ClientID("billing-1")).Ping(t.Context()))
	<-connected
}

// A wait covers all brokers of a cluster, even if brokers stop and start in the meantime.
func TestWait_continues_while_brokers_stop_and_start(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 3})
	cl := clusterClient(t, c, kgo.DefaultProduceTopic("orders"), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	readOn(t, cl)
	c.Wait(t, kbrokertest.Group("billing").Assigned(3), kbrokertest.Within(patience))
	for id := range 3 {
		reached := make(chan struct{})
		go func() {
			defer close(reached)
			c.Wait(t, kbrokertest.Records("orders", int64(id+1)), kbrokertest.Group("billing").Committed(int64(id+1)).CaughtUp(),
				kbrokertest.Within(patience))
		}()
		c.Stop(id + 1)
		testkit.Produce(t, cl, kgo.StringRecord("a"))
		<-reached
		c.Start(id + 1)
	}
}

func TestWait_reports_unmet_conditions(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "a")
	b.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "start"})
	for _, c := range []struct {
		conditions []kbrokertest.Condition
		want       string
	}{
		{[]kbrokertest.Condition{kbrokertest.Records("orders", 2), kbrokertest.Group("billing").CaughtUp().Members(1)},
			"after 1ms: topic orders has 1 of 2 records; group billing has 0 members, not 1; group billing has a lag of 1, not 0"},
		{[]kbrokertest.Condition{kbrokertest.Records("none", 1)}, "after 1ms: topic none doesn't exist"},
		{[]kbrokertest.Condition{kbrokertest.Group("none").CaughtUp()},
			"after 1ms: group none has no assignment or offsets yet"},
		{[]kbrokertest.Condition{kbrokertest.Group("billing")},
			"no condition for group billing; specify state, members, assigned, positions, lag or committed"},
		{[]kbrokertest.Condition{kbrokertest.Group("billing").State("Stabel")}, "unknown group state Stabel (valid " +
			"values: Stable, Empty, Dead, PreparingRebalance, CompletingRebalance, Assigning, Reconciling, NotReady)"},
		{[]kbrokertest.Condition{kbrokertest.Group("billing").Members(-1)}, "expected values must not be negative"},
	} {
		said := failure(t, func(t testing.TB) {
			b.Wait(t, append(c.conditions, kbrokertest.Within(time.Millisecond))...)
		})
		if want := "kbrokertest: " + c.want; said != want {
			t.Errorf("the failure of Wait: got %q, want %q", said, want)
		}
	}
}

func TestWait_without_a_timeout_returns_the_current_state(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	b.ProduceText(t, "orders", "a book")
	b.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "end"})
	b.Wait(t, kbrokertest.Group("billing").CaughtUp(), kbrokertest.Within(0))
	for query, want := range map[string]string{"topic=orders&records=1": "", "group=billing&lag=0": "",
		"topic=orders&records=2": "topic orders has 1 of 2 records"} {
		var answer struct{ Error string }
		callJSON(t, b, "GET", "/wait?timeout=0&"+query, &answer)
		expect.Equal(t, "the error of /wait?"+query, answer.Error, want)
	}
}
