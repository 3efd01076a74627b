package dirs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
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
	// from is the partition's directory while open files keep it from being renamed to path, and otherwise "".
	from string
	// stray is true if the directory is only renamed.
	stray bool
	// refusal is why the last attempt has failed, if open files can explain that.
	refusal error
}

// Delete closes a partition's log, if it is open, and adds the suffix -delete to the name of its directory. The files
// are removed by RemoveDeleted after file.delete.delay.ms, or at the next startup. It is not an error if the partition
// doesn't exist. If open files prevent the renaming, RemoveDeleted finishes it later.
func (m *Manager) Delete(tp storage.TopicPartition) error { return m.retire(tp, deleteSuffix) }

// KeepAsStray is like Delete, but leaves the files in a stray directory.
func (m *Manager) KeepAsStray(tp storage.TopicPartition) error { return m.retire(tp, straySuffix) }

func (m *Manager) retire(tp storage.TopicPartition, suffix string) error {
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
	if m.logs[tp] != ml || m.moves[tp] != nil { // the log was opened meanwhile, or a move has started
		m.mu.Unlock()
		return m.retire(tp, suffix)
	}
	delay := int64(defaultFileDeleteMillis)
	if m.cfg.DeleteDelayMillis != nil {
		delay = *m.cfg.DeleteDelayMillis
	}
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
	delete(d.dangling, tp)
	delete(m.preferred, tp)
	m.releaseSpelling(tp)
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
	to := d.path + "/" + uniqueDirName(tp, suffix)
	if suffix == straySuffix {
		err := m.cfg.FS.Rename(from, to)
		if !vfs.InUse(err) {
			return err
		}
		m.scheduleRemoval(deletedDir{in: d, path: to, stray: true}, from, err)
		return nil
	}
	err := m.renameDir(from, to)
	if err != nil && !vfs.InUse(err) {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if storage.DiskFailed(err) {
			m.failDir(d, err)
		}
		return fmt.Errorf("%w: deleting %v: %w", storage.ErrStorage, tp, err)
	}
	m.scheduleRemoval(deletedDir{in: d, path: to, bytes: bytes, dueMillis: m.cfg.NowMillis() + delay}, from, err)
	return nil
}

// scheduleRemoval leaves a directory to RemoveDeleted. renameErr is the result of renameDir(from, d.path).
func (m *Manager) scheduleRemoval(d deletedDir, from string, renameErr error) {
	if vfs.InUse(renameErr) {
		d.from = from
		m.warnInUse(&d, renameErr)
		d.in.shared.SetVacating(from, true)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.deleted = append(m.deleted, d)
}

// warnInUse records, and logs once, that open files delay a removal.
func (m *Manager) warnInUse(d *deletedDir, cause error) {
	if d.refusal == nil {
		m.cfg.Logger.Warn("can't remove a partition's directory while a file in it is open; retrying later",
			"dir", cmp.Or(d.from, d.path), "cause", cause)
	}
	d.refusal = cause
}

// removeWhenFree removes a directory in d that is no longer needed. If its files are open, RemoveDeleted retries.
func (m *Manager) removeWhenFree(d *dataDir, name string) error {
	err := m.cfg.FS.RemoveAll(d.path + "/" + name)
	if vfs.Unavailable(err) {
		m.scheduleRemoval(deletedDir{in: d, path: d.path + "/" + name}, "", nil)
		return nil
	}
	return err
}

// due reports whether RemoveDeleted has work to do for the directory.
func (d deletedDir) due(now int64) bool { return d.from != "" || now >= d.dueMillis }

// remove finishes renaming the directory, and removes it if its delay has elapsed. It reports whether it is gone.
func (d *deletedDir) remove(fsys vfs.FS, now int64) (gone bool, err error) {
	if d.from != "" {
		if d.stray { // it stays in one piece
			err = fsys.Rename(d.from, d.path)
		} else {
			err = moveFiles(fsys, d.from, d.path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		d.in.shared.SetVacating(d.from, false)
		d.from = ""
	}
	if d.stray {
		return true, nil
	}
	if now < d.dueMillis {
		return false, nil
	}
	err = fsys.RemoveAll(d.path)
	return err == nil, err
}

// RemovalDue reports whether RemoveDeleted would remove something.
func (m *Manager) RemovalDue(now int64) bool {
	m.mu.Lock()
	due := slices.ContainsFunc(m.deleted, func(d deletedDir) bool { return d.due(now) })
	m.mu.Unlock()
	return due || slices.ContainsFunc(m.Logs(), func(l *storage.Log) bool { return l.RemovalDue(now) })
}

// RemoveDeleted removes the directories of deleted partitions and the files of deleted segments whose
// file.delete.delay.ms has elapsed. An error that satisfies vfs.Unavailable has been logged, and the next call retries.
func (m *Manager) RemoveDeleted(now int64) error {
	return m.removeDeleted(now, func(l *storage.Log) error { return l.RemoveDeleted(now) })
}

// RemoveDeletedNow is RemoveDeleted without the delay. It keeps .cut files.
func (m *Manager) RemoveDeletedNow() error {
	return m.removeDeleted(math.MaxInt64, (*storage.Log).RemoveDeletedSegments)
}

func (m *Manager) removeDeleted(now int64, removeFromLog func(*storage.Log) error) error {
	errs := []error{m.RemoveDeletedPartitions(now)}
	for _, l := range m.Logs() {
		if err := removeFromLog(l); err != nil && l.Err() == nil && !errors.Is(err, storage.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return joinFirstErrors(errs...)
}

// RemoveDeletedPartitions is the part of RemoveDeleted whose cost doesn't depend on the number of open logs.
func (m *Manager) RemoveDeletedPartitions(now int64) error {
	m.mu.Lock()
	var due []deletedDir
	kept := m.deleted[:0]
	for _, d := range m.deleted {
		if d.in.err != nil {
			continue // the next startup that can read the data directory removes the deleted partition
		}
		if d.due(now) {
			due = append(due, d)
		} else {
			kept = append(kept, d)
		}
	}
	m.deleted = kept
	m.mu.Unlock()
	var errs []error
	for _, d := range due {
		gone, err := d.remove(m.cfg.FS, now)
		if vfs.Unavailable(err) {
			m.warnInUse(&d, err)
		} else {
			d.refusal = nil
		}
		if !gone {
			m.scheduleRemoval(d, "", nil)
		}
		if err != nil {
			if storage.DiskFailed(err) {
				m.failDir(d.in, err)
			}
			errs = append(errs, fmt.Errorf("removing a deleted partition: %w", err))
		}
	}
	return joinFirstErrors(errs...)
}
