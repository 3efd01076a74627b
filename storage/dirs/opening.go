package dirs

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// managedLog is a Manager's entry for one partition. There can be hundreds of thousands, so it is kept small.
type managedLog struct {
	m   *Manager
	tp  storage.TopicPartition
	id  storage.TopicID
	dir *dataDir
	log *storage.Log // nil while the log is being opened
	// ready is closed once the log is open or has failed to open. To save memory, the field is then set to Manager.opened,
	// a closed channel that all logs share. Guarded by Manager.mu.
	ready chan struct{}
	err   error
	// canceled holds the caller's Opening.Canceled function while the log is being opened.
	canceled func() bool
	// onlyReplica is the caller's Opening.OnlyReplica.
	onlyReplica bool
	// lostEnd is the result of Manager.lostEnd.
	lostEnd int64
}

// Open returns a partition's log. If necessary it opens the log, or creates it in the directory with the fewest
// partitions. Concurrent calls for the same partition get the same log. Calls for different partitions don't wait for
// each other.
func (m *Manager) Open(tp storage.TopicPartition, id storage.TopicID, cfg storage.LogConfig) (*storage.Log, error) {
	return m.OpenAs(tp, id, cfg, Opening{New: true})
}

// OpenKnown is like Open, for a partition that the broker should already have. It doesn't create a missing log while a
// directory is offline, because the partition may be in that directory.
func (m *Manager) OpenKnown(tp storage.TopicPartition, id storage.TopicID,
	cfg storage.LogConfig) (*storage.Log, error) {
	return m.OpenAs(tp, id, cfg, Opening{})
}

// Opening controls how OpenAs opens a log.
type Opening struct {
	// New is true for a new partition. OpenAs then works like Open, and otherwise like OpenKnown.
	New bool
	// OnlyReplica is true if no other broker has the partition, so that no leader will refill a lost end.
	OnlyReplica bool
	// Canceled is polled during log recovery, which can take minutes. Once it returns true, OpenAs returns
	// storage.ErrClosed and leaves the files in the same state as a crash would. It may be nil.
	Canceled func() bool
}

// OpenAs opens a partition's log with the given options. Open and OpenKnown are shorthands for it.
func (m *Manager) OpenAs(tp storage.TopicPartition, id storage.TopicID, cfg storage.LogConfig,
	how Opening) (*storage.Log, error) {
	for {
		m.mu.Lock()
		if m.closed {
			m.mu.Unlock()
			return nil, storage.ErrClosed
		}
		if ml := m.logs[tp]; ml != nil {
			ready := ml.ready
			m.mu.Unlock()
			<-ready
			if ml.err != nil {
				return nil, ml.err
			}
			if stored := ml.log.TopicID(); id != stored && id != (storage.TopicID{}) && stored != (storage.TopicID{}) {
				return nil, fmt.Errorf("%w: the partition's log is already open with topic ID %s, but the topic's ID "+
					"is now %s", storage.ErrInconsistentTopicID,
					storage.FormatID(stored), storage.FormatID(id))
			}
			return ml.log, nil
		}
		d, err := m.place(tp, how.New)
		if err == nil {
			err = m.claimSpelling(tp)
		}
		if err != nil {
			m.mu.Unlock()
			return nil, err
		}
		_, exists := d.stored[tp]
		ml := &managedLog{m: m, tp: tp, id: id, dir: d, ready: make(chan struct{}), canceled: how.Canceled,
			onlyReplica: how.OnlyReplica, lostEnd: m.lostEnd(tp, &cfg, how)}
		m.logs[tp] = ml
		if !exists {
			d.logs++
		}
		duplicates := m.otherDirsWith(tp, d)
		m.mu.Unlock()
		log, failedIn, err := m.openIn(ml, d, id, cfg, exists, duplicates)
		if errors.Is(err, vfs.ErrDanglingLink) {
			m.failLinkOrDir(failedIn, err)
		}
		if storage.DiskFailed(err) {
			m.failDir(failedIn, err)
			if !exists {
				continue // retry in another directory
			}
			err = fmt.Errorf("%w: %w", storage.ErrStorage, err)
		}
		return log, err
	}
}

// openIn opens the log in d and stores it in ml. exists is true if d already contains the partition's directory.
// duplicates lists the other data directories that contain the same partition. On error, failedIn is the directory in
// which the error occurred.
func (m *Manager) openIn(ml *managedLog, d *dataDir, id storage.TopicID, cfg storage.LogConfig, exists bool,
	duplicates []*dataDir) (_ *storage.Log, failedIn *dataDir, err error) {
	tp, failedIn := ml.tp, d
	var log openedLog
	m.awaitBackground(d)
	if !exists {
		// Checkpoints may still have offsets of a deleted partition with the same name.
		err = m.removeFromCheckpoints(d, tp)
	}
	if err == nil {
		log, err = m.openLog(ml, d, id, cfg, exists)
	}
	if errors.Is(err, storage.ErrOtherPartition) {
		if err = m.setForeignLogAside(tp, d, err); err == nil {
			exists = false
			err = m.removeFromCheckpoints(d, tp)
		}
		if err == nil {
			log, err = m.openLog(ml, d, id, cfg, exists)
		}
	}
	for _, other := range duplicates {
		if err == nil {
			log, failedIn, err = m.resolveDuplicate(ml, log, other, id, cfg)
		}
	}
	if err == nil {
		if err = m.unmark(log); err == nil && !exists {
			err = m.offline(d) // if d failed in the meantime, create the new partition in another directory
		}
		if err == nil {
			err = m.lowerToEnd(ml, log.Log)
		}
		if err != nil {
			log.Discard()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	ml.log, ml.err = log.Log, err
	if err != nil {
		delete(m.logs, tp)
		if !exists {
			d.logs--
		}
	} else {
		if !exists {
			d.stored[tp] = id
		}
		delete(m.preferred, tp)
		if d := ml.dir; d.err != nil { // the directory failed in the meantime
			log.Stop(d.err)
		}
		m.resumeMove(ml)
	}
	close(ml.ready)
	ml.ready, ml.canceled = m.opened, nil
	return log.Log, failedIn, err
}

// openedLog is a log that has just been opened, before duplicates in other directories are resolved.
type openedLog struct {
	*storage.Log
	// marked means that the partition directory has the marker file of a completed move.
	marked bool
}

// openLog opens the partition's directory in d.
func (m *Manager) openLog(ml *managedLog, d *dataDir, id storage.TopicID, cfg storage.LogConfig,
	exists bool) (l openedLog, err error) {
	tp := ml.tp
	m.mu.Lock()
	o := m.openOptions(d)
	o.StoredID = d.stored[tp]
	if exists {
		o.CleanShutdown, o.RecoveryPoint = d.clean, -1
		o.LogStart, o.FirstDirty = d.saved[logStarts][tp], d.saved[firstDirty][tp]
		if point, ok := d.saved[recoveryPoints][tp]; ok {
			o.RecoveryPoint = point
		}
		o.OnlyCopy = !m.cfg.Replicated || ml.onlyReplica
		o.VerifyReads = m.cfg.Replicated
		o.ExpectManifest = m.cfg.Replicated && d.hasManifests
	} else if ml.lostEnd > 0 {
		o.OnlyCopy, o.RecoveryPoint = true, ml.lostEnd
	}
	m.mu.Unlock()

	if !exists && ml.lostEnd == 0 {
		alwaysLazy := m.cfg.LazyDirs && len(m.dirs) == 1
		o.LazyDir = alwaysLazy || d.shared.Vacating(d.path+"/"+tp.String())
	}
	o.Checkpointer, o.Canceled, o.OnMoveMark = ml, ml.canceled, func() { l.marked = true }
	if id != (storage.TopicID{}) {
		o.StartJournal = ml
	}
	if exists {
		o.JournaledStart = d.journal.offset(ml.journalKey())
	} else if err := d.journal.clear(ml.journalKey()); err != nil {
		return l, err
	}
	l.Log, err = storage.OpenLog(m.cfg.FS, d.path+"/"+tp.String(), tp, id, cfg, o)
	return l, err
}

// openOptions returns the options that all logs of a directory share.
func (m *Manager) openOptions(d *dataDir) storage.OpenOptions {
	return storage.OpenOptions{
		NowMillis:            m.cfg.NowMillis(),
		ProducerExpiryMillis: m.cfg.ProducerExpiryMillis,
		MaxProducers:         m.cfg.MaxProducers,
		Logger:               m.cfg.Logger,
		DataDir:              d.shared,
		BootID:               m.cfg.BootID,
		Replica:              m.cfg.Replicated,
		CheckViews:           m.cfg.CheckViews,
		PaddingStep:          m.cfg.PaddingStep,
	}
}
