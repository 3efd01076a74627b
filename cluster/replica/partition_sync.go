package replica

import (
	"errors"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// With fsync durability, readers see only records that were synced to disk, and concurrent appends share one sync. A
// record with acks=0 or acks=1 is acknowledged before it is synced. So requests that must see all acknowledged records
// sync the log first: requests for the end offset, reads that don't wait for new records, and DeleteRecords.

// startSync starts a background sync if fsync durability is used, the log has unsynced records, and no sync is running.
// mu is held.
func (p *Partition) startSync(l *storage.Log) {
	held.Check(&p.mu)
	if p.leads && p.leader.fsync && !p.syncing && p.leader.unsynced() {
		p.syncing = true
		p.host.Background(func() { p.sync(l) })
	}
}

// LazySyncMillis is how long a batch that was appended with AppendRequest.Lazy may stay unsynced.
const LazySyncMillis = 1000

// sync syncs the log until nothing is left to sync. All appends that arrive during one sync share the next one.
func (p *Partition) sync(l *storage.Log) {
	for more := true; more; {
		if err := p.io.sync(l, p.host); err != nil {
			p.mu.Lock()
			p.syncing = false
			p.mu.Unlock()
			p.onSyncFailure(l, err)
			return
		}

		// An append that sees p.syncing relies on this loop, so check for more and clear the flag in one step.
		var w wakeups
		p.mu.Lock()
		more = p.synced(l, &w)
		p.syncing = more
		w.mayServe = !more
		p.mu.Unlock()
		p.wake(&w)
	}
}

// synced passes the durable end offset to the leader state machine, and reports whether there is more to sync. mu is
// held.
func (p *Partition) synced(l *storage.Log, w *wakeups) (more bool) {
	held.Check(&p.mu)
	if !p.leads { // a follower syncs before its next fetch
		return false
	}

	oldHighWatermark := p.leader.highWatermark
	w.readable = p.leader.synced(l.DurableEndOffset())
	if p.leader.highWatermark != oldHighWatermark {
		p.publishHighWatermark(l, w)
	}
	return p.leader.unsynced()
}

// BeginSync returns the end offset of the acknowledged records, and whether a sync would make more of them readable.
// If so, that sync is under way in the background. A request for several partitions calls BeginSync on all of them
// before it calls SyncBelow. Their syncs then overlap, and it doesn't wait for records that arrive meanwhile.
func (p *Partition) BeginSync() (end int64, needed bool) {
	l, end := p.opened.Load(), p.flusher.acknowledgedEnd.Load()
	if l == nil || !p.needsSyncBelow(end) {
		return end, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.startSync(l) // a lazy append has started none
	return end, true
}

// needsSyncBelow reports whether the high watermark is below end, and waits for a sync rather than for followers.
func (p *Partition) needsSyncBelow(end int64) bool {
	if end <= p.highWatermark.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leads && p.leader.needsSyncBelow(end)
}

// syncAcknowledged is SyncBelow for all records that have been acknowledged.
func (p *Partition) syncAcknowledged() { p.SyncBelow(p.flusher.acknowledgedEnd.Load()) }

// SyncBelow syncs the records below end, so that they become readable. It never waits for followers or for a slot. It
// waits for a running sync, and performs another if that one doesn't cover the records.
func (p *Partition) SyncBelow(end int64) {
	l := p.opened.Load()
	if l == nil || !p.needsSyncBelow(end) {
		return
	}

	if err := l.SyncBelow(end); err != nil {
		p.onSyncFailure(l, err)
		return
	}

	var w wakeups
	p.mu.Lock()
	p.synced(l, &w)
	p.mu.Unlock()
	p.wake(&w)
}

// SyncRetryMillis is how long to wait after a sync that failed for lack of space.
const SyncRetryMillis = 1000

// onSyncFailure handles a failed sync by failing all waiters. The exception is a full disk, which can prevent the log
// from writing its auxiliary files. In that case the sync is retried later and the waiters keep waiting, so the records
// are acknowledged once they are durable.
func (p *Partition) onSyncFailure(l *storage.Log, err error) {
	retriable := errors.Is(err, storage.ErrNoSpace) || errors.Is(err, storage.ErrFileUnavailable)
	if !retriable {
		p.fail(l, err)
		return
	}
	p.HandleLogError(l, err)
	p.flusher.schedule(SyncRetryMillis)
}

// Flush syncs the log. Host.FlushLater schedules it.
func (p *Partition) Flush() {
	p.flusher.queued.Store(false)
	l := p.opened.Load()
	if l == nil || l.Err() != nil {
		return
	}

	// A sync may commit records, so the leader state machine must learn of it, even if compaction or a checkpoint has
	// already synced the log.
	if p.host.Fsync {
		p.mu.Lock()
		p.startSync(l)
		p.mu.Unlock()
		return
	}
	if l.DurableEndOffset() >= l.LogEndOffset() {
		return
	}
	if err := p.host.Syncs.sync(l); err != nil {
		p.onSyncFailure(l, err)
	}
}
