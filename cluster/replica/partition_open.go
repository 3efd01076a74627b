package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// After a crash, everything after a log's recovery point has to be read again, which can take minutes. A caller that
// needs only this partition waits for the recovery. A caller that handles several partitions gets ErrRecovering and
// retries, so that its other partitions aren't delayed. Metadata that arrives during the recovery is applied once the
// log is open (see activate).

// recovery is the state of log recovery after a crash, shared by all partitions of a node.
type recovery struct {
	slots           chan struct{}     // limits how many logs are opened in the background
	clientWaitEnded chan struct{}     // closed once client requests no longer wait for recovery
	opened          *wake.Broadcaster // broadcast after each attempt to open a log
}

// Recover tells the Host that the previous process crashed, so opening a log may take minutes. The parameter limits how
// many logs are opened in the background at a time.
func (h *Host) Recover(parallel int) {
	h.recovery = &recovery{slots: make(chan struct{}, parallel), clientWaitEnded: make(chan struct{}),
		opened: wake.NewBroadcaster()}
}

// EndRecoveryWait ends the period in which client requests wait for logs that are being recovered; see RecoveryWait.
func (h *Host) EndRecoveryWait() {
	if h.recovery != nil {
		close(h.recovery.clientWaitEnded)
	}
}

// LogSettings are the topic configs that apply to a log.
type LogSettings struct {
	Log                  storage.LogConfig
	ProducerExpiryMillis int64
	// Losses are the partition's recorded losses.
	Losses []storage.Loss
}

// Log returns the log, and opens it first if necessary. It blocks until any recovery is complete.
func (p *Partition) Log() (*storage.Log, error) {
	if err := p.offline.Load(); err != nil {
		return nil, *err
	}
	if l := p.opened.Load(); l != nil {
		return l, nil
	}
	var w wakeups
	l, err := p.open(&w)
	p.wake(&w)
	if p.BehindTier() {
		p.host.notifyRoleChange(p)
	}
	if p.needsRecovery() {
		p.host.recovery.opened.Broadcast()
		if err == nil && p.host.OnOpen != nil {
			p.host.OnOpen(p)
		}
	}
	return l, err
}

// needsRecovery reports whether opening the log may take minutes.
func (p *Partition) needsRecovery() bool { return p.host.recovery != nil && !p.IsNew }

// ErrRecovering is returned to callers that don't wait for a log that is being recovered.
var ErrRecovering = fmt.Errorf("%w: its log is still being recovered", ErrNotLeader)

// ErrDirMissing is returned by Host.Open while the data directory that has the partition's log is missing. A later
// attempt may succeed.
var ErrDirMissing = fmt.Errorf("%w: its data directory is missing", ErrNotLeader)

// logNoWait is like Log, for callers that work on many partitions and can try again. If opening the log may take
// minutes, logNoWait starts opening it in the background, and returns either ErrRecovering or the reason why the last
// attempt failed.
func (p *Partition) logNoWait() (*storage.Log, error) {
	if !p.needsRecovery() || p.opened.Load() != nil || p.offline.Load() != nil {
		return p.Log()
	}
	if err := p.state.Load().err; err != nil {
		return nil, err
	}
	retry, err := p.opener.outcome()
	if !retry {
		return nil, err
	}
	select {
	case p.host.recovery.slots <- struct{}{}:
		p.host.Background(func() {
			_, _ = p.Log()
			<-p.host.recovery.slots
		})
	default: // too many logs are being opened; the caller tries again
	}
	return nil, err
}

// RecoveryWait is how long after startup client requests wait for logs that are being recovered. Most logs are open by
// then, so clients see no errors. After that, a request gets a retriable error for a partition that is still
// recovering, so that the request's other partitions aren't delayed.
const RecoveryWait = 5 * time.Second

// logForClient is like Log, for client requests. It waits for recovery only within the RecoveryWait period.
func (p *Partition) logForClient() (*storage.Log, error) {
	l, err := p.logNoWait()
	for errors.Is(err, ErrRecovering) {
		changed := p.host.recovery.opened.Wait()
		if l, err = p.logNoWait(); !errors.Is(err, ErrRecovering) {
			break
		}
		select {
		case <-changed:
		case <-p.host.recovery.clientWaitEnded:
			return nil, err
		}
	}
	return l, err
}

// logFor is like Log, for an append. Coordinator appends don't wait for recovery, because that would delay the markers
// of other transactions. The coordinator retries instead.
func (p *Partition) logFor(o storage.Origin) (*storage.Log, error) {
	if o == storage.OriginCoordinator {
		return p.logNoWait()
	}
	return p.logForClient()
}

// Recovering reports whether the log is still being recovered.
func (p *Partition) Recovering() bool {
	_, err := p.logNoWait()
	return errors.Is(err, ErrRecovering)
}

// OpenPostponed reports whether the log is there, but couldn't be opened for a reason that may pass.
func (p *Partition) OpenPostponed() bool {
	_, postponed := p.opener.failed()
	return postponed && p.offline.Load() == nil && !p.Stopped()
}

func (p *Partition) open(w *wakeups) (*storage.Log, error) {
	p.opener.mu.Lock()
	defer p.opener.mu.Unlock()
	if l := p.opened.Load(); l != nil {
		return l, nil
	}
	if p.opener.permanent != nil {
		return nil, p.opener.permanent
	}
	if err := p.state.Load().err; err != nil {
		return nil, err
	}
	l, err := p.openAndActivate(w)
	if err != nil {
		if gone := p.state.Load().err; gone != nil {
			return nil, gone
		}
		reported := p.opener.recordFailure(p.host, err)
		if p.opener.permanent != nil && p.host.OnOpenFailure != nil {
			p.host.OnOpenFailure(p, err)
		}
		return nil, reported
	}
	p.opener.transient = nil
	return l, nil
}

// openAndActivate opens the log, including any recovery, and activates it. opener.mu is held.
func (p *Partition) openAndActivate(w *wakeups) (*storage.Log, error) {
	p.activateMu.Lock()
	// Discard the pending settings, because Host.Open reads the latest ones itself.
	p.pendingSettings = nil
	p.activateMu.Unlock()
	// A new log has nothing to recover, so if opening it takes long, that counts as a disk stall.
	if p.IsNew {
		p.io.writes.Begin(p.host.NowMillis)
		defer p.io.writes.End(p.host.NowMillis)
	}
	if p.host.CheckpointedRecoveryPoint != nil {
		p.found.checkpointedEnd = p.host.CheckpointedRecoveryPoint(p.tp)
	}
	l, err := p.host.Open(p)
	if err != nil {
		return nil, err
	}
	if p.host.Fsync && l.DurableEndOffset() < l.LogEndOffset() {
		if err := l.Sync(); err != nil {
			return nil, err
		}
	}
	return l, p.activate(l, w)
}

// activate applies the latest metadata and settings to the opened log and makes it available.
func (p *Partition) activate(l *storage.Log, w *wakeups) error {
	p.activateMu.Lock()
	defer p.activateMu.Unlock()
	s := p.state.Load()
	if s.err != nil {
		return s.err
	}
	p.flusher.intervalMillis.Store(l.Config().FlushMillis)
	if p.pendingSettings != nil {
		p.applySettings(l, p.pendingSettings)
		p.pendingSettings = nil
	}
	if err := l.FinishRewind(); err != nil {
		return err
	}
	checked := *s
	checked.checkTier(l)
	if checked.behindTier {
		if !p.state.CompareAndSwap(s, &checked) {
			// Only Stop changes the state without holding activateMu, so the partition has been stopped. Return its error.
			return p.state.Load().err
		}
		s = &checked
	}
	if s.isLeader() && !s.mirrorState.IsMirror() {
		if err := l.AssignEpoch(s.info.LeaderEpoch); err != nil {
			return err
		}
	}
	highWatermark := l.LogStartOffset()
	if p.host.CheckpointedHighWatermark != nil {
		if hw, ok := p.host.CheckpointedHighWatermark(p.tp); ok {
			highWatermark = min(max(highWatermark, hw), l.LogEndOffset())
		}
	}
	p.mu.Lock()
	p.highWatermark.advance(l, highWatermark)
	p.applyRole(l, s, w)
	p.mu.Unlock()
	p.found.end, p.found.afterCrash = l.LogEndOffset(), p.needsRecovery()
	p.opened.Store(l)
	return nil
}

// Configure applies the topic's settings to the log, or keeps them until the log is open.
func (p *Partition) Configure(s *LogSettings) {
	p.activateMu.Lock()
	defer p.activateMu.Unlock()
	if l := p.opened.Load(); l != nil {
		p.applySettings(l, s)
	} else {
		p.pendingSettings = s
	}
}

func (p *Partition) applySettings(l *storage.Log, s *LogSettings) {
	p.flusher.intervalMillis.Store(s.Log.FlushMillis)
	l.SetConfig(s.Log)
	l.Integrity().SetLosses(s.Losses)
	l.SetProducerExpiry(s.ProducerExpiryMillis)
}
