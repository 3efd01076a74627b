package kbrokertest_test

import (
	"context"
	"encoding/base64"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const day = 24 * time.Hour

// silentMember returns a consumer that has its partitions and sends no heartbeat for a while.
func silentMember(t *testing.T, b *kbrokertest.Broker, group, topic string) *kgo.Client {
	t.Helper()
	assigned := make(chan struct{}, 1)
	cl := client(t, b, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.SessionTimeout(45*time.Second),
		kgo.HeartbeatInterval(40*time.Second), kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.RangeBalancer()), // a cooperative member sends an extra heartbeat after 500 ms
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
			if len(p) > 0 {
				assigned <- struct{}{}
			}
		}))
	select {
	case <-assigned:
	case <-testContext(t).Done():
		t.Fatal("the consumer gets no partitions")
	}
	return cl
}

func TestClock_CGRP_22_unresponsive_member_times_out(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 3))
	b.Clock().Freeze(t)
	silentMember(t, b, "g", "t")
	admin := kadm.NewClient(client(t, b))
	state := func() (string, int) {
		groups, err := admin.DescribeGroups(t.Context(), "g")
		testkit.Check(t, err)
		return groups["g"].State, len(groups["g"].Members)
	}
	expect.Equal(t, "due before the session timeout", b.Clock().Advance(t, 44*time.Second), kbrokertest.Due{})
	if s, members := state(); s != "Stable" || members != 1 {
		t.Errorf("the group is %s with %d members, want Stable with 1", s, members)
	}
	expect.Equal(t, "due at the session timeout", b.Clock().Advance(t, time.Second), kbrokertest.Due{MembersExpired: 1})
	if s, members := state(); s != "Empty" || members != 0 {
		t.Errorf("the group is %s with %d members, want Empty with 0", s, members)
	}
}

func TestClock_TXN_25_a_transaction_that_is_open_for_too_long_is_aborted(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	cl := client(t, b, kgo.TransactionalID("x"), kgo.TransactionTimeout(time.Minute))
	testkit.Check(t, cl.BeginTransaction())
	testkit.Produce(t, cl, &kgo.Record{Topic: "t", Value: []byte("open")})
	produce(t, b, "t", "after it")
	expect.Equal(t, "due at the transaction's timeout", b.Clock().Advance(t, time.Minute),
		kbrokertest.Due{TransactionsAborted: 1})
	if at := stableOffsets(t, client(t, b), "t")[0]; at != 3 { // two records and a marker
		t.Errorf("the last stable offset: got %d, want 3", at)
	}
	reader := client(t, b, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	got := reader.PollFetches(testContext(t)).Records()
	if len(got) != 1 || string(got[0].Value) != "after it" {
		t.Errorf("a consumer that reads committed records got %v, want only the record after the transaction", got)
	}
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("committing after the timeout: got no error, want one")
	}
}

func TestClock_LOG_08_records_are_deleted_after_their_retention(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	produce(t, b, "t", "a", "b", "c")
	admin := kadm.NewClient(client(t, b))
	left := func() int64 { return 3 - testkit.Offsets(t, admin.ListStartOffsets, "t")[0] }
	if due := b.Clock().Advance(t, 7*day-time.Minute); due.SegmentsDeleted != 0 || left() != 3 {
		t.Errorf("before retention.ms: got %d records and %v due, want 3 and no deleted segment", left(), due)
	}
	// The broker checks every five minutes, but advancing the clock runs all work that is due.
	if due := b.Clock().Advance(t, time.Minute); due != (kbrokertest.Due{SegmentsDeleted: 1}) || left() != 0 {
		t.Errorf("after retention.ms: got %d records and %v due, want 0 and 1 deleted segment", left(), due)
	}
}

func TestClock_COMPACT_03_a_log_is_compacted_after_its_lag(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t)
	cl := client(t, b, kgo.DefaultProduceTopic("t"))
	testkit.CreateTopic(t, cl, "t", 1, 1, "cleanup.policy=compact", "segment.ms=60000", "min.compaction.lag.ms=3600000",
		"message.timestamp.type=LogAppendTime")
	write := func(value string) { testkit.Produce(t, cl, kgo.KeyStringRecord("k", value)) }
	write("old")
	write("new")
	b.Clock().Advance(t, 2*time.Minute)
	write("newest") // rolls a new segment
	expect.Equal(t, "due before the compaction lag", b.Clock().Advance(t, 57*time.Minute), kbrokertest.Due{})
	expect.Equal(t, "records before the compaction", consume(t, b, "t", 3), []string{"old", "new", "newest"})
	expect.Equal(t, "due after the compaction lag", b.Clock().Advance(t, 2*time.Minute), kbrokertest.Due{LogsCompacted: 1})
	expect.Equal(t, "records after the compaction", consume(t, b, "t", 2), []string{"new", "newest"})
}

func TestClock_OFFS_13_committed_offsets_expire(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 2))
	admin := kadm.NewClient(client(t, b))
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 5, -1)
	offsets.AddOffset("t", 1, 6, -1)
	testkit.Check(t, admin.CommitAllOffsets(t.Context(), "g", offsets))
	committed := func() int {
		got, err := admin.FetchOffsets(t.Context(), "g")
		testkit.Check(t, err)
		return len(got.Offsets()["t"])
	}
	b.Clock().Advance(t, 6*day)
	expect.Equal(t, "committed offsets after 6 days", committed(), 2)
	if due := b.Clock().Advance(t, day+10*time.Minute); due.OffsetsExpired != 2 || due.GroupsExpired != 1 {
		t.Errorf("due after a week: got %v, want 2 expired offsets and 1 expired group", due)
	}
	expect.Equal(t, "committed offsets after a week", committed(), 0)
}

func TestClock_IDEM_11_producers_and_transactional_ids_expire(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	testkit.Transact(t, client(t, b, kgo.TransactionalID("x")), kgo.TryCommit, &kgo.Record{Topic: "t"})
	admin := kadm.NewClient(client(t, b))
	expect.Equal(t, "due after a day", b.Clock().Advance(t, 25*time.Hour), kbrokertest.Due{ProducersExpired: 1})
	if due := b.Clock().Advance(t, 7*day); due.IDsExpired != 1 {
		t.Errorf("due after a week: got %v, want 1 expired transactional ID", due)
	}
	if ids, err := admin.ListTransactions(t.Context(), nil, nil); err != nil || len(ids) != 0 {
		t.Errorf("transactional IDs after a week: got %v, %v, want none", ids, err)
	}
}

func TestClock_DTOK_04_delegation_token_expires(t *testing.T) {
	t.Parallel()
	b := startSASL(t, "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config", plainUsers, "delegation.token.secret.key", "key")
	alice := loginAs(t, b, plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism())
	token, err := alice.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	testkit.Check(t, err)
	byToken := func() error {
		_, err := loginAs(t, b, scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC),
			IsToken: true}.AsSha512Mechanism()).ListTopics(t.Context())
		return err
	}
	b.Clock().Advance(t, 23*time.Hour)
	if err := byToken(); err != nil {
		t.Errorf("authenticating before the token expires: %v", err)
	}
	expect.Equal(t, "due after 25 hours", b.Clock().Advance(t, 2*time.Hour), kbrokertest.Due{TokensExpired: 1})
	if byToken() == nil {
		t.Error("authenticating with an expired token: got no error, want one")
	}
}

func TestClock_SHARE_04_locked_records_become_available_again(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	produce(t, b, "t", "v")
	b.SetShareOffsets(t, "s", kbrokertest.NewOffset{Topic: "t", Offset: "start"})
	member := client(t, b, kgo.ShareGroup("s"), kgo.ConsumeTopics("t"))
	if got := member.PollFetches(testContext(t)).Records(); len(got) != 1 {
		t.Fatalf("the first poll: got %v, want 1 record", got)
	}
	expect.Equal(t, "due after the lock duration", b.Clock().Advance(t, 30*time.Second), kbrokertest.Due{LocksEnded: 1})
	if got := member.PollFetches(testContext(t)).Records(); len(got) != 1 {
		t.Errorf("the poll after the lock has expired: got %v, want 1 record", got)
	}
}

func TestClock_sets_the_log_append_time_of_new_records(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1), kbrokertest.Set("log.message.timestamp.type", "LogAppendTime"))
	b.Clock().Freeze(t)
	b.Clock().Advance(t, 400*day)
	now := b.Clock().Now(t)
	if ahead := time.Until(now); ahead < 399*day || ahead > 400*day {
		t.Errorf("the broker's time is %v ahead, want 400 days", ahead)
	}
	produce(t, b, "t", "v")
	reader := client(t, b, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	got := reader.PollFetches(testContext(t)).Records()
	if len(got) != 1 || got[0].Timestamp.UnixMilli() != now.UnixMilli() {
		t.Errorf("read %v, want 1 record with the timestamp %v", got, now)
	}
	b.Clock().Reset(t)
	if behind := time.Since(b.Clock().Now(t)); behind > time.Minute {
		t.Errorf("after a reset the broker's time is %v behind, want at most a minute", behind)
	}
}

// Work that waits for clients or for a commit continues while the clock is stopped.
func TestClock_nothing_blocks_while_it_is_frozen(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			b := kbrokertest.Start(t, kbrokertest.Topic("t", 2), kbrokertest.Set("group.consumer.heartbeat.interval.ms", "20"),
				kbrokertest.Set("group.consumer.assignment.interval.ms", "50"),
				kbrokertest.Set("group.consumer.min.heartbeat.interval.ms", "20"))
			b.Clock().Freeze(t)
			balancer := kgo.Balancers(kgo.CooperativeStickyBalancer())
			if protocol == "consumer" {
				balancer = kgo.ServerSideBalancer()
			}
			member := func() (*kgo.Client, chan int) {
				has := make(chan int, 100)
				cl := client(t, b, balancer, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
					kgo.HeartbeatInterval(20*time.Millisecond),
					kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
					kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
						if len(p["t"]) > 0 {
							has <- len(p["t"])
						}
					}))
				return cl, has
			}
			_, first := member()
			if n := <-first; n != 2 {
				t.Fatalf("the first member has %d partitions, want 2", n)
			}
			_, second := member()
			if n := <-second; n != 1 {
				t.Fatalf("the second member has %d partitions, want 1", n)
			}
			x := client(t, b, kgo.TransactionalID("x"))
			for range 3 {
				testkit.Transact(t, x, kgo.TryCommit, &kgo.Record{Topic: "t", Value: []byte("v")})
			}
		})
	}
}

func TestClock_over_HTTP_applies_valid_changes_and_rejects_invalid_ones(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	silentMember(t, b, "g", "t")
	for _, c := range []struct {
		body   string
		status int
		has    string
	}{
		{`{"freeze":true,"advance":"45s"}`, 200, `"frozen":true,"due":{"summary":"1 member timed out","membersExpired":1`},
		{`{"advance":"1h"}`, 200, `"ahead":"1h0m`},
		{`{"resume":true}`, 200, `"frozen":false}`},
		{`{"advance":"-1s"}`, 400, "only moves forward"},
		{`{"advance":"900000h"}`, 400, "100 years"},
		{`{}`, 400, `"allowed":["{\"advance\":\"45s\"}"`},
		{`{"freeze":true,"resume":true}`, 400, "conflicts with"},
		{`{"reset":true}`, 200, `"ahead":"0s","aheadMillis":0,"aheadIso":"PT0S","frozen":false}`},
	} {
		if status, answer := post(t, b, "/v1/clock", c.body); status != c.status || !strings.Contains(answer, c.has) {
			t.Errorf("%s: %d %s\nwant %d with %s", c.body, status, answer, c.status, c.has)
		}
	}
}

// In a bubble the broker's clock advances automatically, and can also be advanced explicitly.
func TestClock_in_a_bubble_advances_without_moving_the_time_of_clients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("t", 1))
		cl := bubbleClient(t, []string{b.Addr()}, b.Dial, kgo.DefaultProduceTopic("t"))
		testkit.Produce(t, cl, kgo.StringRecord("v"))
		began := time.Now()
		if due := b.Clock().Advance(t, 8*day); due.SegmentsDeleted != 1 {
			t.Errorf("due after 8 days: got %v, want 1 deleted segment", due)
		}
		expect.Equal(t, "the time that has passed for the client", time.Since(began), 0)
	})
}
