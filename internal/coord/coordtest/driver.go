package coordtest

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Logged is a record or marker that a state machine has written.
type Logged struct {
	ProducerID int64 // -1 if it isn't part of a transaction
	Record     coord.Record
	Marker     *coord.Marker
}

// Driver runs a state machine as the runtime does, but the test controls time, commits and failures. The test records
// what happens with Event, and retrieves those events with Take.
type Driver[M coord.Machine] struct {
	Machine M
	// NewMachine returns an empty state machine. It is used by Restart.
	NewMachine func() M
	// Now is the current time in milliseconds. It is used for all of the state machine's clocks.
	Now int64
	Log []Logged

	holding  bool
	held     []func(*coord.Output, error)
	failNext error
	events   []string
}

// Event records an event for the scenario's output.
func (d *Driver[M]) Event(format string, args ...any) {
	d.events = append(d.events, fmt.Sprintf(format, args...))
}

// Take returns the events since the last call.
func (d *Driver[M]) Take() []string {
	events := d.events
	d.events = nil
	return events
}

func (d *Driver[M]) out() *coord.Output { return &coord.Output{Now: d.Now, Wall: d.Now, Real: d.Now} }

// Do runs an operation on the machine.
func (d *Driver[M]) Do(op func(m M, out *coord.Output)) {
	out := d.out()
	op(d.Machine, out)
	d.flushWrites(out)
}

func (d *Driver[M]) flushWrites(out *coord.Output) {
	for writes := out.Writes(); len(writes) > 0; writes = out.Writes() {
		for i := range writes {
			d.write(&writes[i], out)
		}
	}
	out.Deliver()
}

func (d *Driver[M]) write(w *coord.Write, out *coord.Output) {
	if err := d.failNext; err != nil && (len(w.Records) > 0 || w.Marker != nil) {
		d.failNext = nil
		if w.Done != nil {
			w.Done(out, err)
		}
		return
	}
	if w.Marker != nil {
		d.Log = append(d.Log, Logged{ProducerID: w.Marker.ProducerID, Marker: w.Marker})
		d.replay(len(d.Log) - 1)
	}
	producerID := int64(-1)
	if w.Transaction != nil {
		producerID = w.Transaction.ProducerID
	}
	for _, r := range w.Records {
		d.Log = append(d.Log, Logged{ProducerID: producerID, Record: r})
		if !w.NoReplay {
			d.replay(len(d.Log) - 1)
		}
	}
	if w.Appended != nil {
		w.Appended(out)
	}
	switch {
	case w.Done == nil:
	case d.holding:
		d.held = append(d.held, w.Done)
	default:
		w.Done(out, nil)
	}
}

func (d *Driver[M]) replay(i int) {
	e := d.Log[i]
	if e.Marker != nil {
		d.Machine.EndTransaction(e.ProducerID, e.Marker.Commit)
		return
	}
	if err := d.Machine.Replay(coord.Position{Offset: int64(i), ProducerID: e.ProducerID}, e.Record.Key,
		e.Record.Value); err != nil {
		panic(err)
	}
}

// Hold keeps writes uncommitted until Release or Complete is called.
func (d *Driver[M]) Hold() { d.holding = true }

// Release commits the held writes. Later writes are committed immediately.
func (d *Driver[M]) Release() {
	d.holding = false
	d.Complete(nil)
}

// Complete completes the held writes: it commits them if err is nil, and otherwise fails them with err.
func (d *Driver[M]) Complete(err error) {
	held := d.held
	d.held = nil
	out := d.out()
	for _, done := range held {
		done(out, err)
	}
	d.flushWrites(out)
}

// FailNext makes the next append fail.
func (d *Driver[M]) FailNext(err error) { d.failNext = err }

// Tick advances the time. Each timer fires at its own deadline, and the events that it causes are prefixed with the
// elapsed time.
func (d *Driver[M]) Tick(millis int64) {
	start := d.Now
	for {
		at, ok := d.Machine.Deadline()
		if realAt, waits := d.Machine.RealDeadline(); waits && (!ok || realAt < at) {
			at, ok = realAt, true
		}
		if !ok || at > start+millis {
			break
		}
		d.Now = max(d.Now, at)
		n := len(d.events)
		d.Do(func(m M, out *coord.Output) { m.Tick(out) })
		for i := n; i < len(d.events); i++ {
			d.events[i] = fmt.Sprintf("%dms later: %s", d.Now-start, d.events[i])
		}
	}
	d.Now = start + millis
}

// unload unloads the machine. Held writes fail with ErrNotCoordinator.
func (d *Driver[M]) unload() {
	d.Complete(coord.ErrNotCoordinator)
	d.Do(func(m M, out *coord.Output) { m.Unloaded(out) })
}

// Restart unloads the machine and loads a new one from the log.
func (d *Driver[M]) Restart() {
	d.unload()
	d.held, d.holding = nil, false
	d.Machine = d.NewMachine()
	for i := range d.Log {
		d.replay(i)
	}
	d.Do(func(m M, out *coord.Output) { m.Loaded(out) })
}

// Control runs the scenario commands that all coordinators share, and panics on any other command:
//
//	tick MILLIS  advance the time
//	hold         keep writes uncommitted
//	release      commit the held writes
//	restart      load a new coordinator from the log
//	unload       unload the coordinator
func (d *Driver[M]) Control(c scenario.Command) {
	switch c.Verb {
	case "tick":
		d.Tick(c.Number(0))
	case "hold":
		d.Hold()
	case "release":
		d.Release()
	case "restart":
		d.Restart()
	case "unload":
		d.unload()
	default:
		panic("unknown command " + c.Verb)
	}
}

// Player returns a scenario.Driver that passes each command to run.
func (d *Driver[M]) Player(run func(command string)) scenario.Driver {
	return func(command string) []string {
		run(command)
		return d.Take()
	}
}

// CodeName returns the name of an error code, as it appears in scenario output.
func CodeName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	return kerr.TypedErrorForCode(code).Message
}
