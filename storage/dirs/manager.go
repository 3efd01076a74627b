package dirs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// These errors mean that a data directory can't be used.
var (
	ErrDirLocked      = errors.New("data directory is in use by another process")
	ErrForeignCluster = errors.New("data directory belongs to another cluster")
	ErrForeignNode    = errors.New("data directory belongs to another node")
)

const (
	// metadataTopic is the topic of the metadata log, which the controller opens without the Manager.
	metadataTopic = storage.MetadataTopic

	defaultRecoveryThreads = 2
	// minCloseWorkers is the minimum number of logs that Close closes concurrently. Closing is dominated by syncs, and
	// file systems batch concurrent syncs into one journal commit.
	minCloseWorkers = 16

	defaultMaxOpenFiles     = 1024
	defaultMaxUnsyncedFiles = 1 << 16
)

// ManagerConfig configures a Manager.
type ManagerConfig struct {
	FS vfs.FS
	// Dirs are the data directories (log.dirs), at least one. Missing ones are created.
	Dirs []string
	// ClusterID is the cluster's ID. If it is empty, the ID in the directories' meta.properties is used, if there is one.
	ClusterID string
	NodeID    int32
	Logger    *slog.Logger
	// NowMillis returns the current time in Unix milliseconds.
	NowMillis func() int64
	// RecoveryThreads is num.recovery.threads.per.data.dir. Close closes that many logs concurrently, or minCloseWorkers
	// if that is more.
	RecoveryThreads int
	// MaxOpenFiles limits the number of idle .log files that are kept open.
	MaxOpenFiles int
	// MaxUnsyncedFiles is a second limit on open .log files, higher than MaxOpenFiles. Above it, even files with unsynced
	// bytes are closed. Segment files are also closed if the process as a whole, including its connections, has that many
	// descriptors open. The limit can be exceeded if all files are in use.
	MaxUnsyncedFiles int
	// LazyDirs defers creating a new partition's directory until the first write. A cluster node can't use it, because in
	// a cluster a missing directory means that the replica has lost its data. LazyDirs has no effect with several data
	// directories, because only the partition's directory shows which data directory the partition was assigned to.
	LazyDirs bool
	// Replicated is true for a cluster node, whose logs can be compared with other replicas and repaired from them.
	Replicated bool
	// ProducerExpiryMillis is producer.id.expiration.ms. If it is 0, Kafka's default of one day is used.
	ProducerExpiryMillis int64
	// DeleteDelayMillis is log.segment.delete.delay.ms, which applies if a log is deleted without having been opened. If
	// it is nil, Kafka's default of one minute is used.
	DeleteDelayMillis *int64
	// BootID is passed to the logs; see storage.OpenOptions.
	BootID string
	// CheckViews and PaddingStep are passed to the logs too.
	CheckViews  bool
	PaddingStep int64
	// MaxProducers limits the number of producer IDs in one log; 0 selects the default.
	MaxProducers int
}

// Manager owns the data directories and the logs in them. It is safe for concurrent use. It holds none of its own locks
// while it opens or closes a log.
type Manager struct {
	cfg   ManagerConfig
	files *storage.FileCache
	dirs  []*dataDir
	usage Usage

	// checkpointMu serializes writes of checkpoint files; it is taken before mu.
	checkpointMu sync.Mutex
	mu           sync.Mutex
	clusterID    string
	logs         map[storage.TopicPartition]*managedLog
	// lowerings has at most one entry for each log.
	lowerings []*lowering
	// moves holds the partitions that are being moved to another directory.
	moves map[storage.TopicPartition]*Move
	// preferred maps partitions that don't exist yet to the data directory in which to create them.
	preferred map[storage.TopicPartition]*dataDir
	// missingEnds has the high watermarks of the partitions whose directories were missing at startup.
	missingEnds map[storage.TopicPartition]int64
	// cordoned directories get no new partitions.
	cordoned map[*dataDir]bool
	// avoidEmpty makes new partitions go to non-empty directories in preference to empty ones (see SpareEmptyDirs).
	avoidEmpty bool
	// dirFailed is called when a directory fails.
	dirFailed func(path string, cause error)
	// moved is signaled when moves begin or end.
	moved   chan struct{}
	deleted []deletedDir
	closed  bool
	// spellings maps each partition, with its topic in lower case, to the topic's name. It is nil unless a file system
	// ignores case.
	spellings map[storage.TopicPartition]string
	// opened is a channel that is always closed. To save memory, it is the managedLog.ready of every log that is open.
	opened chan struct{}
	// syncFSThreshold is a number of logs. If at least that many logs in a directory have unsynced records, Close syncs
	// the whole file system instead of each log.
	syncFSThreshold int
}

// StoredLog is a partition that a data directory holds.
type StoredLog struct {
	TP      storage.TopicPartition
	TopicID storage.TopicID // zero if the partition directory has none
	Dir     string          // the data directory
	// Dangling is true if a Manager has found the partition's directory to be a dangling symbolic link.
	Dangling bool
}

// OpenManager locks the data directories and lists their contents, but opens no log. An unreadable directory is marked
// offline, and startup continues as long as one directory is usable (KIP-112). ErrDirLocked, ErrForeignCluster and
// ErrForeignNode are wrapped with the directory's path. After an error, no directory stays locked.
func OpenManager(ctx context.Context, cfg ManagerConfig) (*Manager, error) {
	if len(cfg.Dirs) == 0 {
		return nil, errors.New("no data directory is configured")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.NowMillis == nil {
		cfg.NowMillis = func() int64 { return time.Now().UnixMilli() }
	}
	if cfg.RecoveryThreads <= 0 {
		cfg.RecoveryThreads = defaultRecoveryThreads
	}
	if cfg.MaxOpenFiles <= 0 {
		cfg.MaxOpenFiles = defaultMaxOpenFiles
	}
	if cfg.MaxUnsyncedFiles <= 0 {
		cfg.MaxUnsyncedFiles = defaultMaxUnsyncedFiles
	}
	m := &Manager{cfg: cfg, files: storage.NewFileCache(cfg.MaxOpenFiles, cfg.MaxUnsyncedFiles),
		logs: map[storage.TopicPartition]*managedLog{}, clusterID: cfg.ClusterID,
		moves: map[storage.TopicPartition]*Move{}, preferred: map[storage.TopicPartition]*dataDir{},
		moved: make(chan struct{}, 1), opened: make(chan struct{}), syncFSThreshold: defaultSyncFSThreshold}
	close(m.opened)
	for _, p := range cfg.Dirs {
		if err := ctx.Err(); err != nil {
			m.unlock()
			return nil, context.Cause(ctx)
		}
		d, err := m.openDir(vfs.Path(p))
		m.dirs = append(m.dirs, d)
		if err != nil && storage.DiskFailed(err) && !fatalAtStart(err) && len(cfg.Dirs) > 1 {
			m.failDir(d, err)
			continue
		}
		if err != nil {
			m.unlock()
			return nil, fmt.Errorf("data directory %s: %w", p, err)
		}
	}
	m.mu.Lock() // a background sync may fail a directory at any time
	failed, err := m.writeIdentities()
	m.mu.Unlock()
	if err != nil {
		m.unlock()
		return nil, err
	}
	for _, f := range failed {
		m.failDir(f.dir, f.cause)
	}
	if err := m.checkAnyOnline(); err != nil {
		m.unlock()
		return nil, err
	}
	m.discardRedundantLinks()
	m.indexSpellings()
	m.discardExtraFutures()
	m.findMissingLogs()
	return m, nil
}

// ReleaseDescriptors closes some unused segment files, because the process needs descriptors for something else.
func (m *Manager) ReleaseDescriptors() { m.files.ReleaseDescriptors() }

// KeepsTooManyFiles reports whether unreleased read results keep as many deleted files open as they may.
func (m *Manager) KeepsTooManyFiles() bool { return m.files.KeepsTooMany() }

func (m *Manager) unlock() {
	for _, d := range m.dirs {
		m.awaitBackground(d)
		if d.lock != nil {
			_ = d.lock.Close() // the lock is released at process exit at the latest
			d.lock = nil
		}
	}
}

// ClusterID returns the ID of the cluster that the directories belong to, or "" if they belong to none yet.
func (m *Manager) ClusterID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.clusterID
}

// SetClusterID assigns the directories to a cluster. It returns ErrForeignCluster if they belong to another one.
func (m *Manager) SetClusterID(id string) error {
	m.mu.Lock()
	if m.clusterID != "" && m.clusterID != id {
		defer m.mu.Unlock()
		return fmt.Errorf("%w: the directory belongs to cluster %s, but this is cluster %s", ErrForeignCluster,
			m.clusterID, id)
	}
	m.clusterID = id
	failed, err := m.writeIdentities()
	m.mu.Unlock()
	for _, f := range failed {
		m.failDir(f.dir, f.cause)
	}
	return err
}

// Existing lists the partitions in all online directories, whether or not their logs are open.
func (m *Manager) Existing() []StoredLog {
	m.mu.Lock()
	defer m.mu.Unlock()
	var logs []StoredLog
	for _, d := range m.dirs {
		if d.err != nil {
			continue
		}
		logs = slices.Grow(logs, len(d.stored))
		for tp, id := range d.stored {
			logs = append(logs, StoredLog{TP: tp, TopicID: id, Dir: d.path, Dangling: d.dangling[tp]})
		}
	}
	slices.SortFunc(logs, func(a, b StoredLog) int { return a.TP.Compare(b.TP) })
	return logs
}

// CheckpointedHighWatermark returns a partition's high watermark from the checkpoint file, if it has one.
func (m *Manager) CheckpointedHighWatermark(tp storage.TopicPartition) (int64, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		_, stored := d.stored[tp] // the checkpoint file may still list partitions that were removed
		if hw, ok := d.saved[highWatermarks][tp]; ok && stored && d.err == nil {
			return hw, true
		}
	}
	return 0, false
}

// Logs lists the open logs, sorted by partition.
func (m *Manager) Logs() []*storage.Log {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.openLogs(nil)
}

// openLogs lists the open logs in d, or in all directories if d is nil. The caller holds mu.
func (m *Manager) openLogs(d *dataDir) []*storage.Log {
	held.Check(&m.mu)
	logs := make([]*storage.Log, 0, len(m.logs))
	for _, ml := range m.logs {
		if ml.log != nil && (d == nil || ml.dir == d) {
			logs = append(logs, ml.log)
		}
	}
	slices.SortFunc(logs, func(a, b *storage.Log) int { return a.Partition().Compare(b.Partition()) })
	return logs
}

// Close closes all logs, writes the checkpoints and unlocks the directories. It writes the clean shutdown marker to
// each directory whose logs were all closed, and whose checkpoints were written. The returned error includes the errors
// of logs that had failed earlier.
func (m *Manager) Close() error {
	logs, first := m.stopOpening()
	if !first {
		return nil
	}
	journalErr := m.emptyJournals(minCloseWorkers)
	m.syncFileSystems()
	var g errgroup.Group
	g.SetLimit(max(m.cfg.RecoveryThreads, minCloseWorkers))
	errs := make([]error, len(logs))
	for i, l := range logs {
		g.Go(func() error {
			errs[i] = l.Close(m.cfg.NowMillis())
			return nil
		})
	}
	_ = g.Wait() // the goroutines always return nil
	failed := map[*storage.Log]bool{}
	for i, l := range logs {
		if errs[i] != nil {
			failed[l] = true
		}
	}
	errs = append(errs, journalErr, m.eachDir(func(d *dataDir) error {
		if err := m.writeDirCheckpoints(d); err != nil {
			return err
		}
		return m.markClean(d, failed)
	}))
	m.unlock()
	return joinFirstErrors(errs...)
}

// Abandon closes all logs and unlocks the directories without writing anything, as if the process had been killed. No
// appended record is lost, but the next startup has to recover the logs.
func (m *Manager) Abandon() {
	logs, first := m.stopOpening()
	if !first {
		return
	}
	for _, l := range logs {
		l.Discard()
	}
	m.unlock()
}

// stopOpening prevents the Manager from opening further logs, and returns the open ones. It also reports whether this
// is the first call.
func (m *Manager) stopOpening() (logs []*storage.Log, first bool) {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return nil, false
	}
	m.closed = true
	logs = m.openLogs(nil)
	pending := map[*managedLog]chan struct{}{}
	for _, ml := range m.logs {
		if ml.log == nil {
			pending[ml] = ml.ready
		}
	}
	m.mu.Unlock()
	for ml, ready := range pending {
		<-ready
		if ml.log != nil {
			logs = append(logs, ml.log)
		}
	}
	m.closeMoves()
	return logs, true
}

// markClean writes the clean shutdown marker, like Kafka's CleanShutdownFileHandler, unless a log in the directory is
// offline, has failed to close, or still needs recovery or the journal. All open logs must have been closed.
func (m *Manager) markClean(d *dataDir, failed map[*storage.Log]bool) error {
	m.mu.Lock()
	unopened := d.err != nil
	for tp := range d.stored {
		if m.logs[tp] == nil && !d.clean && tp.Topic != metadataTopic {
			unopened = true // this log was never opened, so it still needs recovery
		}
	}
	logs := m.openLogs(d)
	complete := m.allOpen(d)
	m.mu.Unlock()
	for _, l := range logs {
		if l.Err() != nil || failed[l] {
			return nil
		}
	}
	if unopened || len(d.journal.snapshot().entries) > 0 {
		return nil
	}
	if complete {
		m.markManifests(d)
	}
	const marker = `{"version":0,"brokerEpoch":-1}`
	if err := vfs.WriteFile(m.cfg.FS, d.path+"/"+cleanShutdownFile, []byte(marker), true); err != nil {
		return err
	}
	return m.cfg.FS.SyncDir(d.path)
}
