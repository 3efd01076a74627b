package replica

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// nextState returns the state that results from applying new metadata to the old state, which may be nil.
func (p *Partition) nextState(old *partitionState, info *metadata.PartitionInfo,
	minInSyncReplicas int) *partitionState {
	s := &partitionState{info: info, minISR: info.EffectiveMinISR(minInSyncReplicas), since: -1}
	s.mirrorState, s.link = p.host.Metadata.MirrorState(p.tp.Topic)
	if len(info.Replicas) > 1 {
		p.host.replicated.Store(true)
	}
	if info.Leader == p.host.NodeID {
		s.since = info.LeaderEpoch
		if old != nil && old.isLeader() {
			s.since = old.since
		}
	}
	return s
}

// Update applies new metadata to the partition. If this node stops being the leader, all commit waiters fail
// immediately, since the new leader determines whether their records are committed. If this node is the leader in a new
// epoch and the log cannot store that epoch, the log fails and accepts no more appends.
func (p *Partition) Update(info *metadata.PartitionInfo, minInSyncReplicas int) {
	var w wakeups
	p.applyMetadata(info, minInSyncReplicas, &w)
	p.wake(&w)
	p.host.notifyRoleChange(p)
}

// applyMetadata is the part of Update that holds locks.
func (p *Partition) applyMetadata(info *metadata.PartitionInfo, minInSyncReplicas int, w *wakeups) {
	p.leadership.Lock()
	defer p.leadership.Unlock()
	p.activateMu.Lock()
	defer p.activateMu.Unlock()

	old := p.state.Load()
	if old.err != nil {
		return
	}
	s := p.nextState(old, info, minInSyncReplicas)
	l := p.opened.Load()
	if l == nil {
		p.state.Store(s) // activate applies it once the log is open
		return
	}

	ledThisEpoch := old.isLeader() && info.LeaderEpoch <= old.info.LeaderEpoch
	if !ledThisEpoch {
		s.checkTier(l) // if the log conflicts with the remote log, s.isLeader becomes false
	}

	p.io.writes.Begin(p.host.NowMillis)
	if remote := old.remote(); remote != nil && s.remote() == nil {
		// From now on, only the local log records the log start offset.
		_ = p.followRemoteStart(l, remote) // the log reports its own error
	}
	switch {
	case s.mirrorState.IsMirror(): // its log has only the source's epochs
	case s.isLeader() && !ledThisEpoch:
		_ = l.AssignEpoch(info.LeaderEpoch) // on an error, the log marks itself as failed
	case !s.isLeader() && old.isLeader():
		l.RemoveIdleEpochs()
	}
	p.io.writes.End(p.host.NowMillis)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Store(s)
	if p.leads && !s.isLeader() {
		w.err = ErrNotLeader
		w.waiters = p.waiters.takeAll(w.waiters)
	}
	p.applyRole(l, s, w)
	p.watchers.collect(w)
}

// applyRole updates the leader state machine to match s. mu is held, and no append is in progress.
func (p *Partition) applyRole(l *storage.Log, s *partitionState, w *wakeups) {
	held.Check(&p.mu)
	if !s.isLeader() {
		if p.leads {
			p.leads = false
			p.leader.resign()
			p.flusher.acknowledgedEnd.Store(0)
		}
		return
	}

	if p.leads && s.info.LeaderEpoch == p.leader.epoch {
		p.leader.updateMetadata(s.info, s.minISR, p.host.eligible)
	} else {
		takesOver := !p.leads && s.info.LeaderEpoch != p.leader.epoch
		if takesOver && s.mirrorState.IsMirror() { // the previous leader may not have caught up with the source
			l.ForgetCaughtUp()
		}
		p.leads = true
		p.guard.endConflict()
		if p.host.registered() {
			p.found.highWatermarkReached.Store(true)
		}
		p.leader.lead(p.host.NowMillis(), s.info, s.minISR, l.LogEndOffset(), l.DurableEndOffset(), p.highWatermark.Load(),
			p.host.eligible)
	}

	p.startSync(l)
	p.publishLeaderChanges(l, p.highWatermark.Load(), w)
	if p.leader.belowMinISR() {
		// Collect all commit waiters. Partition.wake fails them with ErrNotEnoughReplicasAfterAppend.
		w.waiters = p.waiters.takeAll(w.waiters)
	}
}

// publishLeaderChanges publishes what an event has changed in the leader state machine: a new high watermark, abandoned
// epochs to report, and an ISR change to send. mu is held.
func (p *Partition) publishLeaderChanges(l *storage.Log, oldHighWatermark int64, w *wakeups) {
	held.Check(&p.mu)
	if p.leader.highWatermark != oldHighWatermark {
		p.publishHighWatermark(l, w)
	}

	if p.leader.abandonsEpochs() && !p.state.Load().mirrorState.IsMirror() {
		if p.findings.abandon(l, p.leader.epoch, p.leader.epochStart) {
			w.epochsAbandoned = true
		}
	}

	if !p.isrQueued && p.leader.propose() {
		p.isrQueued = true
		w.isrChangeDue = true
	}
}

// Leaderless reports whether the partition has no leader.
func (p *Partition) Leaderless() bool { return p.state.Load().info.Leader < 0 }

// Stopped reports whether the partition was stopped.
func (p *Partition) Stopped() bool { return p.state.Load().err != nil }

// Stop makes every later call return err. When Stop returns, appends in progress have completed, any attempt to open
// the log has been aborted, and all waiters have received err.
func (p *Partition) Stop(err error) {
	p.leadership.Lock()
	if old := p.state.Load(); old.err == nil {
		p.state.Store(&partitionState{info: old.info, minISR: old.minISR, since: old.since, err: err})
	}
	p.leadership.Unlock()

	p.opener.mu.Lock()   // wait until a concurrent open has returned
	p.opener.mu.Unlock() //nolint:staticcheck // the lock is taken only to wait for its holder

	p.host.notifyRoleChange(p)
	p.failWaiters(err)
}
