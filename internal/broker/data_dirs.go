package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/offline/adopt"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// idleFileShare limits idle segment files: those that stay open may use at most 1/idleFileShare of the file
	// descriptors.
	idleFileShare = 8
	// freeFileShare reserves 1/freeFileShare of the file descriptors for purposes other than segment files. Segment files
	// that are being written may use the rest, unless connections need them, because a write costs twice as much if the
	// file must be opened first.
	freeFileShare = 4
	// maxIdleFiles is the absolute limit on open but idle segment files.
	maxIdleFiles = 1024
)

// memoryDir is the data directory in the in-memory file system.
const memoryDir = "/data"

// resolveDataDirs determines where the data is stored.
func (s *state) resolveDataDirs() error {
	s.fs = vfs.OSReleasing(s.releaseDescriptors)
	for _, d := range s.broker.cfg.DataDirs {
		// Use the absolute path, because clients see it in DescribeLogDirs responses.
		abs, err := filepath.Abs(d)
		if err != nil {
			return fmt.Errorf("data-dir: %w", err)
		}
		s.dirs = append(s.dirs, vfs.Path(abs))
	}
	if s.broker.cfg.InMemory() {
		if s.memory == nil {
			s.memory = s.broker.options.Memory.recordsFS(memoryBudget(s.broker.cfg))
		}
		s.fs, s.dirs = s.memory, []string{memoryDir}
	}
	return s.resolveMetadataDir()
}

// resolveMetadataDir determines where the metadata log is stored.
func (s *state) resolveMetadataDir() error {
	if s.broker.cfg.InMemory() {
		if s.metadataFS == nil {
			s.metadataFS = s.broker.options.Memory.metadataFS()
		}
		s.metadataDir = memoryDir
		return nil
	}
	dir := cmp.Or(s.broker.cfg.MetadataDir, s.dirs[0])
	abs, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("metadata.log.dir: %w", err)
	}
	s.metadataFS, s.metadataDir = s.fs, vfs.Path(abs)
	return nil
}

// layout returns the configured directories.
func (s *state) layout() dirs.Layout {
	return dirs.Layout{FS: s.fs, Data: s.dirs, Metadata: s.metadataDir}
}

// checkDirs rejects directories that don't match the metadata, before anything is written. If they pass, it calls
// createDevDir.
func (s *state) checkDirs() error {
	// Skip the check after a reset or restore, which reuses the directories and may have emptied them.
	if s.broker.cfg.InMemory() || s.replaces {
		return nil
	}
	// Skip the check if an import of Kafka's directories was interrupted. adoptKafkaDirs resumes the import and reports
	// any errors.
	if unfinished, _ := adopt.Unfinished(s.fs, s.layout().All()); unfinished {
		return nil
	}
	role := dirs.Standalone
	if s.broker.cfg.Cluster != nil {
		role = dirs.InCluster
	}
	if err := dirs.Check(s.layout(), role); err != nil {
		return dataDirProblem(err)
	}
	if role == dirs.Standalone && s.layout().Emptied() {
		s.broker.log.Warn("the data directory has neither records nor a metadata log; starting without any topics, "+
			"configs, users or ACLs that it had before", "dir", s.dataName())
	}
	s.createDevDir()
	return nil
}

// devDataDir is the default data directory.
const devDataDir = "kbroker-data"

// createDevDir creates the dev profile's default data directory with a .gitignore, because it is often inside a
// repository. It leaves an existing directory as it is.
func (s *state) createDevDir() {
	cfg, dir := s.broker.cfg, s.dirs[0]
	if cfg.Profile != config.ProfileDev || filepath.Clean(cfg.DataDirs[0]) != devDataDir {
		return
	}
	if _, err := s.fs.Stat(dir); errors.Is(err, fs.ErrNotExist) && vfs.MakeDurableDir(s.fs, dir) == nil {
		// If the directory isn't writable, opening it reports that.
		_ = vfs.WriteFile(s.fs, dir+"/.gitignore", []byte("*\n"), false)
	}
}

// countStart increments the startup counter in all data directories. A directory that is later replaced by an outdated
// copy can be detected by its lower count.
func (s *state) countStart() {
	if s.replaces {
		return
	}
	if err := s.layout().CountStart(); err != nil {
		s.broker.log.Warn("failed to record this startup in one or more data directories, so an outdated copy of a directory "+
			"may go undetected; check that they are writable", "error", err)
	}
}

// dataName describes the location of the data, with absolute paths.
func (s *state) dataName() string {
	if s.broker.cfg.InMemory() {
		return config.MemoryDataDir
	}
	return filepath.FromSlash(strings.Join(s.dirs, ","))
}

// diskBudget returns how many bytes logs may take on disk, 0 for no limit. In memory, the memory budget applies
// instead.
func (s *state) diskBudget() int64 {
	if s.broker.cfg.InMemory() {
		return 0
	}
	return s.broker.cfg.DiskBudget
}

// openStorage locks the data directories and reads their checkpoints.
func (s *state) openStorage(ctx context.Context) error {
	if err := s.confirmRestore(ctx); err != nil {
		return err
	}

	idleFiles, unsyncedFiles := maxIdleFiles, 0
	if descriptors, known := listen.MaxOpenFiles(); known {
		idleFiles = min(idleFiles, max(1, descriptors/idleFileShare))
		unsyncedFiles = max(1, descriptors-descriptors/freeFileShare)
	}

	manager, err := dirs.OpenManager(ctx, dirs.ManagerConfig{
		FS:                   s.fs,
		Dirs:                 s.dirs,
		ClusterID:            s.clusterID(),
		NodeID:               s.broker.cfg.NodeID,
		Logger:               s.broker.loggers.Logger("storage"),
		NowMillis:            s.broker.options.Clock.NowMillis,
		RecoveryThreads:      s.broker.cfg.Static.Int("num.recovery.threads.per.data.dir"),
		MaxOpenFiles:         idleFiles,
		BootID:               s.diskBootID(),
		MaxUnsyncedFiles:     unsyncedFiles,
		LazyDirs:             s.membership == nil && s.layout().Single(),
		Replicated:           s.membership != nil,
		ProducerExpiryMillis: s.broker.cfg.Static.Long("producer.id.expiration.ms"),
		DeleteDelayMillis:    new(s.broker.cfg.Static.Long("log.segment.delete.delay.ms")),
	})
	if err != nil {
		return dataDirProblem(err)
	}
	s.manager = manager

	// After a reset nothing is reserved, and the open listeners keep the function that the first state has set.
	s.broker.reserved.OnFewDescriptors(s.broker.releaseDescriptors)
	return nil
}

// releaseDescriptors closes segment files that aren't in use, because their descriptors are needed elsewhere.
func (s *state) releaseDescriptors() {
	if s.manager != nil {
		s.manager.ReleaseDescriptors()
	}
}

// lockMetadata locks the metadata directory, creating it if necessary. It fails if another process holds the lock.
func (s *state) lockMetadata() (io.Closer, error) {
	setting := "metadata.log.dir"
	if slices.Contains(s.dirs, s.metadataDir) {
		setting = "data-dir"
	}
	if err := vfs.MakeDurableDir(s.metadataFS, s.metadataDir); err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	lock, err := s.metadataFS.Lock(s.metadataDir + "/.lock")
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%s: %w: %w; stop the other broker or use another directory", setting,
			dirs.ErrDirLocked, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	return lock, nil
}

// dataDirProblem adds the relevant flag and a remedy to an error from the data directories.
func dataDirProblem(err error) error {
	switch {
	case errors.Is(err, dirs.ErrDirLocked):
		return fmt.Errorf("data-dir: %w; stop the other broker or use another directory", err)
	case errors.Is(err, dirs.ErrForeignCluster):
		return fmt.Errorf("data-dir: %w; use an empty directory, or one whose cluster ID matches CLUSTER_ID", err)
	case errors.Is(err, dirs.ErrForeignNode):
		return fmt.Errorf("data-dir: %w; pass the directory's node ID as --node-id, or use another directory", err)
	}
	return fmt.Errorf("data-dir: %w", err)
}
