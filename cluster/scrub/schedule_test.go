package scrub

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestSchedule_orders_tasks_by_priority_and_then_by_age(t *testing.T) {
	s, now := newSchedule(), time.Unix(1, 0)
	low, high, elsewhere := &job{}, &job{policy: policy{priority: 1}}, &job{policy: policy{worker: readWorker}}
	recent, old := &broker{}, &broker{}
	for range 2 {
		s.want(task{low, recent}, 9, now)
		s.want(task{low, old}, 1, now)
		s.want(task{elsewhere, old}, 0, now)
	}
	first, _ := s.next(repairWorker)
	s.want(task{high, recent}, 9, now)
	s.finish(first, unfinished, now)
	for i, want := range []task{{high, recent}, {low, old}, {low, recent}, {}} {
		if got, _ := s.next(repairWorker); got != want {
			t.Fatalf("task %d is the wrong one", i)
		}
	}
}

func TestSchedule_backs_off_while_a_task_makes_no_progress(t *testing.T) {
	s, j := newSchedule(), &job{policy: policy{minBackoff: time.Second, maxBackoff: 4 * time.Second}}
	outcomes := []outcome{stalled, stalled, stalled, stalled, progressed, stalled, stalled}
	var ran []int64
	for second := int64(0); len(ran) < len(outcomes); second++ {
		s.want(task{job: j}, 0, time.Unix(second, 0))
		s.dropUnwanted(j)
		if next, ok := s.next(repairWorker); ok {
			s.finish(next, outcomes[len(ran)], time.Unix(second, 0))
			ran = append(ran, second)
		}
	}
	s.dropUnwanted(j)
	if !slices.Equal(ran, []int64{0, 1, 3, 7, 11, 12, 14}) || len(s.tasks[j]) > 0 {
		t.Errorf("the task ran at %v, and %d are left", ran, len(s.tasks[j]))
	}
}

func TestCoverage_continues_past_an_error_and_returns_to_it(t *testing.T) {
	c, _ := logCoverage{SinceMillis: 1}.started(30, 5).advanced(10, 6)
	c, result := c.failedAtNext().advanced(20, 7)
	var stored logCoverage
	const released = `{"sinceMillis":1,"startedMillis":5,"next":20,"end":30,"failed":true,"retryFrom":10}`
	testkit.Check(t, json.Unmarshal([]byte(released), &stored))
	if result != unfinished || c != stored {
		t.Fatalf("after the error: %+v", c)
	}
	if late, _ := c.advanced(30, 5+passInterval.Milliseconds()); late != (logCoverage{SinceMillis: 1}) {
		t.Fatalf("after a day of errors: %+v", late)
	}
	if c, result = c.advanced(30, 8); result != stalled || c.Verified || c.Next != 10 {
		t.Fatalf("at the end: %+v", c)
	}
	if c, _ = c.advanced(30, 9); c.due(10) || !c.due(5+passInterval.Milliseconds()) {
		t.Fatalf("after the retry: %+v", c)
	}
}

func TestRoutinePass_continues_after_each_restart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBrokers(t, 1, 0)[0]
		cfg := b.cfg
		cfg.Rate = valueBytes
		runFor := func(d time.Duration) Stats {
			cfg.Replicas = slices.Values([]Replica{reopened(b)})
			ctx, cancel := context.WithTimeout(t.Context(), coverageInterval+d)
			defer cancel()
			s := New(cfg)
			s.Run(ctx)
			return s.Stats()
		}
		for i := range segments { // each process has the time for one segment
			if c := runFor((batchesPerSegment + 1) * time.Second).Coverage; (c.NeverVerified == 0) != (i == segments-1) {
				t.Fatalf("process %d: %+v", i, c)
			}
		}
		if s := runFor(time.Hour); s.VerifiedBytes > 0 || s.Coverage.OldestUnverifiedMillis < time.Hour.Milliseconds() {
			t.Errorf("an hour after the pass: %+v, %+v", s, s.Coverage)
		}
	})
}

// reopened returns a replica that knows only what is stored in the files of b.
func reopened(b *broker) *broker {
	return &broker{log: testkit.Must(storage.OpenLog(b.fs, "/t-0", partition, storage.TopicID{},
		storage.DefaultLogConfig(), storage.OpenOptions{CleanShutdown: true}))}
}
