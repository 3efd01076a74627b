package process

import (
	"context"
	"iter"
	"time"

	"github.com/kbroker/kbroker/internal/sim/events"
)

// A goroutine of the process is a coroutine, which runs only when an event resumes it. It must hold no lock while it
// waits.

// maxSchedulingDelay is the longest time, in µs, until a new goroutine runs.
const maxSchedulingDelay = 200

// threads are the coroutines of a process. They are reused, because a new one first has to grow its stack.
type threads struct {
	all, idle []*thread
	running   *thread
}

type thread struct {
	work   func()
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
	stop   func()
}

// Go implements handlers.Host.
func (p *Process) Go(f func()) {
	p.Later(p.q.Between(0, maxSchedulingDelay), "go", func() {
		t := p.threads.take()
		t.work = f
		p.threads.run(t)
	})
}

func (ts *threads) take() *thread {
	if n := len(ts.idle) - 1; n >= 0 {
		t := ts.idle[n]
		ts.idle = ts.idle[:n]
		return t
	}
	t := &thread{}
	t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		for t.yield = yield; ; {
			t.work()
			ts.idle = append(ts.idle, t)
			if !yield(struct{}{}) {
				return
			}
		}
	})
	ts.all = append(ts.all, t)
	return t
}

// run resumes a thread until it waits or finishes.
func (ts *threads) run(t *thread) {
	ts.running = t
	t.resume()
	ts.running = nil
}

// Await implements handlers.Host. Only goroutines from Go may call it.
func (p *Process) Await(_ context.Context, timeout time.Duration, start func(done func())) (completed bool) {
	t, over := p.threads.running, false
	if t == nil { // Release has already ended the thread's wait
		return false
	}
	var deadline *events.Event
	resumeOnce := func() {
		if !over {
			over = true
			p.q.Cancel(deadline)
			p.threads.run(t)
		}
	}
	deadline = p.Later(p.virtual(timeout), "patience", resumeOnce)
	start(func() {
		completed = true
		p.Later(p.q.Between(0, maxSchedulingDelay), "answered", resumeOnce)
	})
	return t.yield(struct{}{}) && completed
}

// Sleep lets others run for d µs. Only goroutines from Go may call it.
func (p *Process) Sleep(d int64) {
	p.Await(context.Background(), time.Duration(d)*time.Microsecond, func(func()) {})
}

// Release stops the goroutines at the end of the run. Those that are waiting continue as if they had timed out.
func (p *Process) Release() {
	p.Dead = true
	for _, t := range p.threads.all {
		t.stop()
	}
}
