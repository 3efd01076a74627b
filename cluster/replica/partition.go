package replica

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// Partition is a replica that this node hosts, as leader or follower. All methods are safe for concurrent use;
// concurrent appends are serialized by the log.
//
// The log isn't necessarily open: a broker may start with thousands of idle partitions, so a log can stay closed until
// it is first used.
//
// Locks are acquired in this order:
//
//   - leadership is held for reading by every append and for writing by every change of state, so nothing is appended
//     under an old leader epoch or to a deleted log.
//   - opener.mu is held while the log is being opened, which may take minutes after a crash.
//   - activateMu is held while the latest metadata and configs are applied to the log.
//   - mu guards the leader state machine, the commit waiters and the watchers.
//
// No lock is held while a watcher or waiter is called. Applying metadata takes opener.mu only to stop the partition.
// That doesn't block for long, because stopping the partition aborts an open that is in progress.
type Partition struct {
	tp    storage.TopicPartition
	key   replicaKey
	host  *Host
	stats *TopicStats

	leadership sync.RWMutex
	state      atomic.Pointer[partitionState]

	opener          opener
	activateMu      sync.Mutex
	opened          atomic.Pointer[storage.Log]
	pendingSettings *LogSettings // settings that arrived while the log was being opened
	// offline holds the error with which the data directory failed. The partition can't be read or written until the next
	// restart.
	offline atomic.Pointer[error]
	// IsNew is set if the partition was created after this process started, so no data directory has a log for it.
	IsNew bool

	// highWatermark is the leader's high watermark, or the last one that this follower received. It is written with mu
	// held.
	highWatermark atomic.Int64

	mu       sync.Mutex
	leader   leader
	waiters  commitWaiters
	watchers watchers
	// leads is true while the log is open and this node leads. Only then is the leader state machine in use.
	leads   bool
	syncing bool
	// isrQueued is set between the call of Host.OnISRChange and the call of ISRChange. Its only purpose is to prevent
	// duplicate calls of OnISRChange.
	isrQueued bool

	found    foundLog
	guard    truncationGuard
	findings findings
	flusher  flusher
	io       diskIO
	markers  markerCheck
	tier     tierState
}

func NewPartition(h *Host, tp storage.TopicPartition, id metadata.TopicID, info *metadata.PartitionInfo,
	minInSyncReplicas int, stats *TopicStats) *Partition {
	p := &Partition{tp: tp, key: replicaKey{id, tp.Partition}, host: h, stats: stats}
	p.guard = truncationGuard{host: h, key: p.key, found: &p.found}
	p.state.Store(p.nextState(nil, info, minInSyncReplicas))
	p.leader = leader{self: h.NodeID, fsync: h.Fsync, lagMillis: h.LagMillis, unreachableMillis: h.UnreachableMillis}
	p.flusher = flusher{fsync: h.Fsync, later: func(afterMillis int64) { h.FlushLater(p, afterMillis) }}
	p.host.notifyRoleChange(p)
	return p
}

// Name returns the topic name and partition number.
func (p *Partition) Name() storage.TopicPartition { return p.tp }

// TopicID returns the ID of the topic that the partition belongs to.
func (p *Partition) TopicID() metadata.TopicID { return p.key.topic }

// String describes the partition: its name and, if this node leads it, the state of the followers and of the pending
// ISR change.
func (p *Partition) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leads {
		return p.tp.String()
	}
	return fmt.Sprintf("%v, leader epoch %d from offset %d, partition epoch %d, end %d, high watermark %d, time %d, "+
		"queued %v, change %+v, members %+v", p.tp, p.leader.epoch, p.leader.epochStart, p.leader.partitionEpoch,
		p.leader.end, p.leader.highWatermark, p.leader.nowMillis, p.isrQueued, p.leader.change, p.leader.members)
}

// LeaderEpoch returns the current leader epoch.
func (p *Partition) LeaderEpoch() int32 { return p.state.Load().info.LeaderEpoch }

// usable returns the partition's state, or an error if this node doesn't lead the partition or the partition was
// stopped.
func (p *Partition) usable() (*partitionState, error) { return p.leading(p.host.mayLead()) }

// leading is like usable, for a caller that already knows whether the node has a lease.
func (p *Partition) leading(allowed bool) (*partitionState, error) {
	s := p.state.Load()
	switch {
	case s.err != nil:
		return nil, s.err
	case s.info.Leader != p.host.NodeID || !allowed:
		// If the node lost the leadership because its data directory failed, return the storage error.
		if off := p.offline.Load(); off != nil {
			return nil, *off
		}
		return nil, ErrNotLeader
	case s.behindTier || p.tier.pauses(s):
		return nil, errBehindTier
	}
	return s, nil
}

// wakeups collects the watchers and waiters to call once no lock is held. It lives on the caller's stack; up to four
// watchers need no allocation.
type wakeups struct {
	readable        int64 // bytes that became readable; 0 means that watchers must check the partition
	epoch           int32 // leader epoch of the append
	propose         bool  // request an ISR change
	abandoned       bool  // report abandoned epochs
	singlePartition bool  // no other partition is part of the same request
	err             error // result for the waiters; nil means committed
	waiters         []*commitWaiter
	n               int
	few             [4]Watcher
	more            []Watcher
}

func (w *wakeups) add(x Watcher) {
	if w.n < len(w.few) {
		w.few[w.n] = x
		w.n++
		return
	}
	w.more = append(w.more, x)
}

// publishHighWatermark publishes the leader's high watermark and collects the waiters whose records are now committed.
// mu is held.
func (p *Partition) publishHighWatermark(l *storage.Log, w *wakeups) {
	held.Check(&p.mu)
	p.highWatermark.Store(p.leader.highWatermark)
	l.SetHighWatermark(p.leader.highWatermark)
	if p.waiters.first != nil {
		w.waiters = p.waiters.take(w.waiters, p.leader.highWatermark)
	}
	p.watchers.collect(w)
}

// wake calls the collected waiters and watchers. No lock is held.
func (p *Partition) wake(w *wakeups) {
	if len(w.waiters) > 0 {
		err := w.err
		if err == nil {
			err = p.state.Load().afterCommit()
		}
		for _, waiter := range w.waiters {
			waiter.done(err)
		}
	}
	mayServe := w.singlePartition && len(w.more) == 0
	for _, x := range w.few[:w.n] {
		x.Wake(w.readable, mayServe)
	}
	for _, x := range w.more {
		x.Wake(w.readable, mayServe)
	}
	if w.propose && p.host.OnISRChange != nil {
		p.host.OnISRChange(p)
	}
	if w.abandoned && p.host.OnAbandonedEpochs != nil {
		p.host.OnAbandonedEpochs()
	}
}

// Reason returns the error to report after an operation on the log l failed with err. If the log was closed because the
// partition was stopped or went offline, Reason returns that cause. Otherwise it calls HandleLogError and returns err.
func (p *Partition) Reason(l *storage.Log, err error) error {
	if errors.Is(err, storage.ErrClosed) {
		if s := p.state.Load(); s.err != nil {
			return s.err
		}
		if off := p.offline.Load(); off != nil {
			return *off
		}
	}
	p.HandleLogError(l, err)
	return err
}

// HandleLogError reacts to an error of the partition's log. A storage failure fails all waiters, and a full disk is
// reported to the node. Other errors have no effect.
func (p *Partition) HandleLogError(l *storage.Log, err error) {
	switch {
	case errors.Is(err, storage.ErrStorage):
		p.fail(l, err)
	case errors.Is(err, storage.ErrNoSpace):
		p.host.recordNoSpace(err)
	}
}

// fail fails all waiters after a failure of the log.
func (p *Partition) fail(l *storage.Log, err error) {
	if s := p.state.Load(); s.err != nil {
		err = s.err
	} else {
		if cause := l.Err(); cause != nil {
			err = cause
		}
		if !errors.Is(err, storage.ErrStorage) {
			err = fmt.Errorf("%w: %w", storage.ErrStorage, err)
		}
	}
	p.failWaiters(err)
}

// failWaiters fails all commit waiters with err, and wakes all watchers.
func (p *Partition) failWaiters(err error) {
	p.mu.Lock()
	waiters := p.waiters.takeAll(nil)
	p.mu.Unlock()
	for _, w := range waiters {
		w.done(err)
	}
	p.WakeAll()
}

// Committed reports whether a record is committed, and enough replicas are in sync now. leaderEpoch is the epoch in
// which the record was appended (see AppendInfo) or found in the log.
func (p *Partition) Committed(offset int64, leaderEpoch int32) bool {
	// Load the high watermark before the state. If the state then shows that this node has led without interruption, the
	// high watermark can't have come from another leader.
	highWatermark := p.highWatermark.Load()
	s := p.state.Load()
	return highWatermark > offset && s.ledSince(leaderEpoch) && s.afterCommit() == nil
}

// AwaitCommitted calls done(nil) once the high watermark is above the given offset. It calls done with an error if that
// can no longer happen, or if too few replicas are in sync by then. leaderEpoch is the epoch in which the record was
// appended or found in the log. When this node stops being the leader, done is called with ErrNotLeader immediately,
// although the record may still be committed later.
//
// If the record is already committed, AwaitCommitted returns true and does not call done. Otherwise done may be called
// before AwaitCommitted returns. The returned function cancels the wait.
func (p *Partition) AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func()) {
	if p.Committed(offset, leaderEpoch) {
		return true, func() {}
	}
	w := &commitWaiter{offset: offset, done: done}
	l, err := p.Log()
	p.mu.Lock()
	if err == nil {
		err = l.Err()
	}
	if s := p.state.Load(); s.err != nil {
		err = s.err
	} else if err == nil && (!s.ledSince(leaderEpoch) || !p.host.mayLead()) {
		err = ErrNotLeader
	} else if err == nil {
		// Fail now if the ISR is too small, because the high watermark would not advance.
		err = s.afterCommit()
	}
	if err == nil && p.highWatermark.Load() <= offset {
		p.waiters.add(w)
		// Start an fsync, in case the record was appended with AppendRequest.Lazy and none has been started.
		p.startSync(l)
		p.mu.Unlock()
		return false, func() {
			p.mu.Lock()
			p.waiters.remove(w)
			p.mu.Unlock()
		}
	}
	p.mu.Unlock()
	if err == nil {
		return true, func() {}
	}
	done(err)
	return false, func() {}
}

// Watch registers w to be woken whenever there may be more to read, until Unwatch is called. It is idempotent.
func (p *Partition) Watch(w Watcher) {
	p.mu.Lock()
	p.watchers.readers = p.watchers.readers.with(w)
	p.mu.Unlock()
}

// Unwatch removes a watcher. A call of Wake may still be running when Unwatch returns.
func (p *Partition) Unwatch(w Watcher) {
	p.mu.Lock()
	p.watchers.readers.remove(w)
	p.mu.Unlock()
}

// WakeAll makes every watcher check the partition again.
func (p *Partition) WakeAll() {
	p.mu.Lock()
	var w wakeups
	p.watchers.collect(&w)
	p.mu.Unlock()
	p.wake(&w)
}
