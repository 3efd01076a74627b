package kbrokertest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// failedTest is a test that has failed, and keeps its log.
type failedTest struct {
	testing.TB
	log      strings.Builder
	cleanups []func()
}

func (f *failedTest) Failed() bool       { return true }
func (f *failedTest) Log(args ...any)    { fmt.Fprintln(&f.log, args...) }
func (f *failedTest) Cleanup(run func()) { f.cleanups = append(f.cleanups, run) }

func (f *failedTest) end() {
	for _, run := range slices.Backward(f.cleanups) {
		run()
	}
}

func TestReport_is_in_the_log_of_a_test_that_fails(t *testing.T) {
	failed := &failedTest{TB: t}
	b := kbrokertest.Start(failed, kbrokertest.Topic("orders", 1))
	b.Fail(failed, kbrokertest.Fault{API: "Metadata", Observe: true})
	b.Reset(failed)
	b.ClearRequests(failed)
	b.SetOffsets(failed, "bill\ning", kbrokertest.NewOffset{Topic: "orders", Offset: "start"})
	b.Fail(failed, kbrokertest.Fault{API: "Produce", Error: "NOT_ENOUGH_REPLICAS", Delay: time.Millisecond})
	send(t, testkit.ClientOf(t, b.Addr(), kgo.MetadataMinAge(20*time.Millisecond)), "orders", "one")
	failed.end()
	report := failed.log.String()
	for _, line := range []string{`bill\ning: Empty, 0 members, lag 1`, "orders-0: committed 0, end 1",
		`2: api="Produce" times=1 error="NOT_ENOUGH_REPLICAS" delay="1ms" has hit 1 request`,
		"kgo: Produce orders: NOT_ENOUGH_REPLICAS", "kgo: Produce orders: ok"} {
		if strings.Count(report, line) != 1 {
			t.Errorf("the report: want %q exactly once, got:\n%s", line, report)
		}
	}
	if strings.Contains(report, "observe") {
		t.Errorf("the report: want no fault from before the reset, got:\n%s", report)
	}
}

func TestClock_Frozen_is_undone_after_the_test(t *testing.T) {
	b := kbrokertest.Start(t)
	t.Run("frozen", func(t *testing.T) {
		b.Clock().Frozen(t)
		b.Clock().Advance(t, 24*time.Hour)
		if first, second := b.Clock().Now(t), b.Clock().Now(t); !first.Equal(second) {
			t.Errorf("the frozen clock: got %v and then %v, want the same time", first, second)
		}
	})
	if now := b.Clock().Now(t); now.After(time.Now().Add(time.Hour)) {
		t.Errorf("the clock after the subtest: got %v, want the real time", now)
	}
}

// Each call comes right after the kill of the broker that it needs.
func TestCalls_wait_for_the_next_leader(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 3))
	c.ProduceText(t, "orders", "a", "b", "c")
	start := kbrokertest.NewOffset{Topic: "orders", Offset: "start"}
	for i, call := range []func(){
		func() { c.SetOffsets(t, "billing", start) },
		func() {
			if found := c.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders"}); len(found) != 3 {
				t.Errorf("FindRecords: got %d records, want 3", len(found))
			}
		},
		func() { c.MoveLeader(t, "orders", 0, 0) },
		func() { c.DeleteGroup(t, "billing") },
		func() { c.EmptyTopic(t, "orders") },
	} {
		id := int32(i%3 + 1)
		c.MoveLeader(t, "orders", 0, id)
		c.MoveCoordinator(t, "billing", id)
		c.Kill(int(id))
		call()
		c.Start(int(id))
		c.MoveLeader(t, "orders", 0, id) // it has to catch up first
	}
}

// The followers have the record, but the response that tells them that it is committed is still on its way.
func TestFindRecords_waits_until_a_new_leader_knows_the_high_watermark(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 1))
	c.MoveLeader(t, "orders", 0, 1)
	c.Fail(t, kbrokertest.Fault{API: "Fetch", From: "brokers", Topic: "orders", Delay: 300 * time.Millisecond,
		Times: kbrokertest.Always})
	c.ProduceText(t, "orders", "a")
	c.Kill(1)
	if found := c.FindRecords(t, kbrokertest.RecordFilter{Topic: "orders"}); len(found) != 1 {
		t.Errorf("FindRecords: got %d records, want 1", len(found))
	}
}
