package diskjobs

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

func TestQueue_runs_each_job_once_without_waiting_for_another(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		var running, started sync.WaitGroup
		runs := make([]int, 100)
		started.Add(len(runs))
		for i := range runs {
			q.Go(&running, func() {
				started.Done()
				started.Wait()
				runs[i]++
			})
		}

		running.Wait()
		if slices.Min(runs) != 1 || slices.Max(runs) != 1 {
			t.Errorf("runs of each job: got %v, want 1", runs)
		}
	})
}

func TestQueue_lets_one_worker_take_a_whole_backlog_in_order(t *testing.T) {
	var q Queue
	var order []int
	for i := range 3 {
		q.jobs = append(q.jobs, func() { order = append(order, i) })
	}

	q.work()
	if want := []int{0, 1, 2}; !slices.Equal(order, want) {
		t.Errorf("jobs of one worker: got %v, want %v", order, want)
	}
}
