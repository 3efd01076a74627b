package kbrokertest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// These tests are written as most projects write theirs: with a producer, a consumer group and a deadline of their own.
// All clients have the same ID. Time is virtual.

// startRelay runs a service that writes a record with a timestamp to a topic for each order.
func (s shop) startRelay(t *testing.T, group, to string, idempotent bool, opts ...kgo.Opt) {
	cl := s.client(t, append([]kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()},
		opts...)...)
	go func() {
		handled := map[string]bool{}
		for t.Context().Err() == nil {
			records := cl.PollFetches(t.Context()).Records()
			for _, r := range records {
				if !handled[string(r.Value)] {
					cl.Produce(t.Context(), &kgo.Record{Topic: to, Value: fmt.Append(nil, string(r.Value), time.Now())}, nil)
				}
				handled[string(r.Value)] = idempotent
			}
			_ = cl.CommitRecords(t.Context(), records...) // the records come again if this fails
		}
	}()
	s.Wait(t, kbrokertest.Group(group).Stable().Assigned(1))
}

// ownTest returns the body of a test that sends orders one at a time, and expects each invoice within a second.
func (s shop) ownTest(t *testing.T) func(orders ...string) {
	cl := s.client(t, kgo.ConsumerGroup("a-test"), kgo.ConsumeTopics("invoices"), kgo.DisableAutoCommit())
	s.Wait(t, kbrokertest.Group("a-test").Stable().Assigned(1))
	return func(orders ...string) {
		for _, order := range orders {
			deadline := testkit.Within(t, time.Second)
			send(t, cl, "orders", order)
			got := cl.PollFetches(deadline).Records()
			if len(got) != 1 || !strings.HasPrefix(string(got[0].Value), order) {
				t.Fatalf("got %d invoices within a second, want only the one for order %s", len(got), order)
			}
			testkit.Check(t, cl.CommitRecords(t.Context(), got...))
		}
	}
}

// wantDuplicates finishes the scenario, and checks which topics the warnings name.
func (s shop) wantDuplicates(t *testing.T, topics ...string) {
	t.Helper()
	s.FinishScenario(t)
	got := s.Warnings(t)
	if !slices.EqualFunc(got, topics, func(w kbrokertest.Warning, topic string) bool {
		return w.Kind == "duplicate-write" && strings.Contains(w.Message, "topic "+topic)
	}) {
		t.Errorf("warnings: %v, want duplicates in %v", got, topics)
	}
}

func TestScenarios_keep_the_deadlines_of_a_test(t *testing.T) {
	for protocol, opts := range groupProtocols {
		for _, name := range allScenarios[:4] {
			for deferred, orders := range map[bool][]string{false: {"a"}, true: {"a", "b", "c"}} {
				t.Run(fmt.Sprintf("%s/%s/deferred=%v", protocol, name, deferred), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := startShop(t, 1)
						s.startRelay(t, "billing", "invoices", true, opts...)
						test := s.ownTest(t)
						s.StartScenario(t, kbrokertest.Scenario{Name: name, Deferred: deferred})
						for _, order := range orders {
							test(order)
							time.Sleep(2 * time.Second)
						}
						s.wantDuplicates(t)
						if state := s.scenario(t); state.TookEffect == (name == kbrokertest.LatePartition) {
							t.Errorf("the scenario %s: got %+v, want TookEffect=%t", name, state, !state.TookEffect)
						}
						test("of the next test")
					})
				})
			}
		}
	}
}

func TestRedelivery_finishes_after_the_test_and_names_the_topic_with_duplicates(t *testing.T) {
	for protocol, opts := range groupProtocols {
		for _, deferred := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/deferred=%v", protocol, deferred), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := startShop(t, 1)
					s.startRelay(t, "billing", "invoices", false, opts...)
					test := s.ownTest(t)
					s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Redelivery, Deferred: deferred})
					test("a")
					s.wantDuplicates(t, "invoices")
				})
			})
		}
	}
}

func TestRedelivery_spares_the_consumer_of_the_test_even_if_it_commits_first(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		service := s.client(t, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders")) // commits after 5 seconds
		go func() {
			for t.Context().Err() == nil {
				service.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
					service.Produce(t.Context(), &kgo.Record{Topic: "invoices", Value: r.Value}, nil)
				})
			}
		}()
		test := s.ownTest(t)
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Redelivery})
		test("a")
		s.wantDuplicates(t, "invoices")
	})
}

func TestRedelivery_when_deferred_reaches_each_group_that_reads_the_input(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1, kbrokertest.Topic("parcels", 1))
		s.startRelay(t, "billing", "invoices", true)
		s.startRelay(t, "shipping", "parcels", false)
		test := s.ownTest(t)
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Redelivery, Deferred: true})
		test("a", "b")
		s.wantDuplicates(t, "parcels")
	})
}

func TestRedelivery_takes_neither_new_output_nor_a_timer_for_duplicates(t *testing.T) {
	for _, orders := range [][]string{nil, {"b"}} {
		synctest.Test(t, func(t *testing.T) {
			s := startShop(t, 1, kbrokertest.Topic("ticks", 1))
			s.startRelay(t, "billing", "invoices", true)
			test, cl := s.ownTest(t), s.client(t)
			s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Redelivery})
			test("a")
			for _, order := range orders {
				send(t, cl, "orders", order)
			}
			for range 30 {
				send(t, cl, "ticks", "alive")
				time.Sleep(400 * time.Millisecond)
			}
			s.wantDuplicates(t)
			if !s.scenario(t).TookEffect {
				t.Errorf("the scenario: got %+v, want that it took effect", s.scenario(t))
			}
		})
	}
}

func TestFinishScenario_does_not_wait_for_a_service_that_has_stopped(t *testing.T) {
	for _, name := range []string{kbrokertest.Redelivery, kbrokertest.Rebalance} {
		synctest.Test(t, func(t *testing.T) {
			s := startShop(t, 1)
			s.StartScenario(t, kbrokertest.Scenario{Name: name, Deferred: true})
			s.ProduceText(t, "orders", "a")
			member := s.member(t)
			testkit.Poll(t, member, 1)
			member.Close()
			started := time.Now()
			s.FinishScenario(t)
			if waited := time.Since(started); waited > 0 || s.scenario(t).TookEffect {
				t.Errorf("FinishScenario took %v and left %+v, want no wait and no effect", waited, s.scenario(t))
			}
		})
	}
}

func TestScenarios_when_deferred_still_expose_bugs_to_a_test_that_waits(t *testing.T) {
	for _, name := range allScenarios {
		synctest.Test(t, func(t *testing.T) {
			s := startShop(t, 1)
			s.StartScenario(t, kbrokertest.Scenario{Name: name, Deferred: true})
			startBilling(t, s.opts, name)
			if failureOf(t, func(t testing.TB) { testBilling(t, s.Control) }) == "" {
				t.Errorf("the test of the buggy service passed, want it to fail under %+v", s.scenario(t))
			}
		})
	}
}

func TestKBROKER_SCENARIO_applies_to_each_test_that_does_not_opt_out(t *testing.T) {
	b := kbrokertest.Start(t)
	t.Setenv("KBROKER_SCENARIO", kbrokertest.OffsetGaps)
	for _, want := range []int64{2, 1, 2} {
		t.Run("", func(t *testing.T) {
			if want == 1 {
				b.NoScenario(t)
			}
			b.Reset(t)
			b.ProduceText(t, "orders", "a", "b")
			expect.Equal(t, "the second record's offset", b.Records(t, "orders", 2)[1].Offset, want)
		})
	}
}

func (v *verdict) Errorf(format string, args ...any) { v.failure = fmt.Sprintf(format, args...) }

func TestKBROKER_FAIL_ON_WARNINGS_fails_the_test_that_caused_the_warning(t *testing.T) {
	t.Setenv("KBROKER_FAIL_ON_WARNINGS", "true")
	s := startShop(t, 1)
	send(t, s.client(t, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), "orders", "a")
	s.Records(t, "orders", 1)
	first, second := failureOf(t, s.FinishScenario), failureOf(t, s.FinishScenario)
	if !strings.Contains(first, "acks-0") || second != "" {
		t.Errorf("two calls of FinishScenario: got the failures %q and %q, want acks-0 and none", first, second)
	}
}
