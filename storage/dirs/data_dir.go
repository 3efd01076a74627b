package dirs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// dataDir is one data directory.
type dataDir struct {
	path  string
	lock  io.Closer
	meta  Identity
	clean bool
	// isNew means that the directory had no ID before this startup.
	isNew bool
	// linked has the partitions whose directories were symbolic links at startup.
	linked map[storage.TopicPartition]bool
	// err is the error that took the directory offline, or nil if it is online. A directory stays offline until the next
	// startup. Manager.mu guards the fields from err to futures.
	err error
	// saved has the contents of the checkpoint files. Its maps are immutable. They are replaced with both checkpointMu and
	// mu held, so either lock is enough to read them.
	saved checkpoints
	// hasManifests means that the directory has manifestsFile.
	hasManifests bool
	// stored maps each partition in the directory to its topic ID.
	stored map[storage.TopicPartition]storage.TopicID
	// dangling has the stored partitions that are offline because of their symbolic links.
	dangling map[storage.TopicPartition]bool
	// logs counts the directory's partitions, including those that are being created in it or moved to it. New partitions
	// go to the directory with the lowest count.
	logs int
	// futures are the future replica directories of moves that were unfinished at startup.
	futures map[storage.TopicPartition]futureDir

	// backgroundDone is closed when the latest runInBackground task has finished. It is nil if no task has been started.
	// Guarded by Manager.mu.
	backgroundDone chan struct{}
	journal        *startJournal
	// shared is the state that the logs in the directory share.
	shared *storage.DataDir
	// copiedBytes is about the size of the directories that KeepTruncated has written. ExpireTruncated measures it.
	copiedBytes atomic.Int64
}

// DirState is the current state of a data directory.
type DirState struct {
	Path string
	ID   storage.DirectoryID
	// New is true if the directory's ID was assigned at this startup.
	New bool
	// Err is the error that took the directory offline, or nil if it is online.
	Err error
	// Cordoned is true if the directory doesn't accept new partitions.
	Cordoned bool
}

// Dirs lists the data directories in the order of log.dirs.
func (m *Manager) Dirs() []DirState {
	m.mu.Lock()
	defer m.mu.Unlock()
	states := make([]DirState, 0, len(m.dirs))
	for _, d := range m.dirs {
		states = append(states, DirState{Path: d.path, ID: d.meta.DirectoryID, New: d.isNew, Err: d.err,
			Cordoned: m.cordoned[d]})
	}
	return states
}

// openDir locks a data directory and reads its files. The result is never nil, even after an error.
func (m *Manager) openDir(p string) (*dataDir, error) {
	fsys := m.cfg.FS
	d := &dataDir{path: p, stored: map[storage.TopicPartition]storage.TopicID{},
		linked: map[storage.TopicPartition]bool{}, dangling: map[storage.TopicPartition]bool{}}
	d.journal = newStartJournal(fsys, p)
	d.shared = storage.NewDataDir(fsys, p, m.files, &m.usage.bytes, func(cause error) { m.failLinkOrDir(d, cause) })
	parents, err := vfs.MakeDir(fsys, p)
	if err != nil {
		return d, err
	}
	if err := m.runInBackground(d, func() error { return vfs.SyncDirs(fsys, parents) }); err != nil {
		return d, err
	}
	lock, err := fsys.Lock(p + "/" + lockFile)
	if errors.Is(err, vfs.ErrLocked) {
		return d, fmt.Errorf("%w: %w", ErrDirLocked, err)
	}
	if err != nil {
		return d, err
	}
	d.lock = lock
	if d.meta, err = ReadIdentity(fsys, p); err != nil {
		return d, err
	}
	d.isNew = d.meta.DirectoryID == storage.DirectoryID{}
	if d.meta.NodeID >= 0 && d.meta.NodeID != m.cfg.NodeID {
		return d, fmt.Errorf("%w: the directory belongs to node %d, but this is node %d", ErrForeignNode, d.meta.NodeID,
			m.cfg.NodeID)
	}
	if c := d.meta.ClusterID; c != "" {
		if m.clusterID != "" && m.clusterID != c {
			return d, fmt.Errorf("%w: the directory belongs to cluster %s, but this is cluster %s", ErrForeignCluster, c,
				m.clusterID)
		}
		m.clusterID = c
	}
	return d, m.readDir(d)
}

func (m *Manager) readDir(d *dataDir) error {
	fsys := m.cfg.FS
	entries, err := fsys.ReadDir(d.path)
	if err != nil {
		return err
	}
	present := map[string]bool{}
	for _, e := range entries {
		name := e.Name()
		if !IsDir(e) {
			present[name] = true
			continue
		}
		if strings.HasSuffix(name, deleteSuffix) {
			if err := m.removeWhenFree(d, name); err != nil {
				return err
			}
			continue
		}
		if tp, ok := parseFutureDir(name); ok {
			id, err := readTopicID(fsys, d.path+"/"+name)
			if err != nil {
				return err
			}
			if d.futures == nil {
				d.futures = map[storage.TopicPartition]futureDir{}
			}
			d.futures[tp] = futureDir{name, id}
			continue
		}
		tp, ok := storage.ParsePartitionDir(name)
		if !ok {
			continue
		}
		id, err := readTopicID(fsys, d.path+"/"+name)
		if err != nil {
			return err
		}
		d.stored[tp] = id
		if vfs.IsSymlink(e) {
			d.linked[tp] = true
			if err := vfs.CheckDirLink(fsys, d.path+"/"+name); err != nil {
				m.failLinkOrDir(d, err)
			}
		}
	}
	d.logs = len(d.stored)
	if _, ok := d.stored[storage.TopicPartition{Topic: metadataTopic}]; ok {
		d.logs-- // the metadata log doesn't count when partitions are balanced across directories
	}
	for c, name := range checkpointFiles {
		d.saved[c] = offsets{}
		if !present[name] {
			continue
		}
		saved, err := readOffsets(fsys, d.path+"/"+name)
		if err != nil {
			if !errors.Is(err, storage.ErrBadCheckpoint) && !errors.Is(err, vfs.ErrTooLarge) {
				return err
			}
			m.cfg.Logger.Warn("checkpoint file is corrupt; re-creating it", "file", d.path+"/"+name, "cause", err)
			continue
		}
		d.saved[c] = saved
	}
	if present[StartJournalFile] {
		if err := d.journal.load(present[cleanShutdownFile]); err != nil {
			return err
		}
	}
	d.hasManifests = present[manifestsFile]
	if d.logs == 0 {
		m.markManifests(d)
	}
	if present[cleanShutdownFile] {
		d.clean = true
		// Removing the file lets the next startup detect a crash.
		if err := fsys.Remove(d.path + "/" + cleanShutdownFile); err != nil {
			return err
		}
	}
	return m.runInBackground(d, func() error { return m.syncDir(d.path) })
}

// readTopicID returns the topic ID of a partition's directory, or zero if its partition.metadata is missing or corrupt.
// A dangling link has no ID either.
func readTopicID(fsys vfs.FS, dir string) (storage.TopicID, error) {
	id, err := storage.ReadTopicID(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, storage.ErrBadCheckpoint) {
		return id, nil
	}
	if err != nil && vfs.CheckDirLink(fsys, dir) != nil {
		return id, nil
	}
	return id, err
}

// syncDir syncs a directory, and logs a warning if the file system doesn't support syncing directories, as some network
// file systems don't.
func (m *Manager) syncDir(dir string) error {
	ok, err := vfs.SyncsDir(m.cfg.FS, dir)
	if err == nil && !ok {
		m.cfg.Logger.Warn(
			"the data directory's file system can't fsync directories: a machine crash may lose new files and their records, "+
				"or bring back deleted files",
			"dir", dir)
	}
	return err
}
