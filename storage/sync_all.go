package storage

import "golang.org/x/sync/errgroup"

// concurrentSyncs is how many logs SyncLogs prepares concurrently.
const concurrentSyncs = 16

// SyncLogs makes logs durable with a single call to syncAll, which must sync the named files and directories and the
// data directory, and report whether it succeeded. SyncLogs first writes the indexes, leader epochs and producer
// snapshots, so that Log.Close has nothing left to write or sync. Logs that SyncLogs skips or fails to sync are synced
// by Close.
func SyncLogs(logs []*Log, syncAll func(names []string) bool) {
	var g errgroup.Group
	g.SetLimit(concurrentSyncs)
	started := make([]*pendingSync, len(logs))
	for i, l := range logs {
		g.Go(func() error {
			started[i] = beginSync(l)
			return nil
		})
	}
	_ = g.Wait() // the goroutines always return nil
	var names []string
	for _, p := range started {
		if p != nil {
			names = p.appendNames(names)
		}
	}
	done := syncAll(names)
	for _, p := range started {
		if p != nil {
			p.end(done)
		}
	}
}

// pendingSync is a log sync that is waiting for the caller to sync the file system. The log's syncMu is held until end
// is called.
type pendingSync struct {
	log  *Log
	view *view
	unsyncedFiles
	sizes  []int64 // sizes of the dirty segments, in bytes
	epochs bool    // whether the leader epochs have to be synced
}

// beginSync writes the files that Close would write, and records which files must be synced. It returns nil if there is
// nothing to sync, or after an error, which Close reports later.
func beginSync(l *Log) *pendingSync {
	l.syncMu.Lock()
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &pendingSync{log: l, view: l.segments.current()}
	if l.writable() != nil || l.needsTruncation || l.durable.Load() >= p.view.leo || !p.write() {
		l.syncMu.Unlock()
		return nil
	}
	p.unsyncedFiles = l.takeUnsynced(p.view.segments)
	for _, s := range p.dirty {
		p.sizes = append(p.sizes, s.size.Load())
	}
	p.epochs, l.epochs.unsynced = l.epochs.unsynced, false
	return p
}

// write writes the log's indexes, leader epochs and producer snapshot. It also rewrites the bytes that an earlier
// process may not have made durable (see rewriteUnconfirmed). It returns false on failure. The caller holds the log's
// syncMu and mu.
func (p *pendingSync) write() bool {
	l := p.log
	if p.view.active().flushIndexes(p.view.size > 0) != nil || l.epochs.save(l.fs) != nil || l.saveSnapshot() != nil {
		return false
	}
	for _, s := range p.view.segments {
		if s.renamingForDeletion.Load() || s.durability.syncDroppedData || s.flushTxns() != nil {
			return false
		}
		if !s.durability.dirty.Load() || !s.durability.hasUnconfirmed() {
			continue
		}
		h, err := s.acquire()
		if err != nil {
			return false
		}
		err = s.rewriteUnconfirmed(h)
		h.unref()
		if err != nil {
			return false
		}
	}
	return true
}

// appendNames appends the files that must be synced, and then the log's directory.
func (p *pendingSync) appendNames(names []string) []string {
	for _, s := range p.dirty {
		names = append(names, s.path(suffixLog))
	}
	for _, s := range p.txns {
		names = append(names, s.path(suffixTxns))
	}
	if p.epochs {
		names = append(names, p.log.epochs.path())
	}
	return append(names, p.log.dir)
}

// end finishes the sync. The argument says whether the file system was synced successfully. If so, end marks the
// pending data as durable; otherwise the data stays marked as unsynced.
func (p *pendingSync) end(done bool) {
	l := p.log
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if done {
		for i, s := range p.dirty {
			s.durability.markSynced(p.sizes[i])
		}
		for _, s := range p.view.segments[:len(p.view.segments)-1] {
			s.durability.timesUnsynced.Store(false)
		}
		l.savedStart.namesSynced(p.view.segments[0].base)
		l.durable.Store(max(l.durable.Load(), p.view.leo))
		return
	}
	l.restoreUnsynced(p.unsyncedFiles)
	l.epochs.unsynced = l.epochs.unsynced || p.epochs
}
