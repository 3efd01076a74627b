package dirs

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// futureSuffix is the suffix of a future log's directory.
const futureSuffix = "-future"

// ErrDirNameTooLong means that a partition can't be moved, because its topic name is too long for a future log's
// directory name.
var ErrDirNameTooLong = errors.New("the topic name is too long for a future replica's directory name")

// futureDir is the directory of a move that was unfinished when the broker started.
type futureDir struct {
	name string
	id   storage.TopicID
}

// CheckMove returns an error if the partition can't be moved to a directory or created there. The error is
// ErrDirNameTooLong, ErrDirNotFound, ErrDirCordoned (even if the partition is already there), or ErrStorage if the
// directory is offline.
func (m *Manager) CheckMove(tp storage.TopicPartition, dir string) error {
	if _, err := futureName(tp); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	d, err := m.findDir(dir)
	if err != nil {
		return err
	}
	if m.cordoned[d] {
		return fmt.Errorf("%w: %s", ErrDirCordoned, dir)
	}
	return d.err
}

// Move registers a move of an open partition to dir. The caller does the copying, by calling Step on each move that
// Moves returns. If the partition is already being moved to another directory, that move is cancelled; if dir is the
// partition's current directory, no new move starts (Kafka's ReplicaManager.alterReplicaLogDirs). Move returns
// CheckMove's errors, ErrStorage if any directory is offline, and ErrClosed if the partition isn't open.
func (m *Manager) Move(tp storage.TopicPartition, dir string) error {
	if err := m.CheckMove(tp, dir); err != nil {
		return err
	}
	m.mu.Lock()
	if mv := m.moves[tp]; mv != nil && mv.to.path != dir {
		m.mu.Unlock()
		m.cancelMove(tp)
		m.mu.Lock()
	}
	defer m.mu.Unlock()
	d, err := m.findDir(dir)
	if err != nil {
		return err
	}
	ml := m.logs[tp]
	switch {
	case m.closed || ml == nil || ml.log == nil:
		return fmt.Errorf("%w: partition %v isn't open", storage.ErrClosed, tp)
	case ml.dir.err != nil:
		return ml.dir.err
	case ml.dir == d || m.moves[tp] != nil:
		return nil
	}
	if err := m.anyOffline(); err != nil {
		// No move starts while a directory is offline, because that directory may hold an unfinished copy of the partition.
		return fmt.Errorf("can't move replicas while any data directory is offline: %w", err)
	}
	name, err := futureName(tp)
	if err != nil {
		return err
	}
	m.beginMove(ml, d, name, false)
	return nil
}

// beginMove registers a new Move. The caller holds mu.
func (m *Manager) beginMove(ml *managedLog, to *dataDir, futureDirName string, resumed bool) {
	held.Check(&m.mu)
	to.logs++
	m.moves[ml.tp] = &Move{m: m, ml: ml, from: ml.dir, to: to, futurePath: to.path + "/" + futureDirName,
		copy: storage.NewCopy(ml.log, resumed)}
	wake.Signal(m.moved)
}

// cancelMove cancels a partition's move, if there is one, and removes the copy.
func (m *Manager) cancelMove(tp storage.TopicPartition) {
	m.mu.Lock()
	mv := m.moves[tp]
	delete(m.moves, tp)
	m.mu.Unlock()
	if mv == nil {
		return
	}
	mv.cancel()
	if mv.stepMu.TryLock() { // if a Step is running, that Step removes the copy instead
		defer mv.stepMu.Unlock()
		mv.abandon()
	}
}

// dropMove cancels a move from within its own Step.
func (m *Manager) dropMove(mv *Move) {
	m.mu.Lock()
	if m.moves[mv.ml.tp] == mv {
		delete(m.moves, mv.ml.tp)
	}
	mv.requestCancel()
	m.mu.Unlock()
}

// MovesChanged returns a channel that is signaled when moves begin or end.
func (m *Manager) MovesChanged() <-chan struct{} { return m.moved }

// Moves lists the current moves, sorted by partition.
func (m *Manager) Moves() []*Move {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.moves), func(a, b *Move) int { return a.ml.tp.Compare(b.ml.tp) })
}

// closeMoves closes the future logs. The next startup resumes the moves.
func (m *Manager) closeMoves() {
	for _, mv := range m.Moves() {
		mv.stepMu.Lock()
		mv.copy.Discard()
		mv.stepMu.Unlock()
	}
}

// discardDir durably adds the suffix -delete to the name of a partition directory. RemoveDeleted or the next startup
// removes it.
func (m *Manager) discardDir(d *dataDir, dir string, tp storage.TopicPartition) {
	to := d.path + "/" + uniqueDirName(tp, deleteSuffix)
	err := m.renameDir(dir, to)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = m.cfg.FS.SyncDir(d.path)
	}
	if err != nil && !vfs.InUse(err) {
		if storage.DiskFailed(err) {
			m.failDir(d, err)
		}
		m.cfg.Logger.Error("failed to mark a partition directory for deletion", "dir", dir, "error", err)
		return
	}
	m.scheduleRemoval(deletedDir{in: d, path: to, dueMillis: m.cfg.NowMillis()}, dir, err)
}

// discardExtraFutures discards future directories until each partition has at most one. It also discards a future
// directory that is in the same data directory as the partition's current log.
func (m *Manager) discardExtraFutures() {
	seen := map[storage.TopicPartition]bool{}
	for _, d := range m.dirs {
		if m.offline(d) != nil {
			continue
		}
		for tp, f := range d.futures {
			if _, stored := d.stored[tp]; stored || seen[tp] {
				delete(d.futures, tp)
				m.discardDir(d, d.path+"/"+f.name, tp)
				continue
			}
			seen[tp] = true
		}
	}
}

// RenameOrphanedFutures adds the suffix -stray to future directories whose partition isn't in the metadata. If all data
// directories are online, it does the same to future directories whose partition has no log to copy from.
func (m *Manager) RenameOrphanedFutures(known func(tp storage.TopicPartition, id storage.TopicID) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	offline := m.anyOffline() != nil
	for _, d := range m.dirs {
		if d.err != nil {
			continue
		}
		for tp, f := range d.futures {
			stored := slices.ContainsFunc(m.dirs, func(d *dataDir) bool { _, ok := d.stored[tp]; return ok })
			if known(tp, f.id) && (stored || offline) {
				continue
			}
			delete(d.futures, tp)
			to := uniqueDirName(tp, straySuffix)
			if err := m.cfg.FS.Rename(d.path+"/"+f.name, d.path+"/"+to); err != nil {
				m.cfg.Logger.Error("failed to mark a future replica as stray; its partition is no longer on this broker",
					"dir", d.path, "name", f.name, "error", err)
				continue
			}
			m.cfg.Logger.Warn("marked a future replica as stray, because its partition is no longer on this broker",
				"dir", d.path, "name", to)
		}
	}
}

// resumeMove continues a move that was unfinished when the broker started. The caller holds mu.
func (m *Manager) resumeMove(ml *managedLog) {
	held.Check(&m.mu)
	tp := ml.tp
	for _, d := range m.dirs {
		f, ok := d.futures[tp]
		if !ok || d.err != nil {
			continue
		}
		delete(d.futures, tp)
		if ml.dir != d && ml.dir.err == nil {
			m.beginMove(ml, d, f.name, true)
		}
	}
}
