package dirs

import "github.com/kbroker/kbroker/storage"

// swap replaces the partition's directory with that of the future log, unless the move was cancelled. The source is
// locked during the swap. A crash at any point leaves at least one complete log, because the steps run in this order:
//
//  1. The future directory is synced, with all of the source's state and the move marker.
//  2. The partition's offsets are written to the new data directory's checkpoints.
//  3. The future directory is renamed to the partition's name.
//  4. The old directory is renamed for deletion.
func (mv *Move) swap(s storage.Swap) (done bool, err error) {
	if !mv.begin() {
		return false, nil
	}
	m, l := mv.m, mv.ml.log
	oldDir, name := l.Dir(), mv.to.path+"/"+l.Partition().String()
	old := deletedDir{in: mv.from, path: mv.from.path + "/" + uniqueDirName(l.Partition(), deleteSuffix),
		bytes: l.DiskBytes(), dueMillis: m.cfg.NowMillis() + l.Config().FileDeleteDelayMillis}
	// The log must switch to the new directory before the old one is renamed, because readers open files by path.
	if err := s.SwitchTo(name, func(o storage.Offsets) error { return mv.promote(name, o) }); err != nil {
		mv.end(moveCopying)
		return false, err
	}
	err = m.renameDir(oldDir, old.path)
	if err == nil {
		err = m.cfg.FS.SyncDir(mv.from.path)
	}
	m.scheduleRemoval(old, oldDir, err)
	mv.end(moveDone)
	switch {
	case err == nil:
		s.Unmark()
	case storage.DiskFailed(err):
		// Leave the move marker in place. The next startup may find both partition directories, and uses the marker to choose
		// between them.
		m.failDir(mv.from, err)
	}
	return true, nil
}

// begin marks the swap as in progress. It returns false if the move was cancelled.
func (mv *Move) begin() bool {
	mv.m.mu.Lock()
	defer mv.m.mu.Unlock()
	if mv.state != moveCopying {
		return false
	}
	mv.state, mv.swapped = moveSwapping, make(chan struct{})
	return true
}

// end marks the swap as finished; s is the move's next state.
func (mv *Move) end(s moveState) {
	mv.m.mu.Lock()
	defer mv.m.mu.Unlock()
	mv.state = s
	if s == moveCopying && mv.cancelRequested {
		mv.requestCancel()
	}
	if s == moveDone && mv.m.moves[mv.ml.tp] == mv {
		delete(mv.m.moves, mv.ml.tp)
	}
	close(mv.swapped)
}

// promote writes the partition's offsets to the new data directory's checkpoints, then renames the future directory to
// the partition's name.
func (mv *Move) promote(name string, o storage.Offsets) error {
	m, l, d := mv.m, mv.ml.log, mv.to
	if d.shared.Vacating(name) {
		return storage.ErrFileUnavailable
	}
	m.checkpointMu.Lock()
	defer m.checkpointMu.Unlock()
	if err := d.journal.clear(mv.ml.journalKey()); err != nil {
		return err
	}
	next := d.saved.clone()
	next.set(l.Partition(), o)
	if err := m.writeInOrder(d, next, logStarts, firstDirty, highWatermarks, recoveryPoints); err != nil {
		return err
	}
	if err := m.cfg.FS.Rename(mv.futurePath, name); err != nil {
		return err
	}
	if err := m.cfg.FS.SyncDir(d.path); err != nil {
		return err
	}
	// From now on the new directory's checkpoints include the partition.
	m.mu.Lock()
	d.stored[l.Partition()] = l.TopicID()
	delete(mv.from.stored, l.Partition())
	mv.from.logs--
	mv.ml.dir = d
	m.mu.Unlock()
	return nil
}
