package process

import (
	"context"
	"iter"
	"time"

	"github.com/kbroker/kbroker/internal/sim/events"
)

// A goroutine of the process is a coroutine, which runs only while an event lets it. It must hold no lock while it
// waits.

// maxSchedulingDelay is the longest time, in µs, until a new goroutine runs.
const maxSchedulingDelay = 200

// threads are the coroutines of a process. They are used again, as a new one first has to grow its stack.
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

// Go is part of handlers.Host.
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

// run lets a thread go on until it waits or is done.
func (ts *threads) run(t *thread) {
	ts.running = t
	t.resume()
	ts.running = nil
}

// Await is part of handlers.Host. Only goroutines from Go may call it.
func (p *Process) Await(_ context.Context, patience time.Duration, ask func(done func())) (answered bool) {
	t, over := p.threads.running, false
	if t == nil { // Release has ended the thread's wait before
		return false
	}
	var deadline *events.Event
	goOn := func() {
		if !over {
			over = true
			p.q.Cancel(deadline)
			p.threads.run(t)
		}
	}
	deadline = p.Later(p.virtual(patience), "patience", goOn)
	ask(func() {
		answered = true
		p.Later(p.q.Between(0, maxSchedulingDelay), "answered", goOn)
	})
	return t.yield(struct{}{}) && answered
}

// Sleep lets others run for d µs. Only goroutines from Go may call it.
func (p *Process) Sleep(d int64) {
	p.Await(context.Background(), time.Duration(d)*time.Microsecond, func(func()) {})
}

// Release ends the goroutines, when the run is over. Those that wait go on as if their patience were over.
func (p *Process) Release() {
	p.Dead = true
	for _, t := range p.threads.all {
		t.stop()
	}
}
