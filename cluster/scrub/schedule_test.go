package scrub

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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

	names := map[task]string{{high, recent}: "high priority", {low, old}: "old", {low, recent}: "recent",
		{elsewhere, old}: "another worker's", {}: "none"}
	for i, want := range []string{"high priority", "old", "recent", "none"} {
		got, _ := s.next(repairWorker)
		expect.RequireEqual(t, fmt.Sprint("task ", i), names[got], want)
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
	expect.Equal(t, "seconds at which the task ran", ran, []int64{0, 1, 3, 7, 11, 12, 14})
	expect.Equal(t, "tasks that are left", len(s.tasks[j]), 0)
}

func TestCoverage_continues_past_an_error_and_returns_to_it(t *testing.T) {
	c, _ := logCoverage{SinceMillis: 1}.started(30, 5).advanced(10, 6)
	c, result := c.failedAtNext().advanced(20, 7)
	var stored logCoverage
	const released = `{"sinceMillis":1,"startedMillis":5,"next":20,"end":30,"failed":true,"retryFrom":10}`
	testkit.Check(t, json.Unmarshal([]byte(released), &stored))
	expect.RequireEqual(t, "outcome after the error", result, unfinished)
	expect.RequireEqual(t, "coverage after the error", c, stored)

	late, _ := c.advanced(30, 5+passInterval.Milliseconds())
	expect.RequireEqual(t, "coverage after a day of errors", late, logCoverage{SinceMillis: 1})

	c, result = c.advanced(30, 8)
	expect.RequireEqual(t, "outcome at the end of the log", result, stalled)
	expect.RequireEqual(t, "whether the log is verified at its end", c.Verified, false)
	expect.RequireEqual(t, "next offset at the end of the log", c.Next, 10)

	c, _ = c.advanced(30, 9)
	expect.Equal(t, "whether the log is due just after the retry", c.due(10), false)
	expect.Equal(t, "whether the log is due a day after the pass started", c.due(5+passInterval.Milliseconds()), true)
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
			c := runFor((batchesPerSegment + 1) * time.Second).Coverage
			expect.RequireEqual(t, fmt.Sprint("whether everything is verified after process ", i), c.NeverVerified == 0,
				i == segments-1)
		}

		s := runFor(time.Hour)
		expect.Equal(t, "bytes verified in the hour after the pass", s.VerifiedBytes, 0)
		if age := s.Coverage.OldestUnverifiedMillis; age < time.Hour.Milliseconds() {
			t.Errorf("age of the oldest verification: got %d ms, want at least an hour", age)
		}
	})
}

// reopened returns a replica that knows only what is stored in the files of b.
func reopened(b *broker) *broker {
	return &broker{log: testkit.Must(storage.OpenLog(b.fs, "/t-0", partition, storage.TopicID{},
		storage.DefaultLogConfig(), storage.OpenOptions{CleanShutdown: true}))}
}
