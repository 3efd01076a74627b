package replica

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// OpenedLog returns the partition's log, or nil while it isn't open.
func (p *Partition) OpenedLog() *storage.Log { return p.opened.Load() }

// HighWatermark returns the offset up to which the log is committed, according to this replica.
func (p *Partition) HighWatermark() int64 { return p.highWatermark.Load() }

// Cleanable returns the log if it can be compacted now: it is open, hasn't failed, isn't being moved, its topic is
// compacted, and its high watermark is confirmed. Otherwise it returns nil.
func (p *Partition) Cleanable() *storage.Log {
	l := p.opened.Load()
	if l == nil || p.state.Load().err != nil || l.Err() != nil || l.Moving() {
		return nil
	}
	registered := p.host.registered() // first, so that the state isn't the previous process's
	s := p.state.Load()
	inSync := registered && slices.Contains(s.info.ISR, p.host.NodeID) && len(s.info.ISR) >= s.minISR
	if !l.Config().Compact || !p.found.mayCompact(inSync) {
		return nil
	}
	return l
}

// UncomparedRecords returns the end offset of the records that this process has found on disk, until compared is
// called. Then, and for an only replica, it returns 0.
func (p *Partition) UncomparedRecords() (end int64, compared func()) {
	if l := p.opened.Load(); l != nil && !p.found.compared.Load() && len(p.state.Load().info.Replicas) > 1 {
		end = min(p.found.end, l.LogEndOffset())
	}
	return end, func() { p.found.compared.Store(true) }
}

// KeepsDeletions reports whether compaction must keep tombstones and transaction markers, because a replica that may
// not have them yet is catching up, or is expected back. Without them, that replica has to copy the whole log again.
func (p *Partition) KeepsDeletions() bool {
	info := p.state.Load().info
	return slices.ContainsFunc(info.Replicas, func(id int32) bool {
		return !slices.Contains(info.ISR, id) && !slices.Contains(info.Offline, id) && !p.host.longGone(id)
	})
}

// TakeOffline fails all waiters and all later calls with the given storage error.
func (p *Partition) TakeOffline(err error) {
	p.offline.CompareAndSwap(nil, &err)
	p.failWaiters(err)
}

// RetentionDue reports whether a retention run would delete something.
func (p *Partition) RetentionDue(now int64) bool {
	l, highWatermark := p.OpenedLog(), p.highWatermark.Load()
	if remote := p.RemoteLog(); remote != nil {
		return l.LogStartOffset() < min(remote.Start, highWatermark) || l.OutlivedLocal(now, highWatermark, p.CopiedEnd())
	}
	return l.RetentionDue(now, highWatermark)
}

// ApplyRetention deletes segments that are too old or exceed the log's size limit, but none above the high watermark.
// It returns the number of deleted segments. A tiered partition loses only segments below its log start offset.
func (p *Partition) ApplyRetention(now int64) (segments int) {
	if p.RemoteLog() != nil {
		return p.ApplyLocalRetention(now, 0)
	}
	return p.retain(func(l *storage.Log) (int, error) { return l.ApplyRetention(now, p.highWatermark.Load()) })
}

// ApplyLeadersRetention is ApplyRetention on the leader. Another replica deletes only what a leader has deleted. With a
// wrong clock or broker setting, it would otherwise lose records unnoticed, and spread that loss once it leads.
func (p *Partition) ApplyLeadersRetention(now int64) (segments int) {
	if p.RemoteLog() != nil || p.state.Load().info.Leader == p.host.NodeID {
		return p.ApplyRetention(now)
	}
	return p.retain(func(l *storage.Log) (int, error) { return l.ApplyRetention(now, l.LogStartOffset()) })
}

// ApplyLocalRetention applies a tiered partition's local retention below intactEnd, and returns the number of deleted
// segments. The caller must have just found the objects of those local records intact.
func (p *Partition) ApplyLocalRetention(now, intactEnd int64) (segments int) {
	remote := p.RemoteLog()
	if remote == nil {
		return 0
	}
	return p.retain(func(l *storage.Log) (int, error) { return p.retainTiered(l, remote, now, intactEnd) })
}

func (p *Partition) retain(apply func(*storage.Log) (segments int, err error)) int {
	l := p.OpenedLog()
	if l.Err() != nil {
		return 0
	}
	before := l.LogStartOffset()
	segments, err := apply(l)
	if l.LogStartOffset() != before {
		p.OldestDeleted()
	}
	if err != nil && p.state.Load().err == nil {
		p.fail(l, err) // the log has already logged the error
	}
	return segments
}

// OldestDeleted must be called after the log's oldest segments were deleted. A follower tells its leader, which would
// otherwise count on this copy of their records until the next append.
func (p *Partition) OldestDeleted() {
	p.WakeAll()
	if p.host.OnLocalDeletion != nil {
		p.host.OnLocalDeletion(p)
	}
}
