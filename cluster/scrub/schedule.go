package scrub

import (
	"cmp"
	"container/heap"
	"maps"
	"time"
)

// worker identifies one of the goroutines that run tasks, one at a time. Work that consumers wait for has its own.
type worker int

const (
	repairWorker worker = iota
	suspectWorker
	comparisonWorker
	// The last two share Config.Rate. As one worker, the busier job would starve the other.
	readWorker
	routineWorker
	numWorkers = iota
)

// policy is how the tasks of one job are scheduled.
type policy struct {
	worker worker
	// priority orders the jobs of one worker, the highest first.
	priority int
	// The time before a task is retried doubles from minBackoff to maxBackoff.
	minBackoff, maxBackoff time.Duration
}

// outcome is the result of running a task.
type outcome int

const (
	// done: the task runs again as soon as it is wanted again.
	done outcome = iota
	// unfinished: the task has done one step, and returns to the queue.
	unfinished
	// progressed: the task has to be retried, and its backoff starts over.
	progressed
	// stalled: the task has to be retried, after a longer backoff.
	stalled
)

// task is a job for one replica. Jobs that cover the whole broker have none.
type task struct {
	job     *job
	replica Replica
}

// scheduled is a task that is queued, running, or waiting for its retry.
type scheduled struct {
	task
	// sinceMillis orders the tasks of one job, the oldest first. sequence breaks ties.
	sinceMillis, sequence int64
	waiting, wanted       bool
	backoff               time.Duration
	retryAt               time.Time
}

// schedule decides which task each worker runs next. It has no clock and no lock, and holds at most one task for each
// job and replica.
type schedule struct {
	tasks    map[*job]map[Replica]*scheduled
	queues   [numWorkers]taskQueue
	sequence int64
	// coverage is the progress that outlasts a restart.
	coverage coverage
}

func newSchedule() schedule {
	return schedule{tasks: map[*job]map[Replica]*scheduled{}, coverage: coverage{Logs: map[string]logCoverage{}}}
}

// want queues a task, unless it is queued, running, or within its backoff.
func (s *schedule) want(t task, sinceMillis int64, now time.Time) {
	if s.tasks[t.job] == nil {
		s.tasks[t.job] = map[Replica]*scheduled{}
	}
	e := s.tasks[t.job][t.replica]
	if e == nil {
		e = &scheduled{task: t, waiting: true}
		s.tasks[t.job][t.replica] = e
	}
	e.wanted = true
	if e.waiting && !now.Before(e.retryAt) {
		s.sequence++
		e.waiting, e.sinceMillis, e.sequence = false, sinceMillis, s.sequence
		heap.Push(&s.queues[t.job.worker], e)
	}
}

// dropUnwanted ends the backoff of a job's tasks that haven't been wanted since the last call.
func (s *schedule) dropUnwanted(j *job) {
	maps.DeleteFunc(s.tasks[j], func(_ Replica, e *scheduled) bool {
		unwanted := e.waiting && !e.wanted
		e.wanted = false
		return unwanted
	})
}

// next takes a worker's most urgent task out of its queue. The worker must then call finish.
func (s *schedule) next(w worker) (t task, ok bool) {
	if len(s.queues[w]) == 0 {
		return task{}, false
	}
	return heap.Pop(&s.queues[w]).(*scheduled).task, true
}

func (s *schedule) finish(t task, result outcome, now time.Time) {
	e := s.tasks[t.job][t.replica]
	switch result {
	case done:
		delete(s.tasks[t.job], t.replica)
		return
	case unfinished:
		heap.Push(&s.queues[t.job.worker], e)
		return
	case progressed:
		e.backoff = t.job.minBackoff
	case stalled:
		e.backoff = min(max(2*e.backoff, t.job.minBackoff), t.job.maxBackoff)
	}
	e.waiting, e.retryAt = true, now.Add(e.backoff)
}

// taskQueue implements heap.Interface.
type taskQueue []*scheduled

func (q taskQueue) Len() int      { return len(q) }
func (q taskQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *taskQueue) Push(x any)   { *q = append(*q, x.(*scheduled)) }

func (q taskQueue) Less(i, j int) bool {
	a, b := q[i], q[j]
	return cmp.Or(cmp.Compare(b.job.priority, a.job.priority), cmp.Compare(a.sinceMillis, b.sinceMillis),
		cmp.Compare(a.sequence, b.sequence)) < 0
}

func (q *taskQueue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	return e
}
