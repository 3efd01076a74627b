package dirs

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// ErrDirOffline means that a data directory is offline until the next startup. An error that wraps it always wraps
// ErrStorage too.
var ErrDirOffline = errors.New("the data directory is offline")

// fatalAtStart reports whether startup must fail instead of continuing without the directory. That is the case if the
// directory is locked, belongs to another cluster or node, or has a malformed meta.properties.
func fatalAtStart(err error) bool {
	return errors.Is(err, ErrDirLocked) || errors.Is(err, ErrForeignCluster) || errors.Is(err, ErrForeignNode) ||
		errors.Is(err, errBadMeta)
}

// failDir takes a directory, with all its logs, offline until the next startup (rule LOG-16 in kafka-rules.md; Kafka's
// LogManager.handleLogDirFailure). The caller may hold any lock except the Manager's mu.
func (m *Manager) failDir(d *dataDir, cause error) {
	m.mu.Lock()
	if d.err != nil {
		m.mu.Unlock()
		return
	}
	d.err = fmt.Errorf("%w: %w: %s: %w", storage.ErrStorage, ErrDirOffline, d.path, cause)
	for _, l := range m.openLogs(d) {
		l.Stop(d.err)
	}
	for tp, mv := range m.moves {
		if mv.from == d || mv.to == d {
			delete(m.moves, tp)
			mv.requestCancel()
		}
	}
	partitions, notify := len(d.stored), m.dirFailed
	m.mu.Unlock()
	m.cfg.Logger.Error("data directory failed and is offline until the broker restarts", "dir", d.path, "partitions",
		partitions, "error", cause)
	if notify != nil {
		notify(d.path, cause)
	}
}

// offline returns the error that took a directory offline, or nil if it is online.
func (m *Manager) offline(d *dataDir) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return d.err
}

// checkAnyOnline returns an error if all directories are offline.
func (m *Manager) checkAnyOnline() error {
	var errs []error
	for _, d := range m.dirs {
		err := m.offline(d)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return fmt.Errorf("all data directories have failed: %w", errors.Join(errs...))
}

// anyOffline returns the error of the first directory that is offline, or nil. The caller holds mu.
func (m *Manager) anyOffline() error {
	held.Check(&m.mu)
	for _, d := range m.dirs {
		if d.err != nil {
			return d.err
		}
	}
	return nil
}

// OnDirFailure registers fn to be called for each directory that fails, and calls fn immediately for those that have
// already failed. fn must not block or call the Manager, because it may be called with a log's locks held.
//
// fn also gets the path of each partition's symbolic link that starts to dangle. Existing shows those that already do.
func (m *Manager) OnDirFailure(fn func(path string, cause error)) {
	m.mu.Lock()
	m.dirFailed = fn
	var failed []failedDir
	for _, d := range m.dirs {
		if d.err != nil {
			failed = append(failed, failedDir{d, d.err})
		}
	}
	m.mu.Unlock()
	for _, f := range failed {
		fn(f.dir.path, f.cause)
	}
}

// MaxDirFailures returns how many directories and links can be reported through OnDirFailure.
func (m *Manager) MaxDirFailures() int {
	n := len(m.dirs)
	for _, d := range m.dirs {
		n += len(d.linked)
	}
	return n
}

// AbandonDir closes the files of a failed directory without writing anything, and releases the directory's lock, so
// that the disk can be removed.
func (m *Manager) AbandonDir(dir string) {
	m.mu.Lock()
	var d *dataDir
	for _, c := range m.dirs {
		if c.path == dir && c.err != nil {
			d = c
		}
	}
	if d == nil {
		m.mu.Unlock()
		return
	}
	logs := m.openLogs(d)
	for _, l := range logs {
		delete(m.logs, l.Partition())
	}
	lock := d.lock
	d.lock = nil
	m.mu.Unlock()
	for _, l := range logs {
		l.Discard()
	}
	if lock != nil {
		_ = lock.Close() // an error doesn't matter, because the directory has already failed
	}
}

// failedDir is a directory that will be taken offline once mu is released.
type failedDir struct {
	dir   *dataDir
	cause error
}
