package kbrokertest_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// wantWarning expects exactly one warning, of the given kind and in the report too, or none if kind is empty.
func wantWarning(t *testing.T, s shop, kind, message string) {
	t.Helper()
	got := s.Warnings(t)
	if kind == "" {
		if len(got) > 0 {
			t.Errorf("warnings: got %v, want none", got)
		}
		return
	}
	if len(got) != 1 || got[0].Kind != kind || !strings.Contains(got[0].Message, message) {
		t.Fatalf("warnings: %v, want one %s with %q", got, kind, message)
	}
	if report := s.Report(); got[0].Advice == "" || !strings.Contains(report, got[0].Advice) {
		t.Errorf("the report has no advice:\n%s", report)
	}
}

func inShop(t *testing.T, test func(t *testing.T, s shop)) {
	synctest.Test(t, func(t *testing.T) { test(t, startShop(t, 1, kbrokertest.Topic("keyed", 2))) })
}

func TestWarnings_acks_0_once_per_client_until_a_reset(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		send(t, s.client(t, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "orders", "a")
		wantWarning(t, s, "", "")
		cl := s.client(t, kgo.ClientID("till"), kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
		send(t, cl, "orders", "b")
		send(t, cl, "invoices", "c")
		synctest.Wait()
		wantWarning(t, s, "acks-0", "client till produced to orders")
		s.Reset(t)
		wantWarning(t, s, "", "")
	})
}

func TestWarnings_retention_deleted_records_that_had_expired_before_they_arrived(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for name, write := range map[string]func(t *testing.T, s shop, at time.Time){
		"a client": func(t *testing.T, s shop, at time.Time) {
			testkit.Produce(t, s.client(t), &kgo.Record{Topic: "orders", Timestamp: at})
		},
		"the records call": func(t *testing.T, s shop, at time.Time) {
			s.Produce(t, "orders", kbrokertest.NewRecord{Timestamp: at})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(t *testing.T, s shop) {
				// Records that are deleted on request, or that expire later, are no mistake.
				write(t, s, time.Now().Add(-month))
				s.EmptyTopic(t, "orders")
				write(t, s, time.Now().Add(-month))
				all := kadm.Offsets{"orders": {0: {Topic: "orders", At: -1}}}
				testkit.Must(kadm.NewClient(s.client(t)).DeleteRecords(t.Context(), all))
				write(t, s, time.Now())
				s.Clock().Advance(t, month)
				s.RetainTopic(t, "orders")
				wantWarning(t, s, "", "")

				s.Reset(t)
				write(t, s, time.Now().Add(-month))
				wantWarning(t, s, "", "")
				s.RetainTopic(t, "orders")
				wantWarning(t, s, "expired-on-arrival", "records of orders-0 that had expired before they arrived")
			})
		})
	}
}

func TestWarnings_report_a_key_that_two_producers_partition_differently(t *testing.T) {
	write := func(t *testing.T, cl *kgo.Client, key string, partition int32) {
		testkit.Produce(t, cl, &kgo.Record{Topic: "keyed", Key: []byte(key), Partition: partition})
	}
	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	inShop(t, func(t *testing.T, s shop) {
		one, other := s.client(t, manual), s.client(t, manual)
		write(t, one, "spread by one producer", 0)
		write(t, one, "spread by one producer", 1)
		write(t, one, "", 0)
		write(t, other, "", 1)
		write(t, one, "same partition", 0)
		write(t, other, "same partition", 0)
		s.Produce(t, "keyed", kbrokertest.NewRecord{Key: []byte("same partition"), Partition: new(int32(1))})
		s.Fail(t, kbrokertest.Fault{API: "Produce", Error: "INVALID_RECORD"})
		rejected := &kgo.Record{Topic: "keyed", Key: []byte("same partition"), Partition: 1}
		if one.ProduceSync(t.Context(), rejected).FirstErr() == nil {
			t.Fatal("producing under the fault: got no error, want one")
		}
		write(t, one, "before the topic grew", 0)
		testkit.Must(kadm.NewClient(one).CreatePartitions(t.Context(), 1, "keyed"))
		write(t, other, "before the topic grew", 1)
		wantWarning(t, s, "", "")

		write(t, one, "k", 0)
		write(t, other, "k", 1)
		wantWarning(t, s, "split-key", `the key "k" was written to keyed-0 by client kgo, and to keyed-1`)
	})
	inShop(t, func(t *testing.T, s shop) {
		write(t, s.client(t, manual, kgo.DisableIdempotentWrite()), "k", 0)
		write(t, s.client(t, manual, kgo.DisableIdempotentWrite()), "k", 1)
		wantWarning(t, s, "split-key", `"k"`)
	})
}

func TestWarnings_report_aborted_records_that_were_delivered(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		s.ProduceCommitted(t, "invoices", kbrokertest.NewRecord{Value: []byte("committed")})
		testkit.Poll(t, s.client(t, kgo.ConsumeTopics("invoices")), 1)
		s.ProduceAborted(t, "customers", kbrokertest.NewRecord{Value: []byte("aborted")})
		s.ProduceText(t, "customers", "plain")
		testkit.Poll(t, s.client(t, kgo.ConsumeTopics("customers"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1)

		till := s.client(t, kgo.TransactionalID("till"))
		testkit.Check(t, till.BeginTransaction())
		send(t, till, "orders", "open")
		testkit.Poll(t, s.client(t, kgo.ConsumeTopics("orders"), kgo.ClientID("audit")), 1)
		wantWarning(t, s, "", "")
		testkit.Check(t, till.EndTransaction(t.Context(), kgo.TryAbort))
		time.Sleep(time.Second)
		wantWarning(t, s, "aborted-delivered", "client audit fetched records of an aborted transaction, at offset 0 of orders-0")
	})
}

// carelessBalancer gives the partitions of one topic to the first member, and ignores the subscriptions.
type carelessBalancer struct {
	kgo.GroupBalancer
	topic string
}

func (c carelessBalancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer,
	map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(c, members)
	return b, b.MemberTopics(), err
}

func (c carelessBalancer) Balance(b *kgo.ConsumerBalancer, _ map[string]int32) kgo.IntoSyncAssignment {
	plan := b.NewPlan()
	first, _ := b.MemberAt(0)
	plan.AddPartition(first, c.topic, 0)
	return plan
}

func TestWarnings_report_a_subscribed_partition_without_an_owner(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		careless := kgo.Balancers(carelessBalancer{kgo.RangeBalancer(), "orders"})
		cl := s.member(t, careless, kgo.ConsumeTopics("orders", "customers"))
		s.Wait(t, kbrokertest.Group("billing").Stable().CaughtUp())
		cl.Close() // before the test asks
		wantWarning(t, s, "unassigned-partition", "subscribes to customers is assigned customers-0")
	})
}

func TestWarnings_none_for_new_partitions_different_subscriptions_or_cooperative_rounds(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		slow := kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
			if len(revoked) > 0 {
				time.Sleep(time.Second)
			}
		})
		cl := s.member(t, kgo.ConsumeTopics("keyed"), slow)
		s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(2))
		s.member(t, kgo.ConsumeTopics("keyed"))
		s.Wait(t, kbrokertest.Group("billing").Stable().Members(2).In("keyed").Assigned(1))
		wantWarning(t, s, "", "")
		s.member(t, kgo.ConsumeTopics("orders"))
		s.Wait(t, kbrokertest.Group("billing").Stable().Members(3).Assigned(3))
		testkit.Must(kadm.NewClient(cl).CreatePartitions(t.Context(), 1, "keyed"))
		wantWarning(t, s, "", "")
	})
}

func TestWarnings_report_a_commit_by_a_former_owner(t *testing.T) {
	for protocol, opts := range groupProtocols {
		t.Run(protocol, func(t *testing.T) {
			inShop(t, func(t *testing.T, s shop) {
				opts := append(slices.Clone(opts), kgo.ConsumeTopics("keyed"))
				first := s.member(t, append(opts, kgo.ClientID("first"))...)
				s.ProduceText(t, "keyed", "a", "b")
				s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(2))
				commit := func(offset int64) {
					testkit.Check(t, first.CommitRecords(t.Context(), &kgo.Record{Topic: "keyed", Partition: 0, Offset: offset},
						&kgo.Record{Topic: "keyed", Partition: 1, Offset: offset}))
				}
				time.Sleep(time.Second)
				commit(0)
				s.member(t, opts...)
				s.Wait(t, kbrokertest.Group("billing").Stable().Members(2).Assigned(2), kbrokertest.Within(time.Minute))
				time.Sleep(time.Second)
				commit(0) // changes nothing
				wantWarning(t, s, "", "")
				commit(-1)
				wantWarning(t, s, "former-owner-commit", "of group billing committed offset 0 for keyed-")
			})
		})
	}
}

func TestWarnings_report_a_commit_that_is_off_by_one_when_a_lag_wait_times_out(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		s.ProduceText(t, "orders", "a", "b", "c")
		cl := s.member(t)
		testkit.Poll(t, cl, 3)
		commit := func(offset int64) {
			testkit.Check(t, cl.CommitRecords(t.Context(), &kgo.Record{Topic: "orders", Offset: offset - 1}))
		}
		caughtUp := func(t testing.TB) { s.Wait(t, kbrokertest.Group("billing").CaughtUp()) }
		commit(1)
		if failure := failureOf(t, caughtUp); !strings.HasSuffix(failure, "has a lag of 2, not 0") {
			t.Errorf("waiting for a group that is further behind: got %q, want a lag of 2 and no hint", failure)
		}
		commit(2)
		wantWarning(t, s, "", "")
		if failure := failureOf(t, caughtUp); !strings.Contains(failure, "offset plus 1") {
			t.Errorf("the timeout has no hint: %q", failure)
		}
		wantWarning(t, s, "commit-off-by-one", "committed offset 2 for orders-0")
	})
}

func TestWarnings_stop_examining_heavy_traffic_and_say_so(t *testing.T) {
	inShop(t, func(t *testing.T, s shop) {
		const note = "only part of the traffic was examined"
		cl := s.client(t, kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 35 {
			send(t, cl, "orders", strings.Repeat("x", 990_000))
		}
		send(t, s.client(t, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), "orders", "a")
		synctest.Wait()
		if report := s.Report(); !strings.Contains(report, note) || strings.Contains(report, "acks=0") {
			t.Errorf("the report: want %q and no warning about acks=0, got:\n%s", note, report)
		}
		s.Reset(t)
		if report := s.Report(); strings.Contains(report, note) {
			t.Errorf("the report after a reset: want no %q, got:\n%s", note, report)
		}
	})
}
