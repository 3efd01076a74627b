package dirs

import (
	"cmp"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// otherDirsWith lists the other data directories that have the partition. The caller holds mu.
func (m *Manager) otherDirsWith(tp storage.TopicPartition, d *dataDir) []*dataDir {
	held.Check(&m.mu)
	var others []*dataDir
	for _, c := range m.dirs {
		if _, ok := c.stored[tp]; ok && c != d && c.err == nil {
			others = append(others, c)
		}
	}
	return others
}

// resolveDuplicate chooses between two directories of the same partition. A partition can have two directories for
// three reasons:
//
//   - A crash at the end of a move left two directories with the same records. The new one, which has the move marker,
//     is used, and the old one is removed.
//   - A crash left both directories of a move, and the old one then received more records while the new one was
//     offline. The old directory is kept.
//   - The partition was re-created while its data directory was missing. The re-created log is kept, because its leader
//     epoch is higher.
//
// If the directory that isn't chosen may have records that the chosen one doesn't, it gets the suffix -stray and isn't
// removed. resolveDuplicate returns the chosen log and its data directory, or an error and the data directory in which
// it occurred.
func (m *Manager) resolveDuplicate(ml *managedLog, log openedLog, other *dataDir, id storage.TopicID,
	cfg storage.LogConfig) (openedLog, *dataDir, error) {
	tp := ml.tp
	second, err := m.openLog(ml, other, id, cfg, true)
	if err != nil {
		log.Discard()
		return openedLog{}, other, err
	}

	winner, loser, loserDir := log, second, other
	progress := compareProgress(second, log)
	winsTie := progress == 0 && second.marked
	if progress > 0 || winsTie {
		winner, loser = second, log
		m.mu.Lock()
		loserDir = ml.dir
		ml.dir = other
		m.mu.Unlock()
	}
	loser.Discard()

	leftByMove := winner.marked && !loser.marked
	if leftByMove || loser.LogEndOffset() == 0 {
		m.discardDir(loserDir, loser.Dir(), tp)
		m.mu.Lock()
		delete(loserDir.stored, tp)
		loserDir.logs--
		m.mu.Unlock()
	} else {
		m.cfg.Logger.Error("partition is in two data directories; using the newer copy and marking the other as stray",
			"partition", tp.String(),
			"kept", winner.Dir(), "stray", loser.Dir())
		if err := m.renameDuplicateToStray(tp, loserDir); err != nil {
			winner.Discard()
			return openedLog{}, loserDir, err
		}
	}
	return winner, ml.dir, nil
}

// compareProgress orders two logs of a partition by latest leader epoch, then by log end offset. A log that never had a
// record sorts first.
func compareProgress(a, b openedLog) int {
	ends := cmp.Compare(a.LogEndOffset(), b.LogEndOffset())
	if a.LogEndOffset() == 0 || b.LogEndOffset() == 0 {
		return ends
	}
	return cmp.Or(cmp.Compare(a.LatestEpoch(), b.LatestEpoch()), ends)
}

// unmark removes the marker file of a completed move. It keeps the marker if any data directory is offline, because the
// old copy of the partition could still be in the offline directory.
func (m *Manager) unmark(l openedLog) error {
	m.mu.Lock()
	offline := m.anyOffline() != nil
	m.mu.Unlock()
	if !l.marked || offline {
		return nil
	}
	return m.cfg.FS.Remove(l.Dir() + "/" + string(storage.FileMoveMark))
}
