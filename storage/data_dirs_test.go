package storage

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A log's crash guarantees depend on its checkpoints, so many tests use a real dirs.Manager. Package dirs imports this
// package, so the tests access it through these declarations, which real_data_dirs_test.go fills in.

// DataDirs is the part of dirs.Manager that the tests use.
type DataDirs interface {
	Open(tp TopicPartition, id TopicID, cfg LogConfig) (*Log, error)
	Delete(tp TopicPartition) error
	RemoveDeleted(now int64) error
	Move(tp TopicPartition, dir string) error
	Moves() []Stepper
	Checkpoint() error
	SnapshotBusyLogs(minBytes int64) error
	CheckpointedHighWatermark(tp TopicPartition) (int64, bool)
	CleanStart() bool
	OnDirFailure(fn func(path string, cause error))
	// Errors returns the error that took each directory offline.
	Errors() []error
	Close() error
	Abandon()
}

// Stepper is a dirs.Move.
type Stepper interface {
	Step(maxBytes int64) (copied int64, ended, idle bool, err error)
}

// DataDirsConfig is a part of dirs.ManagerConfig.
type DataDirsConfig struct {
	FS          vfs.FS
	Dirs        []string
	LateFolders bool
	NowMillis   func() int64
	BootID      string
}

// OpenDataDirs is dirs.OpenManager.
var OpenDataDirs func(DataDirsConfig) (DataDirs, error)

func atTestNow() int64 { return testNow }

func openCrashManager(fsys vfs.FS) (DataDirs, error) {
	return OpenDataDirs(DataDirsConfig{FS: fsys, Dirs: []string{"/data"}, LateFolders: true, NowMillis: atTestNow})
}

func openTwoDirs(t testing.TB, fsys vfs.FS) DataDirs {
	t.Helper()
	m, err := OpenDataDirs(DataDirsConfig{FS: fsys, Dirs: []string{"/a", "/b"}, NowMillis: atTestNow})
	testkit.Check(t, err)
	return m
}

// openCrashLog opens the partition that crash tests use.
func openCrashLog(t testkit.Failer, fsys vfs.FS, cfg LogConfig) (DataDirs, *Log) {
	t.Helper()
	m, err := openCrashManager(fsys)
	testkit.Check(t, err)
	return m, openIn(t, m, cfg)
}

// openIn opens testTP.
func openIn(t testkit.Failer, m DataDirs, cfg LogConfig) *Log {
	t.Helper()
	l, err := m.Open(testTP, testID, cfg)
	testkit.Check(t, err)
	return l
}
