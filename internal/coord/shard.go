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
	at    int64 // when it fires; MaxInt64 means never
}

// set schedules the timer. If the timer is already set for an earlier time, set leaves it unchanged. Firing early is
// harmless, because the timer is then scheduled again.
func (b *shardTimer) set(after func(time.Duration, func()) Alarm, now, at int64, fire func()) {
	if at >= b.at {
		return
	}
	b.at = at
	wait := time.Duration(max(at-now, 0)) * time.Millisecond
	if b.alarm == nil {
		b.alarm = after(wait, fire)
	} else {
		b.alarm.Reset(wait)
	}
}

func (b *shardTimer) stop() {
	if b.alarm != nil {
		b.alarm.Stop()
	}
}

func (s *shard[M]) do(op func(M, *Output), fromClient bool) error {
	s.mu.Lock()
	if s.state == loading && fromClient {
		s.mu.Unlock()
		s.awaitLoad()
		s.mu.Lock()
	}
	switch s.state {
	case active:
	case loading:
		s.mu.Unlock()
		return ErrLoading
	default:
		s.mu.Unlock()
		return ErrNotCoordinator
	}
	if fromClient && s.log.CheckLeader() != nil {
		s.mu.Unlock()
		return ErrNotCoordinator
	}
	out := s.runtime.output()
	panics := true
	defer func() {
		if panics { // the server recovers from a panic in op, so the shard must not stay locked
			s.mu.Unlock()
		}
	}()
	op(s.machine, out)
	panics = false
	s.finish(out)
	return nil
}

// finish applies an operation's writes, releases the mutex and delivers the responses.
func (s *shard[M]) finish(out *Output) {
	wrote := false
	func() {
		defer s.mu.Unlock()
		wrote = s.flushWrites(out)
		s.armTimers(out)
	}()
	s.runtime.cfg.Host.RecordDue(out.Due)
	out.Deliver()
	s.runtime.watchers.notify(wrote)
	if s.commitSignaled.Load() {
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

func (s *shard[M]) tick() {
	s.mu.Lock()
	if s.state != active {
		s.mu.Unlock()
		return
	}
	s.deadline.at, s.realDeadline.at = math.MaxInt64, math.MaxInt64
	out := s.runtime.output()
	s.completePending(out)
	s.machine.Tick(out)
	s.finish(out)
}

func (s *shard[M]) unload() {
	s.unloading.Store(true)
	s.endLoad()
	s.mu.Lock()
	was := s.state
	s.state = unloaded
	s.deadline.stop()
	s.realDeadline.stop()
	if was != active {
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
	// Nothing can be written any more, so fail the state machine's remaining writes.
	for writes := out.Writes(); len(writes) > 0; writes = out.Writes() {
		for _, w := range writes {
			if w.Done != nil {
				w.Done(out, ErrNotCoordinator)
			}
		}
	}
	var none M
	s.machine = none
	s.mu.Unlock()
	out.Deliver()
	s.runtime.watchers.notify(true)
}
