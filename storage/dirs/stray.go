package dirs

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// straySuffix is the suffix of a stray directory.
const straySuffix = "-stray"

// CleanStart reports whether the previous process shut down cleanly, or had no logs. If so, no acknowledged record can
// be missing.
func (m *Manager) CleanStart() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		if d.err == nil && !d.clean && len(d.stored) > 0 { // d.stored includes the metadata log
			return false
		}
	}
	return true
}

// RenameToStray adds the suffix -stray to the name of a partition's directory in dir. The broker neither opens nor
// deletes such a directory, and can create the partition again under its normal name. Kafka does the same with logs
// that aren't in the metadata. The partition must not be open.
func (m *Manager) RenameToStray(tp storage.TopicPartition, dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.logs[tp] != nil {
		return fmt.Errorf("can't mark partition %v as stray while its log is open", tp)
	}
	for _, d := range m.dirs {
		if _, ok := d.stored[tp]; ok && d.path == dir {
			return m.renameStray(tp, d)
		}
	}
	return nil
}

// renameDuplicateToStray is like RenameToStray, for one of two directories of a partition that is being opened.
func (m *Manager) renameDuplicateToStray(tp storage.TopicPartition, d *dataDir) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.renameStray(tp, d)
}

// setForeignLogAside is like RenameToStray, for a partition that is being opened and will get a new directory in d.
func (m *Manager) setForeignLogAside(tp storage.TopicPartition, d *dataDir, cause error) error {
	m.cfg.Logger.Error("a partition's directory holds another partition's log; starting with an empty one",
		"partition", tp.String(), "cause", cause)
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.renameStray(tp, d)
	if err == nil {
		d.logs++
	}
	return err
}

// renameStray renames a partition's directory and logs both names, so that an operator can find it. An empty directory
// is removed instead. The caller holds mu.
func (m *Manager) renameStray(tp storage.TopicPartition, d *dataDir) error {
	held.Check(&m.mu)
	from, to := d.path+"/"+tp.String(), d.path+"/"+uniqueDirName(tp, straySuffix)
	if !removeIfEmpty(m.cfg.FS, from) {
		if err := vfs.RenameWhenFree(m.cfg.FS, from, to); err != nil {
			return fmt.Errorf("%w: marking %v as stray: %w", storage.ErrStorage, tp, err)
		}
		m.cfg.Logger.Warn("renamed a stray partition directory", "from", from, "to", to)
	}
	// The partition's offsets are removed from the checkpoint files at their next write, which happens before a partition
	// with the same name is created.
	delete(d.stored, tp)
	delete(d.dangling, tp)
	d.logs--
	return m.cfg.FS.SyncDir(d.path)
}

// removeIfEmpty removes a directory without files, and reports whether it did.
func removeIfEmpty(fsys vfs.FS, dir string) bool {
	if _, isLink := vfs.SymlinkTarget(fsys, dir); isLink {
		return false // its target may be the mount point of a missing disk
	}
	entries, err := fsys.ReadDir(dir)
	return err == nil && len(entries) == 0 && fsys.Remove(dir) == nil
}
