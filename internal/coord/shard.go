package coord

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
)

type shardState int8

const (
	loading shardState = iota
	active
	unloaded
)

// shard is a state machine together with its log. Its state only moves forward: loading, active, unloaded.
type shard[M Machine] struct {
	runtime     *Runtime[M]
	partition   int32
	leaderEpoch int32
	log         Log

	loadRequestedAt int64 // when Load or LoadEmpty was called, on the clock of Host.RealMillis
	// claimed is set once a goroutine has started the load.
	claimed atomic.Bool
	// loaded is closed when the first load attempt has succeeded or failed, or when the shard is unloaded.
	loaded      chan struct{}
	closeLoaded sync.Once
	// hold makes Clock.Advance wait for the load, because the loaded state may have overdue timers.
	hold clock.Hold

	// unloading is set by unload before it acquires mu, so that a running load stops early.
	unloading atomic.Bool
	// commitSignaled is set if a commit notification arrived while mu was held. The holder of mu then checks for committed
	// writes.
	commitSignaled atomic.Bool

	mu      sync.Mutex
	state   shardState
	machine M
	// lastOffset is the log's last offset, known from the load and the shard's own appends; -1 if the log is empty.
	lastOffset int64
	pending    []*pendingWrite // in offset order
	// deadline and realDeadline fire at the times that Machine.Deadline and Machine.RealDeadline return. realDeadline also
	// times out pending writes.
	deadline, realDeadline shardTimer
}

// shardTimer is a timer of a shard.
type shardTimer struct {
	alarm Alarm
	at    int64 // when it fires, or never
}

// never is the time of a shardTimer that isn't set.
const never = math.MaxInt64

// set schedules the timer. If the timer is already set for an earlier time, set leaves it unchanged. Firing early is
// harmless, because the timer is then scheduled again.
func (t *shardTimer) set(after func(time.Duration, func()) Alarm, now, at int64, fire func()) {
	if at >= t.at {
		return
	}
	t.at = at
	wait := time.Duration(max(at-now, 0)) * time.Millisecond
	if t.alarm == nil {
		t.alarm = after(wait, fire)
	} else {
		t.alarm.Reset(wait)
	}
}

func (t *shardTimer) stop() {
	if t.alarm != nil {
		t.alarm.Stop()
	}
}

// do runs an operation on the state machine, and then performs its writes and delivers its responses. If it returns an
// error, op has not run. fromClient is set for Runtime.Do, and not for Runtime.DoLoaded.
func (s *shard[M]) do(op func(M, *Output), fromClient bool) error {
	s.mu.Lock()
	if fromClient && s.state == loading {
		s.mu.Unlock()
		s.awaitLoad()
		s.mu.Lock()
	}
	if err := s.checkActive(); err != nil {
		s.mu.Unlock()
		return err
	}
	// The partition may learn of a leader change before the shard is unloaded.
	if fromClient && s.log.CheckLeader() != nil {
		s.mu.Unlock()
		return ErrNotCoordinator
	}

	out := s.runtime.output()
	opReturned := false
	defer func() {
		if !opReturned { // the server recovers from a panic in op, so the shard must not stay locked
			s.mu.Unlock()
		}
	}()
	op(s.machine, out)
	opReturned = true

	s.finishAndUnlock(out)
	return nil
}

// checkActive returns the error for an operation on a shard that isn't active. mu is held.
func (s *shard[M]) checkActive() error {
	switch s.state {
	case active:
		return nil
	case loading:
		return ErrLoading
	default:
		return ErrNotCoordinator
	}
}

// finishAndUnlock performs an operation's writes, releases the mutex and delivers the responses.
func (s *shard[M]) finishAndUnlock(out *Output) {
	wrote := false
	func() {
		defer s.mu.Unlock() // even if a write's callback panics
		wrote = s.flushWrites(out)
		s.armTimers(out)
	}()

	s.runtime.cfg.Host.RecordDue(out.Due)
	out.Deliver()
	s.runtime.watchers.notify(wrote)

	if s.commitSignaled.Load() { // a commit notification arrived while the mutex was held
		s.onCommit()
	}
}

// armTimers schedules the shard's timers for the earliest deadlines.
func (s *shard[M]) armTimers(out *Output) {
	if s.state != active {
		return
	}
	host := &s.runtime.cfg.Host
	if at, ok := s.machine.Deadline(); ok {
		s.deadline.set(host.AfterFunc, out.Now, at, s.tick)
	}
	if at, ok := s.machine.RealDeadline(); ok {
		s.realDeadline.set(host.AfterReal, out.Real, at, s.tick)
	}
	if len(s.pending) > 0 {
		s.realDeadline.set(host.AfterReal, out.Real, s.pending[0].deadline, s.tick)
	}
}

// tick is called by both of the shard's timers. It times out pending writes and fires the state machine's timers.
func (s *shard[M]) tick() {
	s.mu.Lock()
	if s.state != active {
		s.mu.Unlock()
		return
	}

	s.deadline.at, s.realDeadline.at = never, never // so that armTimers sets both again
	out := s.runtime.output()
	s.completePending(out)
	s.machine.Tick(out)
	s.finishAndUnlock(out)
}

// unload ends the shard. Its pending writes and its delayed requests fail with ErrNotCoordinator.
func (s *shard[M]) unload() {
	s.unloading.Store(true)
	s.endLoad()

	s.mu.Lock()
	wasActive := s.state == active
	s.state = unloaded
	s.deadline.stop()
	s.realDeadline.stop()
	if !wasActive {
		s.mu.Unlock()
		return
	}

	out := s.runtime.output()
	pending := s.pending
	s.pending = nil
	for _, p := range pending {
		p.cancelWait()
		p.complete(out, ErrNotCoordinator)
	}

	if inspect := s.runtime.unloading.Load(); inspect != nil {
		(*inspect)(s.partition, s.leaderEpoch, s.machine)
	}
	s.machine.Unloaded(out)
	failWrites(out, ErrNotCoordinator) // nothing can be written any more
	var none M
	s.machine = none
	s.mu.Unlock()

	out.Deliver()
	s.runtime.watchers.notify(true)
}
