package clients

import (
	"errors"
	"iter"
)

// Task is a client's program: a coroutine that runs when an event resumes it.
type Task struct {
	w       *World
	Name    string
	next    func() (struct{}, bool)
	yield   func(struct{}) bool
	waits   int // numbers the waits, so that a stale wake-up is ignored
	waiting bool
	Done    bool
}

// errStopped is the panic that ends a program when the run is over.
var errStopped = errors.New("the run is over")

// Spawn starts a program.
func (w *World) Spawn(name string, body func(t *Task)) *Task {
	t := &Task{w: w, Name: name}
	var stop func()
	t.next, stop = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		defer func() {
			t.Done = true
			if r := recover(); r != nil && r != any(errStopped) { //nolint:errorlint // what was panicked with, not what it wraps
				panic(r)
			}
		}()
		body(t)
	})
	w.Tasks = append(w.Tasks, t)
	w.Cleanup(stop)
	w.After(0, name, func() { t.next() })
	return t
}

// park waits until wake is called for this wait.
func (t *Task) park() {
	t.waiting = true
	ok := t.yield(struct{}{})
	t.waiting = false
	t.waits++
	if !ok {
		panic(errStopped)
	}
}

// wake continues the program if it is still in that wait.
func (t *Task) wake(wait int) {
	if t.waiting && t.waits == wait && !t.Done {
		t.next()
	}
}

// kick makes the program check again what it waits for, in a separate event.
func (t *Task) kick() {
	wait := t.waits
	t.w.After(0, t.Name, func() { t.wake(wait) })
}

// until waits until cond holds, for d µs at most. cond is checked after each kick.
func (t *Task) until(d int64, cond func() bool) bool {
	deadline := t.w.Now + d
	for !cond() {
		if t.w.Now >= deadline {
			return false
		}
		wait := t.waits
		e := t.w.At(deadline, t.Name, func() { t.wake(wait) })
		t.park()
		t.w.Cancel(e)
	}
	return true
}

// sleep waits for d µs.
func (t *Task) sleep(d int64) {
	t.until(max(d, 1), func() bool { return false })
}

// rest is like sleep, but returns within a second once the faults have ended.
func (t *Task) rest(d int64) {
	t.sleep(min(d, second))
	for d -= second; d > 0 && !t.w.Healing; d -= second {
		t.sleep(min(d, second))
	}
}
