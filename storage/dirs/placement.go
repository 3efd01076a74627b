package dirs

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ErrDirNotFound means that a path isn't one of the configured data directories.
var ErrDirNotFound = errors.New("the path is not one of the broker's data directories")

// ErrDirCordoned means that a data directory doesn't accept new partitions (KIP-1066).
var ErrDirCordoned = errors.New("the data directory is cordoned")

// AllDirs can be passed to Cordon to select all data directories.
const AllDirs = "*"

// maxPreferred limits the number of preferred directories that are remembered for partitions that don't exist yet.
const maxPreferred = 10_000

// Cordon replaces the set of cordoned directories, which receive no new partitions (KIP-1066). AllDirs selects all
// directories. Paths that aren't data directories are ignored. If all usable directories are cordoned, a new partition
// is placed in one of them anyway.
func (m *Manager) Cordon(dirs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cordoned = map[*dataDir]bool{}
	for _, d := range m.dirs {
		m.cordoned[d] = slices.ContainsFunc(dirs, func(p string) bool { return p == AllDirs || vfs.Path(p) == d.path })
	}
}

// SpareEmptyDirs sets whether new partitions are placed in non-empty directories in preference to empty ones. An empty
// directory may be the mount point of a missing disk, and mounting that disk would hide any partition created there.
func (m *Manager) SpareEmptyDirs(spare bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.avoidEmpty = spare
}

// Holds reports whether any directory is known to have the partition.
func (m *Manager) Holds(tp storage.TopicPartition) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.dirs, func(d *dataDir) bool { _, ok := d.stored[tp]; return ok })
}

// HoldsIn reports whether a partition is known to be in the data directory dir. It returns false for a partition that
// is still being created, because such a partition would be created in another directory if dir failed. dir may also
// be the path of a dangling link, which holds only its own partition.
func (m *Manager) HoldsIn(tp storage.TopicPartition, dir string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		if d.dangling[tp] && d.path+"/"+tp.String() == dir {
			return true
		}
		if d.path == dir {
			_, ok := d.stored[tp]
			if ml := m.logs[tp]; ml != nil && ml.log != nil {
				return ml.dir == d
			}
			return ok
		}
	}
	return false
}

// Prefer makes Open create the partition in dir, if the partition doesn't exist on this broker yet. It returns the same
// errors as CheckMove.
func (m *Manager) Prefer(tp storage.TopicPartition, dir string) error {
	if err := m.CheckMove(tp, dir); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if d, err := m.findDir(dir); err == nil && len(m.preferred) < maxPreferred {
		m.preferred[tp] = d
	}
	return nil
}

// place returns the directory that has the partition. For a new partition it returns the preferred directory, or else
// the one with the fewest partitions (Kafka's nextLogDirs). The caller holds mu.
func (m *Manager) place(tp storage.TopicPartition, isNew bool) (*dataDir, error) {
	held.Check(&m.mu)
	var best, failed *dataDir
	for _, d := range m.dirs {
		_, stored := d.stored[tp]
		switch {
		case stored && d.err == nil:
			return d, nil
		case stored:
			failed = d
		case d.err == nil && (best == nil || m.isBetterDir(d, best)):
			best = d
		}
	}
	switch {
	case failed != nil && !isNew:
		return nil, failed.err
	case best == nil:
		return nil, m.anyOffline()
	}
	if err := m.anyOffline(); err != nil && !isNew {
		return nil, fmt.Errorf("partition %v is not in any readable data directory: %w", tp, err)
	}
	if d := m.preferred[tp]; d != nil && d.err == nil {
		return d, nil
	}
	return best, nil
}

// isBetterDir reports whether a is a better directory than b for a new partition. It prefers a directory that isn't
// cordoned, then a non-empty one if avoidEmpty is set, then the one with fewer partitions. The caller holds mu.
func (m *Manager) isBetterDir(a, b *dataDir) bool {
	if m.cordoned[a] != m.cordoned[b] {
		return m.cordoned[b]
	}
	if m.avoidEmpty && (a.inUse() != b.inUse()) {
		return a.inUse()
	}
	return a.logs < b.logs
}

// inUse reports whether the directory has partitions or the metadata log. The caller holds the Manager's mu.
func (d *dataDir) inUse() bool { return len(d.stored) > 0 }

// findDir finds a directory by its path, which must match exactly, as in Kafka. The caller holds mu.
func (m *Manager) findDir(dir string) (*dataDir, error) {
	held.Check(&m.mu)
	for _, d := range m.dirs {
		if d.path == dir {
			return d, nil
		}
	}
	return nil, fmt.Errorf("%w: %s", ErrDirNotFound, dir)
}
