package dirs

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ImportedLog is a directory of segments, inside a data directory, that Import turns into a partition directory.
type ImportedLog struct {
	TP      storage.TopicPartition
	TopicID storage.TopicID
	// Dir is the data directory. Path is the current path of the log's directory, which is inside Dir. The log must be
	// complete, closed and durable.
	Dir, Path string
	// RecoveryPoint is the log end offset, and LogStart the log start offset.
	RecoveryPoint, LogStart int64
}

// errPartitionExists means that a data directory already has a partition with that name.
var errPartitionExists = errors.New("the partition already exists")

// Import adds prepared directories of segments to the data directories as partitions, which can then be opened. The
// change is durable. It writes their offsets to the checkpoint files, and then renames each directory to its
// partition's name. If a crash interrupts it, call Import again for the directories that weren't renamed.
func (m *Manager) Import(list []ImportedLog) error {
	byDir := map[*dataDir][]ImportedLog{}
	m.mu.Lock()
	for _, n := range list {
		var d *dataDir
		for _, c := range m.dirs {
			if c.path == n.Dir {
				d = c
			}
			if _, ok := c.stored[n.TP]; ok {
				m.mu.Unlock()
				return fmt.Errorf("%w: %v in %s", errPartitionExists, n.TP, c.path)
			}
		}
		if d == nil {
			m.mu.Unlock()
			return fmt.Errorf("%s is not one of the data directories", n.Dir)
		}
		byDir[d] = append(byDir[d], n)
	}
	m.mu.Unlock()
	for d, logs := range byDir {
		if err := m.importInto(d, logs); err != nil {
			return fmt.Errorf("%w: %s: %w", storage.ErrStorage, d.path, err)
		}
	}
	return nil
}

func (m *Manager) importInto(d *dataDir, logs []ImportedLog) error {
	m.checkpointMu.Lock()
	defer m.checkpointMu.Unlock()
	next := d.saved.clone()
	for _, n := range logs {
		next[recoveryPoints][n.TP] = n.RecoveryPoint
		setUnlessZero(next[logStarts], n.TP, n.LogStart)
	}
	if err := m.writeInOrder(d, next, logStarts, recoveryPoints); err != nil {
		return err
	}
	for _, n := range logs {
		if err := vfs.RenameWhenFree(m.cfg.FS, n.Path, d.path+"/"+n.TP.String()); err != nil {
			return err
		}
		m.mu.Lock()
		d.stored[n.TP] = n.TopicID
		d.logs++
		m.mu.Unlock()
	}
	return m.cfg.FS.SyncDir(d.path)
}
