package dirs

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

const (
	// deleteSuffix is the suffix of a deleted partition's directory.
	deleteSuffix            = "-delete"
	defaultFileDeleteMillis = 60_000
)

type deletedDir struct {
	in        *dataDir
	path      string
	bytes     int64
	dueMillis int64
}

// Delete closes a partition's log, if it is open, and adds the suffix -delete to the name of its directory. The files
// are removed by RemoveDeleted after file.delete.delay.ms, or at the next startup. It is not an error if the partition
// doesn't exist.
func (m *Manager) Delete(tp storage.TopicPartition) error {
	m.cancelMove(tp)
	m.mu.Lock()
	ml := m.logs[tp]
	ready := m.opened
	if ml != nil {
		ready = ml.ready
	}
	m.mu.Unlock()
	<-ready
	m.mu.Lock()
	if m.logs[tp] != ml {
		m.mu.Unlock()
		return m.Delete(tp)
	}
	delay := int64(defaultFileDeleteMillis)
	var d *dataDir
	bytes := int64(0)
	if ml != nil && ml.log != nil {
		d = ml.dir
		bytes = ml.log.DiskBytes()
		delay = ml.log.Config().FileDeleteDelayMillis
	} else {
		for _, c := range m.dirs {
			if _, ok := c.stored[tp]; ok && (d == nil || d.err != nil) {
				d = c
			}
		}
	}
	if d == nil {
		m.mu.Unlock()
		return nil
	}
	delete(m.logs, tp)
	delete(d.stored, tp)
	delete(m.preferred, tp)
	d.logs--
	offline := d.err != nil
	m.mu.Unlock()

	if ml != nil && ml.log != nil {
		ml.log.Discard()
		if !ml.log.HasDir() {
			return nil
		}
	}
	if offline {
		return nil // a later startup that can read the directory treats the partition as a stray
	}
	from := d.path + "/" + tp.String()
	to := d.path + "/" + uniqueDirName(tp, deleteSuffix)
	if err := renameDir(m.cfg.FS, from, to); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if storage.DiskFailed(err) {
			m.failDir(d, err)
		}
		return fmt.Errorf("%w: deleting %v: %w", storage.ErrStorage, tp, err)
	}
	m.mu.Lock()
	m.deleted = append(m.deleted, deletedDir{in: d, path: to, bytes: bytes, dueMillis: m.cfg.NowMillis() + delay})
	m.mu.Unlock()
	return nil
}

// RemovalDue reports whether RemoveDeleted would remove something.
func (m *Manager) RemovalDue(now int64) bool {
	m.mu.Lock()
	due := slices.ContainsFunc(m.deleted, func(d deletedDir) bool { return now >= d.dueMillis })
	m.mu.Unlock()
	return due || slices.ContainsFunc(m.Logs(), func(l *storage.Log) bool { return l.RemovalDue(now) })
}

// RemoveDeleted removes the directories of deleted partitions and the files of deleted segments whose
// file.delete.delay.ms has elapsed.
func (m *Manager) RemoveDeleted(now int64) error {
	m.mu.Lock()
	var due []deletedDir
	kept := m.deleted[:0]
	for _, d := range m.deleted {
		if d.in.err != nil {
			continue // the next startup that can read the data directory removes the deleted partition
		}
		if now >= d.dueMillis {
			due = append(due, d)
		} else {
			kept = append(kept, d)
		}
	}
	m.deleted = kept
	m.mu.Unlock()
	var errs []error
	for _, d := range due {
		if err := m.cfg.FS.RemoveAll(d.path); err != nil {
			if storage.DiskFailed(err) {
				m.failDir(d.in, err)
			}
			errs = append(errs, fmt.Errorf("removing a deleted partition: %w", err))
		}
	}
	for _, l := range m.Logs() {
		if err := l.RemoveDeleted(now); err != nil && l.Err() == nil && !errors.Is(err, storage.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return joinFirstErrors(errs...)
}
