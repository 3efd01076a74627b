package kbrokertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// quickMember is a member that detects changes quickly.
func quickMember(t *testing.T, addrs []string, group string, opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(t, addrs[0], append([]kgo.Opt{kgo.SeedBrokers(addrs...), kgo.ConsumerGroup(group),
		kgo.ConsumeTopics("orders"), kgo.HeartbeatInterval(100 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.MetadataMinAge(20 * time.Millisecond)}, opts...)...)
}

func TestResetAndWait_returns_with_all_members(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 3))
	for _, group := range []string{"billing", "billing", "audit"} {
		quickMember(t, c.Addrs(), group, kgo.Balancers(kgo.RangeBalancer()))
	}
	back := []kbrokertest.Condition{kbrokertest.Group("billing").Members(2), kbrokertest.Group("audit").Members(1)}
	c.Wait(t, back...)
	c.ResetAndWait(t)
	c.Wait(t, append(back, kbrokertest.Within(0))...)
	c.Kill(int(c.MoveCoordinator(t, "billing", 0))) // the group is not loaded at the time of the reset
	c.ResetAndWait(t)
	c.Wait(t, append(back, kbrokertest.Within(0))...)
}

func TestResetAndWait_member_starting_at_the_end_gets_the_next_record(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	member := quickMember(t, []string{b.Addr()}, "billing", kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	quickMember(t, []string{b.Addr()}, "audit") // with the same client id, and sooner
	for round := range 3 {
		b.Fail(t, kbrokertest.Fault{API: "OffsetFetch", Group: "billing", Delay: 100 * time.Millisecond,
			Times: kbrokertest.Always})
		b.ResetWith(t, kbrokertest.ResetRequest{Keep: []string{kbrokertest.KeepFaults},
			Comeback: kbrokertest.Comeback{Groups: []string{"billing", "audit"}}})
		b.ProduceText(t, "orders", fmt.Sprint(round))
		var got []*kgo.Record
		for ctx := testContext(t); len(got) == 0 && ctx.Err() == nil; {
			got = member.PollFetches(ctx).Records()
		}
		if len(got) != 1 || string(got[0].Value) != fmt.Sprint(round) {
			t.Fatalf("round %d: the member got %v, want only this round's record", round, got)
		}
	}
}

// For "earliest", librdkafka first fetches at the log start offset that it has cached. If the test produced enough
// records before that fetch has failed, the member would skip them.
func TestResetAndWait_waits_while_a_member_fetches_beyond_the_end(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		cl := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			c.ResetAndWait(t, "billing")
		}()
		time.Sleep(100 * time.Millisecond)

		join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		join.Group, join.MemberID, join.RebalanceTimeoutMillis = "billing", "a member", 60_000
		join.SubscribedTopicNames, join.Topics = []string{"orders"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		testkit.Check(t, kerr.ErrorForCode(testkit.Must(join.RequestWith(t.Context(), cl)).ErrorCode))
		fetcher := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.MaxVersions(kversion.V2_8_0()))
		returnsAfterFetchAt := func(offset int64) bool {
			time.Sleep(100 * time.Millisecond)
			ask[*kmsg.FetchResponse](t, fetcher, testkit.FetchRequest("orders", offset))
			select {
			case <-returned:
				return true
			case <-time.After(100 * time.Millisecond):
				return false
			}
		}
		expect.Equal(t, "the reset has returned after a fetch beyond the end", returnsAfterFetchAt(2), false)
		expect.Equal(t, "the reset has returned after a fetch at the start", returnsAfterFetchAt(0), true)
		<-returned
	})
}

// The first reset gives the member its offsets, so it lists none. This member doesn't fetch, like one whose fetch
// session already has its position.
func TestResetAndWait_returns_once_an_evicted_member_has_the_offsets_of_an_earlier_reset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
			kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond)).PauseFetchTopics("orders")
		c.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
		c.Evict(t, "billing", "")
		c.Reset(t)

		// In a bubble, the lookup would have the same time as the join.
		c.Fail(t, kbrokertest.Fault{API: "SyncGroup", Delay: time.Millisecond})
		started := time.Now()
		c.ResetWith(t, kbrokertest.ResetRequest{Keep: []string{kbrokertest.KeepFaults},
			Comeback: kbrokertest.Comeback{Groups: []string{"billing"}}})
		if took := time.Since(started); took >= 2*time.Second {
			t.Errorf("the reset took %v of the bubble's time, want less than the 2s that it waits for positions", took)
		}
	})
}

func TestWait_positions_need_a_successful_lookup_of_the_member(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	status := func(timeout string) int {
		return callJSON(t, b, "GET", "/wait?group=billing&positions=true&timeout="+timeout, new(any))
	}
	expect.Equal(t, "the status without members", status("0"), http.StatusGatewayTimeout)

	rejected := b.Fail(t, kbrokertest.Fault{API: "ListOffsets", ClientID: "billing", Error: "LEADER_NOT_AVAILABLE",
		Times: kbrokertest.Always})
	quickMember(t, []string{b.Addr()}, "billing", kgo.ClientID("billing"))
	rejected.Wait(t, 1)
	testkit.Must(kadm.NewClient(testkit.ClientOf(t, b.Addr())).ListEndOffsets(t.Context(), "orders"))
	expect.Equal(t, "the status after its failed lookup and another client's", status("0"), http.StatusGatewayTimeout)

	rejected.Remove()
	expect.Equal(t, "the status once its lookup can succeed", status("1m"), http.StatusOK)
}

// A share group starts at the end of a partition, and is stable before it has any partition.
func TestReset_returns_once_a_share_group_has_its_start_offsets(t *testing.T) {
	for _, baseline := range []bool{false, true} {
		t.Run(fmt.Sprint("baseline: ", baseline), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1),
					kbrokertest.Set("group.share.heartbeat.interval.ms", "500"),
					kbrokertest.Set("group.share.min.heartbeat.interval.ms", "500"))
				member := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.ShareGroup("billing"),
					kgo.ConsumeTopics("orders"), kgo.MetadataMinAge(10*time.Millisecond))
				values := make(chan string, 10)
				go func() {
					for t.Context().Err() == nil {
						member.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { values <- string(r.Value) })
					}
				}()
				c.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
				if baseline {
					c.Baseline(t)
				}

				for _, order := range []string{"one", "two", "three"} {
					started := time.Now()
					c.Reset(t)
					if took := time.Since(started); took >= 2*time.Second {
						t.Errorf("the reset took %v of the bubble's time, want less than the 2s that it waits for positions", took)
					}
					c.ProduceText(t, "orders", order)
					select {
					case got := <-values:
						expect.Equal(t, "the member's record", got, order)
					case <-time.After(time.Minute):
						t.Fatalf("the member has missed the record %s", order)
					}
				}
			})
		})
	}
}

// joinByHand creates a member that sends no heartbeats.
func joinByHand(t *testing.T, cl *kgo.Client, group string) (member string, generation int32) {
	t.Helper()
	ask[*kmsg.FindCoordinatorResponse](t, cl, &kmsg.FindCoordinatorRequest{CoordinatorKey: group,
		CoordinatorKeys: []string{group}})
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = group, "worker", 60_000, 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	join.MemberID = ask[*kmsg.JoinGroupResponse](t, cl, join).MemberID
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = group, join.MemberID, ask[*kmsg.JoinGroupResponse](t, cl, join).Generation
	sync.ProtocolType, sync.Protocol = &join.ProtocolType, &join.Protocols[0].Name
	if code := ask[*kmsg.SyncGroupResponse](t, cl, sync).ErrorCode; code != 0 {
		t.Fatalf("SyncGroup: %v", kerr.ErrorForCode(code))
	}
	return sync.MemberID, sync.Generation
}

func TestResetAndWait_reports_missing_members_and_ignores_disconnected_clients(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"))
	joinByHand(t, testkit.ClientOf(t, b.Addr()), "deaf")
	var answer struct{ Error string }
	status := callJSON(t, b, "POST", "/reset?await=true&timeout=10ms", &answer)
	if status != http.StatusGatewayTimeout || !strings.Contains(answer.Error, "group deaf is Dead and has 0 of 1 member") {
		t.Errorf("a reset that waits for a deaf member: got HTTP %d %q, want 504 and that the group has 0 of 1 member",
			status, answer.Error)
	}
	killed := testkit.ClientOf(t, b.Addr(), kgo.ClientID("killed"))
	joinByHand(t, killed, "dead")
	killed.Close()
	for ctx := testContext(t); ctx.Err() == nil; {
		if callJSON(t, b, "GET", "/wait?client=killed&timeout=0", &answer) != http.StatusOK {
			break
		}
	}
	b.ResetAndWait(t)
}

func TestRestore_a_member_keeps_its_position_until_it_has_joined_again(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := testkit.ClientOf(t, b.Addr(), kgo.MaxVersions(kversion.V2_8_0()))
	member, generation := joinByHand(t, cl, "billing")
	snapshot := b.Snapshot(t)
	b.ProduceText(t, "orders", "later")
	b.Restore(t, snapshot)
	fetch := func() error {
		r := testkit.FetchRequest("orders", 1)
		return kerr.ErrorForCode(ask[*kmsg.FetchResponse](t, cl, r).Topics[0].Partitions[0].ErrorCode)
	}
	expect.ErrorIs(t, "a fetch at the position from before the restore", fetch(), kerr.NotLeaderForPartition)
	beat := &kmsg.HeartbeatRequest{Group: "billing", MemberID: member, Generation: generation}
	if err := kerr.ErrorForCode(ask[*kmsg.HeartbeatResponse](t, cl, beat).ErrorCode); !errors.Is(err,
		kerr.UnknownMemberID) {
		t.Errorf("a heartbeat after the restore: got error %v, want UNKNOWN_MEMBER_ID", err)
	}
	joinByHand(t, cl, "billing")
	expect.ErrorIs(t, "a fetch beyond the end after rejoining", fetch(), kerr.OffsetOutOfRange)
}

func TestReset_never_redirects_a_client_to_another_coordinator(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "start"})
	ctx := testContext(t)
	for range 20 {
		b.Reset(t)
		var all sync.WaitGroup
		all.Go(func() { b.SetOffsets(t, "audit", kbrokertest.NewOffset{Topic: "orders", Offset: "start"}) })
		cl := testkit.ClientOf(t, b.Addr())
		answer, err := cl.SeedBrokers()[0].Request(ctx, &kmsg.HeartbeatRequest{Group: "billing", MemberID: "m"})
		all.Wait()
		if err != nil || answer.(*kmsg.HeartbeatResponse).ErrorCode != kerr.UnknownMemberID.Code {
			t.Fatalf("a heartbeat during the reset: got %+v, %v, want UNKNOWN_MEMBER_ID", answer, err)
		}
	}
}

func TestReset_right_after_a_kill_keeps_transactional_producers(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 1))
	cl := clusterClient(t, c, kgo.TransactionalID("till"), kgo.DefaultProduceTopic("orders"))
	ctx := testContext(t)
	for round := range 3 {
		err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, kgo.StringRecord("r")).FirstErr(),
			cl.EndTransaction(ctx, kgo.TryCommit))
		if err != nil {
			t.Fatalf("the transaction of round %d: %v", round, err)
		}
		find := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"till"}}
		found, err := find.RequestWith(ctx, cl)
		testkit.Check(t, err)
		c.Kill(int(found.Coordinators[0].NodeID))
		c.Reset(t)
	}
}

// A producer that uses transaction version 1, such as librdkafka, retries a request whose response was lost in a reset.
func TestReset_does_not_fence_a_producer_that_lost_a_response(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	versions := kversion.V3_7_0()
	versions.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3)
	cl := testkit.ClientOf(t, b.Addr(), kgo.MaxVersions(versions))
	raise := func(id int64, epoch int16) *kmsg.InitProducerIDResponse {
		return ask[*kmsg.InitProducerIDResponse](t, cl, &kmsg.InitProducerIDRequest{TransactionalID: new("till"),
			TransactionTimeoutMillis: 60_000, ProducerID: id, ProducerEpoch: epoch})
	}
	ask[*kmsg.FindCoordinatorResponse](t, cl, &kmsg.FindCoordinatorRequest{CoordinatorType: 1,
		CoordinatorKeys: []string{"till"}})
	p := raise(-1, -1)
	end := func(commit bool) error {
		return kerr.ErrorForCode(ask[*kmsg.EndTxnResponse](t, cl, &kmsg.EndTxnRequest{TransactionalID: "till",
			ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: commit}).ErrorCode)
	}
	transaction := func(when string) {
		t.Helper()
		added := ask[*kmsg.AddPartitionsToTxnResponse](t, cl, &kmsg.AddPartitionsToTxnRequest{TransactionalID: "till",
			ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}}})
		if err := errors.Join(kerr.ErrorForCode(added.Topics[0].Partitions[0].ErrorCode), end(true)); err != nil {
			t.Fatalf("the transaction %s: %v", when, err)
		}
	}
	transaction("at first")
	snapshot := b.Snapshot(t)
	for name, replace := range map[string]func(){"reset": func() { b.Reset(t) },
		"restore": func() { b.Restore(t, snapshot) }} {
		transaction("before the " + name)
		replace()
		if commit, abort := end(true), end(false); !errors.Is(commit, kerr.TransactionAbortable) || abort != nil {
			t.Errorf("%s: the repeated commit gets %v, the abort %v; want TRANSACTION_ABORTABLE and no error",
				name, commit, abort)
		}
	}
	raise(p.ProducerID, p.ProducerEpoch)
	if err := b.Kill(); err != nil { // the next coordinator loads the log, which has only the new epoch
		t.Fatal(err)
	}
	b.Reset(t)
	cl = testkit.ClientOf(t, b.Addr(), kgo.MaxVersions(versions))
	if p = raise(p.ProducerID, p.ProducerEpoch); p.ErrorCode != 0 {
		t.Fatalf("the repeated InitProducerId gets %v, want no error", kerr.ErrorForCode(p.ErrorCode))
	}
	b.Restore(t, snapshot)
	b.Reset(t)
	transaction("after a restore and a reset")
}

func TestRestore_does_not_fence_a_producer_with_an_open_transaction_in_the_snapshot(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := testkit.ClientOf(t, b.Addr(), kgo.TransactionalID("till"), kgo.DefaultProduceTopic("orders"),
		kgo.MaxVersions(kversion.V3_7_0()), kgo.MetadataMinAge(20*time.Millisecond))
	var snapshot []byte
	for _, value := range []string{"open in the snapshot", "after the restore"} {
		testkit.Check(t, cl.BeginTransaction())
		send(t, cl, "orders", value)
		if snapshot == nil {
			snapshot = b.Snapshot(t)
			send(t, cl, "orders", "leaves a gap in the sequence numbers")
			b.ClearRequests(t)
			testkit.Check(t, cl.EndTransaction(testContext(t), kgo.TryCommit))
			b.Restore(t, snapshot)
		}
	}
	testkit.Check(t, cl.EndTransaction(testContext(t), kgo.TryCommit))
	if all := b.Records(t, "orders", 1); len(all) != 1 || string(all[0].Value) != "after the restore" {
		t.Errorf("the topic has %+v, want only the record from after the restore", all)
	}
	expect.Equal(t, "requests rejected with OUT_OF_ORDER_SEQUENCE_NUMBER",
		b.CountRequests(t, kbrokertest.RequestFilter{Error: "OUT_OF_ORDER_SEQUENCE_NUMBER"}), 0)
}

func TestRestore_at_startup_leaves_no_member_to_wait_for(t *testing.T) {
	b := kbrokertest.Start(t)
	joinByHand(t, testkit.ClientOf(t, b.Addr()), "billing")
	file := testkit.TempFile(t, "filled.tar", b.Snapshot(t))
	other := kbrokertest.Start(t, kbrokertest.Flag("restore", file))
	for _, when := range []string{"at the start", "after a reset"} {
		if g := other.GroupInfo(t, "billing"); len(g.Members) > 0 {
			t.Errorf("%s the group is %+v, want no members", when, g)
		}
		other.Reset(t)
	}
}
