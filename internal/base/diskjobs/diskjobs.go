// Package diskjobs runs background jobs that block in system calls, such as syncs, without stalling requests.
//
// A goroutine in a system call keeps its Go processor until the runtime notices that it blocks. In a busy process, the
// runtime may look only every 10 ms, and then never notices goroutines that each sync for 2 ms and end. They occupy all
// processors in turn, and requests queue up behind them for as long as the load lasts. So a backlog of jobs is kept in
// one queue instead. A goroutine that works through it is noticed, and the other jobs then run concurrently again.
//
// Each blocked system call also takes a thread. Slots limits their number.
package diskjobs

import (
	"runtime"
	"sync"
)

// Queue has the jobs that haven't started yet. Callers limit their number, for example to one sync per partition. The
// zero value is ready for concurrent use.
type Queue struct {
	mu   sync.Mutex
	jobs backlog
}

// Go runs a job in the background, as running.Go does. Each job adds a worker, so none waits for another to end. All
// calls must pass the same group.
func (q *Queue) Go(running *sync.WaitGroup, job func()) {
	q.mu.Lock()
	q.jobs.push(job)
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
func (q *Queue) take() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.jobs.pop()
}

// backlog holds jobs, the oldest first.
type backlog []func()

func (b *backlog) push(job func()) { *b = append(*b, job) }

// pop removes and returns the oldest job, or nil.
func (b *backlog) pop() (job func()) {
	if jobs := *b; len(jobs) > 0 {
		job, jobs[0] = jobs[0], nil
		*b = jobs[1:]
	}
	return job
}
