package storage

import (
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// DataDir is the state that the logs in one data directory share.
type DataDir struct {
	fs    vfs.FS
	dir   string
	files *FileCache
	// bytes tracks the total size of the logs' files.
	bytes *atomic.Int64
	// failed is called with each error that indicates a disk failure (see DiskFailed). It may be called with any of a
	// log's locks held.
	failed func(cause error)
	// lastConfig is the config of the most recently opened log (see sharedConfig).
	lastConfig atomic.Pointer[LogConfig]
	// vacating is the set of partition directories for which SetVacating is in effect. A sync.Map here would be compiled
	// again in every package that uses a Log.
	vacating   map[string]bool
	vacatingMu sync.Mutex
	syncSlots  diskjobs.Slots

	// changes counts the partition directories that were created in dir. The count is the sequence number of the latest
	// change.
	changes atomic.Int64
	// mu is held while dir is synced.
	mu     sync.Mutex
	synced int64 // sequence number of the last change that is durable
	// err is the error of the first failed sync. It is returned from then on, because a second sync could report success
	// although the change was lost.
	err error
}

// NewDataDir returns the shared state for the logs in dir. Several data directories may share the same file cache and
// byte counter.
func NewDataDir(fsys vfs.FS, dir string, files *FileCache, bytes *atomic.Int64, failed func(cause error)) *DataDir {
	return &DataDir{fs: fsys, dir: dir, files: files, bytes: bytes, failed: failed, vacating: map[string]bool{}}
}

// standaloneDataDir returns a DataDir for a single log.
func standaloneDataDir(fsys vfs.FS, dir string) *DataDir {
	return NewDataDir(fsys, dir, NewFileCache(maxOpenSegments, maxOpenSegments), new(atomic.Int64), func(error) {})
}

// DataDirPath returns the path of the log's data directory.
func (l *Log) DataDirPath() string { return l.dataDir.Load().dir }

// SyncSlots returns the slots of the log's data directory, for callers that sync many logs concurrently. The log itself
// takes none.
func (l *Log) SyncSlots() *diskjobs.Slots { return &l.dataDir.Load().syncSlots }

// sharedConfig returns a copy of cfg. Logs that are opened consecutively with an equal config share the same copy.
func (h *DataDir) sharedConfig(cfg LogConfig) *LogConfig {
	if last := h.lastConfig.Load(); last != nil && *last == cfg {
		return last
	}
	c := cfg
	h.lastConfig.Store(&c)
	return &c
}

// changed records that a partition directory was created. It returns a sequence number to pass to sync.
func (h *DataDir) changed() int64 { return h.changes.Add(1) }

// sync makes the change with the given sequence number durable, unless it already is. One sync covers all earlier
// changes.
func (h *DataDir) sync(change int64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.synced >= change || h.err != nil {
		return h.err
	}
	upTo := h.changes.Load()
	err := h.fs.SyncDir(h.dir)
	if err == nil {
		h.synced = upTo
	} else if !vfs.OutOfDescriptors(err) { // without a descriptor, no sync was attempted
		h.err = err
	}
	return err
}
