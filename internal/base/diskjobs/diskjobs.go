// Package diskjobs runs background jobs that block in system calls, such as syncs, without stalling requests.
//
// A goroutine in a system call keeps its Go processor until the runtime notices that it blocks. In a busy process, the
// runtime may look only every 10 ms, and then never notices goroutines that each sync for 2 ms and end. They occupy all
// processors in turn, and requests queue up behind them for as long as the load lasts. So a backlog of jobs is kept in
// one queue instead. A goroutine that works through it is noticed, and the other jobs then run concurrently again.
package diskjobs

import (
	"runtime"
	"sync"
)

// Queue has the jobs that haven't started yet. Callers limit their number, for example to one sync per partition. The
// zero value is ready for concurrent use.
type Queue struct {
	mu   sync.Mutex
	jobs []func()
}

// Go runs a job in the background, as running.Go does. Each job adds a worker, so none waits for another to end. All
// calls must pass the same group.
func (q *Queue) Go(running *sync.WaitGroup, job func()) {
	q.mu.Lock()
	q.jobs = append(q.jobs, job)
	q.mu.Unlock()
	running.Go(q.work)
}

func (q *Queue) work() {
	runtime.Gosched() // requests that have already arrived go first, and their appends can share a sync
	for job := q.take(); job != nil; job = q.take() {
		job()
	}
}

// take returns the oldest job, or nil.
func (q *Queue) take() (job func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) > 0 {
		job, q.jobs[0] = q.jobs[0], nil
		q.jobs = q.jobs[1:]
	}
	return job
}
