package dirs

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// An operator can move a partition's directory to another disk, and leave a symbolic link in its place. The log is read
// and written through the link. Whatever would remove the directory removes only the link, because the target lies
// outside the directories that the broker owns.

// IsDir reports whether an entry of a data directory counts as a directory. A symbolic link with a partition's name
// does, even if it dangles: otherwise the partition would be created again, empty.
func IsDir(e fs.DirEntry) bool {
	if !vfs.IsSymlink(e) {
		return e.IsDir()
	}
	_, isPartition := storage.ParsePartitionDir(e.Name())
	return isPartition
}

// LogRemovedLink tells the operator where the files of a linked partition remain.
func LogRemovedLink(logger *slog.Logger, link, target string) {
	logger.Warn("removing a partition's symbolic link; the files in its target are kept", "link", link, "target", target)
}

// failLinkOrDir is failDir, unless the cause is a dangling link. Then only that partition goes offline until the next
// startup, and its link is reported like a failed directory.
func (m *Manager) failLinkOrDir(d *dataDir, cause error) {
	var link *fs.PathError
	if !errors.Is(cause, vfs.ErrDanglingLink) || !errors.As(cause, &link) {
		m.failDir(d, cause)
		return
	}
	tp, _ := storage.ParsePartitionDir(path.Base(link.Path))
	if !d.linked[tp] { // the data directory was changed while in use
		m.failDir(d, cause)
		return
	}

	m.mu.Lock()
	if _, stored := d.stored[tp]; !stored || d.dangling[tp] {
		m.mu.Unlock()
		return
	}
	d.dangling[tp] = true
	if ml := m.logs[tp]; ml != nil && ml.log != nil {
		ml.log.Stop(fmt.Errorf("%w: %w", storage.ErrStorage, cause))
	}
	notify := m.dirFailed
	m.mu.Unlock()

	m.cfg.Logger.Error("a partition's symbolic link dangles; the replica is offline until the broker restarts",
		"partition", tp.String(), "error", cause)
	if notify != nil {
		notify(link.Path, cause)
	}
}

// discardRedundantLinks removes each link that leads to its partition's directory in another data directory. The log
// would otherwise be taken for its own duplicate, and be set aside.
func (m *Manager) discardRedundantLinks() {
	for _, d := range m.dirs {
		for tp := range d.linked {
			link := d.path + "/" + tp.String()
			hasTarget := func(other *dataDir) bool {
				_, stored := other.stored[tp]
				return stored && !other.linked[tp] && vfs.SameFile(m.cfg.FS, link, other.path+"/"+tp.String())
			}
			if m.offline(d) != nil || !slices.ContainsFunc(m.dirs, hasTarget) {
				continue
			}

			m.discardDir(d, link, tp)
			m.mu.Lock()
			delete(d.stored, tp)
			d.logs--
			m.mu.Unlock()
		}
	}
}
