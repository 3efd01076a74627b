package scrub

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/storage"
)

// job is a kind of background work.
type job struct {
	policy
	// interval is how often find is called. It is a multiple of tick.
	interval time.Duration
	// find calls want for each replica that needs the job. It doesn't wait for a disk read or another broker.
	find func(want wantFunc)
	run  func(context.Context, Replica) outcome
}

// wantFunc requests a task. Of a job's tasks, the one with the lowest sinceMillis runs first.
type wantFunc func(r Replica, sinceMillis int64)

// jobs lists all background work.
func (s *Scrubber) jobs() []*job {
	on := func(w worker, priority int) policy {
		return policy{worker: w, priority: priority, minBackoff: minRepairBackoff, maxBackoff: maxRepairBackoff}
	}
	jobs := []*job{
		{on(repairWorker, 2), tick, s.logsWhere(hasDoubtfulStart), retried(s.verifyStart)},
		{on(repairWorker, 1), tick, s.findDamaged, withLog(s.repairInBackground)},
		{on(repairWorker, 0), lossReviewInterval, s.logsWhere(leadsWithLosses), retried(s.reviewLosses)},
		{on(comparisonWorker, 2), lossReviewInterval, s.logsWhere(hasLosses), withLog(s.findRestored)},
		{on(suspectWorker, 1), tick, s.findFileCheck, s.checkFiles},
		{on(suspectWorker, 0), tick, s.logsWhere(hasSuspects), retried(s.verifySuspects)},
		{on(comparisonWorker, 1), tick, s.logsWhere(becomesLastCopy), withLog(s.verifyLastCopy)},
		{on(comparisonWorker, 0), tick, s.findChanged, withLog(s.compareChanged)},
	}
	if s.cfg.Rate == 0 {
		return jobs
	}
	routine := policy{worker: routineWorker, minBackoff: passRetryInterval, maxBackoff: passRetryInterval}
	return append(jobs,
		&job{on(readWorker, 0), readTick, always, s.verifyRead},
		&job{on(routineWorker, 1), coverageInterval, always, s.saveCoverageIfDue},
		&job{routine, coverageInterval, s.findUnverified, s.verifyNextSegment})
}

func always(want wantFunc) { want(nil, 0) }

// logsWhere returns a job.find for the open logs that meet a condition.
func (s *Scrubber) logsWhere(needs func(Replica, *storage.Log) bool) func(wantFunc) {
	return func(want wantFunc) {
		for r, l := range s.openLogs {
			if needs(r, l) {
				want(r, 0)
			}
		}
	}
}

// withLog returns a job.run that does nothing if the log has been closed since its task was queued.
func withLog(run func(context.Context, Replica, *storage.Log) outcome) func(context.Context, Replica) outcome {
	return func(ctx context.Context, r Replica) outcome {
		if l := onlineLog(r); l != nil {
			return run(ctx, r, l)
		}
		return done
	}
}

// retried is like withLog, for work that is retried until it succeeds.
func retried(run func(context.Context, Replica, *storage.Log) error) func(context.Context, Replica) outcome {
	return withLog(func(ctx context.Context, r Replica, l *storage.Log) outcome {
		if run(ctx, r, l) != nil {
			return stalled
		}
		return done
	})
}

// Run runs the Scrubber until ctx is done.
func (s *Scrubber) Run(ctx context.Context) {
	if s.cfg.Rate > 0 {
		s.loadCoverage()
		defer s.saveCoverage()
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { s.runPasses(ctx) })
	workers.Go(func() { s.runOffers(ctx) })
	for s.cfg.Clock.Sleep(ctx, tick) {
		s.queueDue(func(w worker) { workers.Go(func() { s.work(ctx, w) }) })
	}
}

// Task is a part of Run.
type Task int

const (
	// TaskTick is one second of the background work.
	TaskTick Task = iota
	// TaskPasses takes the requested passes as far as Advance has allowed them to go.
	TaskPasses
)

// Step runs a task on the caller's goroutine. A caller that schedules the tasks itself, such as a simulation, calls
// Step instead of Run, and makes one call at a time. Its routine passes start over in each process.
func (s *Scrubber) Step(ctx context.Context, task Task) {
	switch task {
	case TaskTick:
		s.queueDue(func(w worker) { s.work(ctx, w) })
	case TaskPasses:
		s.workOnPasses(ctx)
	}
}

// queueDue queues the tasks of the next tick, and calls start for each idle worker that has got some.
func (s *Scrubber) queueDue(start func(worker)) {
	s.elapsed += tick
	for _, j := range s.allJobs {
		if s.elapsed%j.interval == 0 && s.queueTasks(j) {
			start(j.worker)
		}
	}
}

// queueTasks queues a job's tasks, and reports whether the caller must start its worker.
func (s *Scrubber) queueTasks(j *job) (start bool) {
	now := s.cfg.Clock.Now()
	j.find(func(r Replica, sinceMillis int64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.schedule.want(task{job: j, replica: r}, sinceMillis, now)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.schedule.dropUnwanted(j)
	if s.working[j.worker] || len(s.schedule.queues[j.worker]) == 0 {
		return false
	}
	s.working[j.worker] = true
	return true
}

// work runs a worker's tasks until it has none.
func (s *Scrubber) work(ctx context.Context, w worker) {
	for ctx.Err() == nil {
		s.mu.Lock()
		t, ok := s.schedule.next(w)
		s.working[w] = ok
		s.mu.Unlock()
		if !ok {
			return
		}
		result := t.job.run(ctx, t.replica)
		s.mu.Lock()
		s.schedule.finish(t, result, s.cfg.Clock.Now())
		s.mu.Unlock()
	}
}
