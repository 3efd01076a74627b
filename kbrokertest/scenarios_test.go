package kbrokertest_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

var allScenarios = []string{kbrokertest.Redelivery, kbrokertest.Rebalance, kbrokertest.OffsetGaps,
	kbrokertest.LatePartition, kbrokertest.RejectedBatch}

// groupProtocols holds franz-go's options for each way to rebalance.
var groupProtocols = map[string][]kgo.Opt{
	"cooperative": nil,
	"eager":       {kgo.Balancers(kgo.RangeBalancer())},
	"consumer":    {kgo.ServerSideBalancer()},
}

// shop is a broker or cluster in a bubble, with the topics of the billing service.
type shop struct {
	*kbrokertest.Control
	opts []kgo.Opt // connect a client
}

func startShop(t *testing.T, brokers int, more ...kbrokertest.Option) shop {
	options := append([]kbrokertest.Option{kbrokertest.NoPort(), kbrokertest.Topic("customers", 1),
		kbrokertest.Topic("orders", 1), kbrokertest.Topic("invoices", 1),
		kbrokertest.Set("offsets.topic.num.partitions", "3")}, more...)
	if brokers == 1 {
		b := kbrokertest.Start(t, options...)
		return shop{b.Control, []kgo.Opt{kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial)}}
	}
	c := kbrokertest.StartCluster(t, brokers, options...)
	return shop{c.Control, []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial)}}
}

func (s shop) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, slices.Concat(s.opts, opts)...)
}

// member returns a member of the group billing that reads orders.
func (s shop) member(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	return s.client(t, append([]kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit()}, opts...)...)
}

// scenario returns the state of the last scenario.
func (s shop) scenario(t *testing.T) kbrokertest.ScenarioState {
	all := s.Scenarios(t)
	return all[len(all)-1]
}

// verdict catches the failure of a test.
type verdict struct {
	testing.TB
	failure string
}

func (v *verdict) Fatalf(format string, args ...any) {
	v.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failureOf runs a test, and returns why it has failed, or "".
func failureOf(t *testing.T, test func(testing.TB)) string {
	v := &verdict{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		test(v)
	}()
	<-done
	return v.failure
}

// Under each scenario, the service with the matching bug fails its ordinary test, and its correct twin passes.
// KBROKER_SCENARIO_RUNS sets the number of runs.
func TestScenarios_fail_a_buggy_service_and_pass_a_correct_one(t *testing.T) {
	runs := testkit.Must(strconv.Atoi(cmp.Or(os.Getenv("KBROKER_SCENARIO_RUNS"), "1")))
	symptoms := map[string]string{
		kbrokertest.Redelivery:    "invoices for 3 orders",
		kbrokertest.Rebalance:     "after 10s",
		kbrokertest.OffsetGaps:    "has 1 of 3 records",
		kbrokertest.LatePartition: "has 0 of 3 records",
		kbrokertest.RejectedBatch: "has 2 of 3 records",
	}
	for _, brokers := range []int{1, 3} {
		for protocol, opts := range groupProtocols {
			for _, name := range allScenarios {
				if brokers == 3 && protocol == "eager" && runs == 1 {
					continue // saves time, because each of the two is covered without the other
				}
				t.Run(fmt.Sprintf("%d/%s/%s", brokers, protocol, name), func(t *testing.T) {
					t.Parallel()
					for run := range runs {
						// Start one twin before the scenario and the other after it, in turn.
						early := (run+brokers/2)%2 == 0
						if failure := runBilling(t, brokers, opts, name, early, name); !strings.Contains(failure, symptoms[name]) {
							t.Errorf("the service with the bug failed with %q, want %q", failure, symptoms[name])
						}
						if failure := runBilling(t, brokers, opts, name, !early); failure != "" {
							t.Errorf("the correct service failed: %s", failure)
						}
					}
				})
			}
		}
	}
}

// runBilling runs the service's test under a scenario, which must take effect and cause no warning.
func runBilling(t *testing.T, brokers int, opts []kgo.Opt, scenario string, early bool, bugs ...string) string {
	failure := ""
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, brokers)
		if early {
			s.StartScenario(t, kbrokertest.Scenario{Name: scenario})
		}
		startBilling(t, slices.Concat(s.opts, opts), bugs...)
		if !early {
			s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(2))
			time.Sleep(time.Second) // its fetches are waiting
			s.StartScenario(t, kbrokertest.Scenario{Name: scenario})
		}
		failure = failureOf(t, func(t testing.TB) { testBilling(t, s.Control) })
		if state := s.scenario(t); !state.TookEffect || state.InProgress || len(state.Evidence) == 0 ||
			len(bugs) == 0 && strings.Contains(state.Summary, " within ") {
			t.Errorf("bugs %v: got the scenario %+v, want it finished with an effect and evidence, in time if there is no bug",
				bugs, state)
		}
		if warnings := s.Warnings(t); len(warnings) > 0 {
			t.Errorf("bugs %v: got the warnings %v, want none", bugs, warnings)
		}
	})
	return failure
}

// The bug that late-partition exposes is omitted, because without a scenario it is a race.
func TestScenarios_the_bugs_pass_the_test_without_a_scenario(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		startBilling(t, s.opts, kbrokertest.Redelivery, kbrokertest.Rebalance, kbrokertest.OffsetGaps,
			kbrokertest.RejectedBatch)
		testBilling(t, s.Control)
	})
}

// commitAll makes a member poll and commit until the test ends, and returns a function that lists what it has read.
func commitAll(t *testing.T, cl *kgo.Client) (read func() []string) {
	values := make(chan string, 100)
	go func() {
		for t.Context().Err() == nil {
			records := cl.PollFetches(t.Context()).Records()
			for _, r := range records {
				values <- string(r.Value)
			}
			_ = cl.CommitRecords(t.Context(), records...) // the records come again if this fails
		}
	}()
	return func() (all []string) {
		for len(values) > 0 {
			all = append(all, <-values)
		}
		return all
	}
}

func TestRedelivery_reaches_a_member_that_starts_at_the_end_and_names_the_offsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		s.ProduceText(t, "orders", "old")
		read := commitAll(t, s.member(t, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())))
		time.Sleep(time.Second)
		s.StartScenario(t, kbrokertest.Scenario{Name: " Redelivery"})
		s.ProduceText(t, "orders", "a", "b")
		synctest.Wait()

		check := func(t testing.TB) { s.Wait(t, kbrokertest.Records("orders", 1), kbrokertest.Within(0)) }
		if failure := failureOf(t, check); !strings.Contains(failure, "scenario redelivery is in progress") {
			t.Errorf("a check during the scenario: got the failure %q, want that the scenario is in progress", failure)
		}
		// The condition has held all along, and the scenario takes longer than the timeout.
		s.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders", Count: 1, Timeout: 10 * time.Millisecond})
		if got, want := read(), []string{"a", "b", "a", "b"}; !slices.Equal(got, want) {
			t.Errorf("read %v, want %v", got, want)
		}
		if report := s.Report(); !strings.Contains(report, "redelivery took effect") ||
			!strings.Contains(report, "orders-0, offsets 1-2: fetched twice") {
			t.Errorf("the report: want that redelivery took effect at offsets 1-2 of orders-0, got:\n%s", report)
		}
	})
}

// This test runs in real time. A franz-go member that commits while it waits for the other one to join blocks on a
// mutex, which would stop a bubble's clock.
func TestScenarios_with_several_members_lose_nothing(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for heartbeats in real time")
	}
	for protocol, opts := range groupProtocols {
		for _, name := range []string{kbrokertest.Redelivery, kbrokertest.Rebalance} {
			t.Run(protocol+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := startShop(t, 1, kbrokertest.Topic("wide", 4))
				opts := append(slices.Clone(opts), kgo.ConsumeTopics("wide"))
				first, second := commitAll(t, s.member(t, opts...)), commitAll(t, s.member(t, opts...))
				whole := kbrokertest.Group("billing").Stable().Members(2).Assigned(4)
				s.Wait(t, whole, kbrokertest.Within(time.Minute))
				s.StartScenario(t, kbrokertest.Scenario{Name: name})
				s.ProduceText(t, "wide", "a", "b", "c", "d")
				s.Wait(t, whole.CaughtUp(), kbrokertest.Within(time.Minute))
				read := slices.Sorted(slices.Values(slices.Concat(first(), second())))
				state := s.scenario(t)
				if !state.TookEffect || strings.Contains(state.Summary, " within ") ||
					name == kbrokertest.Redelivery && len(read) == 4 || len(slices.Compact(read)) != 4 {
					t.Errorf("read %v under %+v, want an effect in time, all 4 records, and duplicates after a redelivery",
						read, state)
				}
			})
		}
	}
}

func TestRedelivery_aborts_the_transaction_of_an_exactly_once_service(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Redelivery})
		s.ProduceText(t, "orders", "a")
		session := testkit.Must(kgo.NewGroupTransactSession(append(s.opts, kgo.TransactionalID("billing"),
			kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))...))
		defer session.Close()
		bill := func() (committed bool) {
			var orders []*kgo.Record
			for ctx := testkit.Within(t, time.Minute); len(orders) == 0; { // a poll may report the loss of the partition
				testkit.Check(t, ctx.Err())
				orders = session.PollFetches(ctx).Records()
			}
			testkit.Check(t, session.Begin())
			send(t, session.Client(), "invoices", string(orders[0].Value))
			return testkit.Must(session.End(t.Context(), kgo.TryCommit))
		}
		if bill() {
			t.Fatal("the first transaction was committed, want it aborted")
		}
		// If franz-go notices the loss of the partition only after the abort, it also aborts the next transaction.
		committed := bill()
		if !committed {
			committed = bill()
		}
		if !committed {
			t.Fatal("the order was not billed")
		}
		if invoices := s.Records(t, "invoices", 1); len(invoices) != 1 || !s.scenario(t).TookEffect {
			t.Errorf("got the invoices %+v and the scenario %+v, want 1 invoice and an effect", invoices, s.scenario(t))
		}
	})
}

// aiokafka repeats a failed commit without its member ID, which an empty group accepts.
func TestRedelivery_keeps_the_offsets_until_the_records_are_fetched_again(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Redelivery})
		s.ProduceText(t, "orders", "a")
		member := s.member(t)
		testkit.Poll(t, member, 1)
		other := s.client(t)
		commit := testkit.CommitRequest("billing", "orders", 0, 1)
		commit.Topics[0].TopicID = testkit.Must(kadm.NewClient(other).ListTopics(t.Context(), "orders"))["orders"].ID
		commit.MemberID, commit.Generation = member.GroupMetadata()
		for _, want := range []int16{kerr.UnknownMemberID.Code, 0} {
			if got := testkit.Must(commit.RequestWith(t.Context(), other)).Topics[0].Partitions[0].ErrorCode; got != want {
				t.Fatalf("the commit of member %q: error %d, want %d", commit.MemberID, got, want)
			}
			commit.MemberID, commit.Generation = "", -1
		}
		if committed := s.GroupInfo(t, "billing").Partitions[0].Committed; committed != 0 {
			t.Errorf("the committed offset is %d, want 0", committed)
		}
	})
}

func TestScenarios_spare_other_groups_and_topics(t *testing.T) {
	for _, name := range allScenarios {
		for _, narrow := range []kbrokertest.Scenario{{Name: name, Topic: "other"}, {Name: name, Group: "audit"}} {
			if name == kbrokertest.RejectedBatch && narrow.Group != "" {
				continue
			}
			synctest.Test(t, func(t *testing.T) {
				s := startShop(t, 1, kbrokertest.Topic("other", 1))
				s.client(t, kgo.ConsumerGroup("audit"), kgo.ConsumeTopics("other"), kgo.DisableAutoCommit(),
					kgo.ClientID("audit"))
				s.Wait(t, kbrokertest.Group("audit").Stable().Assigned(1))
				s.StartScenario(t, narrow)
				startBilling(t, s.opts, kbrokertest.Redelivery, kbrokertest.Rebalance, kbrokertest.OffsetGaps,
					kbrokertest.RejectedBatch)
				testBilling(t, s.Control)
				if state := s.scenario(t); state.TookEffect {
					t.Errorf("the scenario: got %+v, want no effect", state)
				}
			})
		}
	}
}

func TestScenarios_give_up_on_a_member_that_never_commits(t *testing.T) {
	for _, name := range []string{kbrokertest.Redelivery, kbrokertest.Rebalance} {
		synctest.Test(t, func(t *testing.T) {
			s := startShop(t, 1)
			s.StartScenario(t, kbrokertest.Scenario{Name: name})
			s.ProduceText(t, "orders", "a")
			testkit.Poll(t, s.member(t), 1)
			started := time.Now()
			s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
			if waited := time.Since(started); waited < 10*time.Second || waited > 31*time.Second {
				t.Errorf("%s held the wait for %v, want 10s to 31s", name, waited)
			}
		})
	}
}

func TestRebalance_returns_the_partitions_when_it_is_ended(t *testing.T) {
	for protocol, opts := range groupProtocols {
		for how, end := range map[string]func(*testing.T, shop){
			"reset":    func(t *testing.T, s shop) { s.Reset(t) },
			"replaced": func(t *testing.T, s shop) { s.StartScenario(t, kbrokertest.Scenario{Name: "offset-gaps"}) },
		} {
			t.Run(protocol+"/"+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := startShop(t, 1)
					commitAll(t, s.member(t, opts...))
					s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
					s.Baseline(t) // makes the member one that a reset keeps
					s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.Rebalance})
					s.ProduceText(t, "orders", "a")
					testkit.Await(t, time.Minute, "the rebalance", func() bool { return s.scenario(t).TookEffect })
					if g := s.GroupInfo(t, "billing"); len(g.Members[0].Partitions) > 0 {
						t.Fatalf("the group during the rebalance: got %+v, want a member without partitions", g)
					}
					end(t, s)
					s.ProduceText(t, "orders", "b")
					s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1).CaughtUp())
					if all := s.Scenarios(t); how == "reset" && len(all) > 0 || how == "replaced" && !all[0].Ended {
						t.Errorf("scenarios (%s): got %+v, want none after a reset, and the first ended after a replacement", how,
							all)
					}
				})
			})
		}
	}
}

func TestLatePartition_without_another_partition_reports_no_effect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.LatePartition})
		send(t, s.client(t), "orders", "a")
		commitAll(t, s.member(t))
		s.Wait(t, kbrokertest.Group("billing").CaughtUp())
		if state := s.scenario(t); state.TookEffect || !strings.Contains(state.Summary, "no other partition") {
			t.Errorf("the scenario: got %+v, want no effect because there is no other partition", state)
		}
	})
}

// offsetsRead returns the first n records of orders that a consumer gets, as OFFSET=VALUE.
func offsetsRead(t *testing.T, s shop, n int, opts ...kgo.Opt) string {
	cl := s.client(t, append(opts, kgo.ConsumeTopics("orders"))...)
	var read []string
	for ctx := testkit.Within(t, time.Minute); len(read) < n && ctx.Err() == nil; {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read = append(read, fmt.Sprintf("%d=%s", r.Offset, r.Value)) })
	}
	return strings.Join(read, " ")
}

func TestOffsetGaps_follow_the_records_of_the_test_but_not_those_of_the_service(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 3)
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.OffsetGaps, Aborted: true})
		cl := s.client(t)
		send(t, cl, "orders", "a")
		send(t, cl, "invoices", "x")
		send(t, cl, "invoices", "y")
		s.ProduceText(t, "orders", "b")
		if got, want := offsetsRead(t, s, 2, kgo.FetchIsolationLevel(kgo.ReadCommitted())), "0=a 4=b"; got != want {
			t.Errorf("read_committed: %s, want %s", got, want)
		}
		if got, want := offsetsRead(t, s, 3), "0=a 2=b 4=b"; got != want {
			t.Errorf("read_uncommitted: %s, want %s", got, want)
		}
		if invoices := s.Records(t, "invoices", 2); invoices[1].Offset != 1 {
			t.Errorf("the invoices: got %+v, want the second at offset 1", invoices)
		}
	})
}

func TestProduce_in_transactions_exposes_only_committed_records_and_leaves_none_open(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		value := func(v string) kbrokertest.NewRecord { return kbrokertest.NewRecord{Value: []byte(v)} }
		s.ProduceAborted(t, "orders", value("a"))
		written := s.ProduceCommitted(t, "orders", value("b"), value("c"))
		if want := []kbrokertest.Written{{Offset: 2}, {Offset: 4}}; !slices.Equal(written, want) {
			t.Errorf("written %v, want %v", written, want)
		}
		// A record that is rejected leaves no transaction open.
		tooLarge := func(t testing.TB) { s.ProduceCommitted(t, "orders", value(strings.Repeat("x", 2<<20))) }
		if failure := failureOf(t, tooLarge); !strings.Contains(failure, "max.message.bytes") {
			t.Errorf("producing a large record: got the failure %q, want one that names max.message.bytes", failure)
		}
		s.ProduceText(t, "orders", "d")
		if got, want := offsetsRead(t, s, 3, kgo.FetchIsolationLevel(kgo.ReadCommitted())), "2=b 4=c 6=d"; got != want {
			t.Errorf("read %s, want %s", got, want)
		}
	})
}

func TestRejectedBatch_spares_the_input_of_a_group(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		s.member(t)
		s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
		s.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.RejectedBatch})
		cl := s.client(t)
		send(t, cl, "orders", "a")
		err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "invoices"}).FirstErr()
		expect.ErrorIs(t, "producing the first invoice", err, kerr.InvalidRecord)
		send(t, cl, "invoices", "b")
	})
}

func TestScenarios_without_effect_give_the_true_reason(t *testing.T) {
	for want, scenario := range map[string]kbrokertest.Scenario{
		"only to topics that a group consumes, such as orders": {Name: kbrokertest.RejectedBatch},
		"other topics, such as orders, but not to invoices":    {Name: kbrokertest.RejectedBatch, Topic: "invoices"},
		"outside the scenario's group or topic":                {Name: kbrokertest.OffsetGaps, Topic: "invoices"},
		"no member of a consumer group named biling":           {Name: kbrokertest.Redelivery, Group: "biling"},
		"no records have been written to invoices":             {Name: kbrokertest.LatePartition, Topic: "invoices"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := startShop(t, 1)
			s.member(t)
			s.Wait(t, kbrokertest.Group("billing").Stable().Assigned(1))
			s.StartScenario(t, scenario)
			send(t, s.client(t), "orders", "a")
			if got := s.scenario(t); got.TookEffect || !strings.Contains(got.Summary, want) {
				t.Errorf("%+v: got the summary %q, want no effect and %q", scenario, got.Summary, want)
			}
		})
	}
}

func TestEachScenario_names_its_subtests_and_starts_each_with_the_same_data(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "setup")
	var ran []string
	test := func(t *testing.T) {
		b.ProduceText(t, "orders", "a")
		_, subtest, _ := strings.Cut(t.Name(), "/")
		ran = append(ran, fmt.Sprint(subtest, " ", b.Scenarios(t)[0].Name, " ", len(b.Records(t, "orders", 1))))
	}
	b.Baseline(t)
	b.EachScenario(t, test)
	b.Reset(t)
	b.EachScenario(t, test, kbrokertest.Scenario{Name: kbrokertest.RejectedBatch})
	var want []string
	for _, name := range allScenarios {
		want = append(want, name+" "+name+" 2")
	}
	if !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
}

func TestScenarios_over_HTTP_are_validated_started_listed_and_ended(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	for _, step := range []struct {
		method, path, body string
		status             int
		contains           string
	}{
		{"POST", "/scenarios", `{"name": "chaos"}`, http.StatusBadRequest, "late-partition"},
		{"POST", "/scenarios", `{"name": "rebalance", "aborted": true}`, http.StatusBadRequest, "only to"},
		{"GET", "/scenarios", "", http.StatusOK, "[]"},
		{"POST", "/scenarios", `{"name": "offset-gaps"}`, http.StatusOK, "has produced no records"},
		{"POST", "/topics/orders/records", `{"value": "a"}`, http.StatusOK, ""},
		{"GET", "/scenarios", "", http.StatusOK, "transaction marker"},
		{"DELETE", "/scenarios", "", http.StatusOK, ""},
		{"POST", "/topics/orders/records", `{"value": "b"}`, http.StatusOK, "2"},
		{"POST", "/topics/orders/records?transaction=abort", `{"value": "c"}`, http.StatusOK, "3"},
		{"POST", "/topics/orders/records?transaction=yes", `{"value": "d"}`, http.StatusBadRequest, "commit"},
		{"GET", "/wait?topic=orders&records=3&timeout=0", "", http.StatusGatewayTimeout, "has 2 of 3"},
		{"GET", "/warnings", "", http.StatusOK, "[]"},
	} {
		status, body := testkit.HTTP(t, step.method, "http://"+b.HTTPAddr()+"/v1"+step.path, step.body)
		if status != step.status || !strings.Contains(body, step.contains) {
			t.Errorf("%s %s %s: got HTTP %d %s, want %d with %q", step.method, step.path, step.body, status, body,
				step.status, step.contains)
		}
	}
}

func TestScenarios_need_the_control_API(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("control", "off"))
	failure := failureOf(t, func(t testing.TB) { b.StartScenario(t, kbrokertest.Scenario{Name: "rebalance"}) })
	if !strings.Contains(failure, "need the control API") {
		t.Errorf("StartScenario: got the failure %q, want that scenarios need the control API", failure)
	}
}

// A wait that spins would stop the bubble's clock.
func TestWait_is_idle_while_only_its_lag_condition_holds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		s.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "end"})
		failure := failureOf(t, func(t testing.TB) {
			s.Wait(t, kbrokertest.Group("billing").CaughtUp(), kbrokertest.Records("invoices", 1))
		})
		if !strings.HasSuffix(failure, "after 10s: topic invoices has 0 of 1 records") {
			t.Errorf("Wait: got the failure %q, want a timeout because invoices has 0 of 1 records", failure)
		}
	})
}

func TestFaults_change_the_group_to_match_their_error(t *testing.T) {
	for _, tt := range []struct {
		protocol, error string
		state           string
	}{
		{"eager", "UNKNOWN_MEMBER_ID", "Empty"},
		{"eager", "ILLEGAL_GENERATION", "Empty"},
		{"eager", "REBALANCE_IN_PROGRESS", "PreparingRebalance"},
		{"eager", "OFFSET_METADATA_TOO_LARGE", "Stable"},
		{"consumer", "UNKNOWN_MEMBER_ID", "Empty"},
		{"consumer", "FENCED_MEMBER_EPOCH", "Empty"},
	} {
		t.Run(tt.protocol+"/"+tt.error, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startShop(t, 1)
				s.ProduceText(t, "orders", "a")
				cl := s.member(t, groupProtocols[tt.protocol]...)
				records := cl.PollFetches(t.Context()).Records()
				time.Sleep(1100 * time.Millisecond) // between two heartbeats
				s.Fail(t, kbrokertest.Fault{API: "OffsetCommit", Error: tt.error, Delay: time.Millisecond})
				committed := make(chan error, 1)
				go func() { committed <- cl.CommitRecords(t.Context(), records...) }()
				synctest.Wait() // the client hasn't seen the error yet
				if state := s.GroupInfo(t, "billing").State; state != tt.state {
					t.Errorf("the group is %s, want %s", state, tt.state)
				}
				if <-committed == nil {
					t.Fatalf("the commit: got no error, want %s", tt.error)
				}
				commitAll(t, cl)
				s.ProduceText(t, "orders", "b")
				s.Wait(t, kbrokertest.Group("billing").Stable().Members(1).CaughtUp())
			})
		})
	}
}

func TestFaults_PRODUCER_FENCED_aborts_the_transaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, 1)
		cl := s.client(t, kgo.TransactionalID("till"))
		testkit.Check(t, cl.BeginTransaction())
		send(t, cl, "orders", "a")
		s.Fail(t, kbrokertest.Fault{API: "EndTxn", Error: "PRODUCER_FENCED"})
		expect.RequireErrorIs(t, "the commit", cl.EndTransaction(context.Background(), kgo.TryCommit), kerr.ProducerFenced)
		s.ProduceText(t, "orders", "b")
		if got := s.Records(t, "orders", 1); len(got) != 1 || string(got[0].Value) != "b" {
			t.Errorf("committed records: got %+v, want only b", got)
		}
	})
}
