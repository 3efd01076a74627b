package storage

import (
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// deletionQueue has the files that are no longer part of a log, but are still on disk. It is guarded by Log.mu.
type deletionQueue struct {
	pending []pendingDeletion
	// bytes is the total size of the files. It can be read without a lock.
	bytes atomic.Int64
	// refusal is why the last call of removeDue has left files that were due, or nil.
	refusal error
}

type pendingDeletion struct {
	handle *handle  // the segment's open files, which readers may still be using; nil if none were open
	files  []string // the current paths of the files
	bytes  int64
	// dueMillis is the earliest time at which the files may be removed.
	dueMillis int64
}

func (d pendingDeletion) isDue(now int64) bool { return now >= d.dueMillis && !d.handle.open() }

func (q *deletionQueue) add(d pendingDeletion) {
	q.pending = append(q.pending, d)
	q.bytes.Add(d.bytes)
}

// addSegment schedules the removal of a segment's renamed files. The segment must no longer be in the log's view.
func (q *deletionQueue) addSegment(s *segment, dueMillis int64) (bytes int64) {
	h := s.endLoanEarly()
	bytes = s.size.Load() + s.indexBytes(true)
	q.add(pendingDeletion{handle: h, files: pathsOf([]*segment{s}, suffixDeleted), bytes: bytes, dueMillis: dueMillis})
	s.deleted.Store(true)
	s.release()
	return bytes
}

// addCutFile schedules the removal of a file that was set aside at the given time.
func (q *deletionQueue) addCutFile(fsys vfs.FS, name string, millis int64) error {
	info, err := fsys.Stat(name)
	if err == nil {
		q.add(pendingDeletion{files: []string{name}, bytes: info.Size(), dueMillis: millis + SetAsideMillis})
	}
	return err
}

// replaceWith takes over the files of another queue, and forgets its own.
func (q *deletionQueue) replaceWith(other *deletionQueue) {
	q.pending, other.pending = other.pending, nil
	q.bytes.Store(other.bytes.Load())
}

// removeDue removes the files whose delay has elapsed and that have no readers, and returns their size.
func (q *deletionQueue) removeDue(fsys vfs.FS, now int64) (bytes int64, failure error) {
	q.refusal = nil
	q.pending = slices.DeleteFunc(q.pending, func(d pendingDeletion) bool {
		if failure != nil || !d.isDue(now) {
			return false
		}
		err := removeReserved(fsys, d.files)
		switch {
		case err == nil:
			bytes += d.bytes
		case vfs.Unavailable(err):
			q.refusal = err
		default:
			failure = err
		}
		return err == nil
	})
	if len(q.pending) == 0 {
		q.pending = nil
	}
	q.bytes.Add(-bytes)
	return bytes, failure
}

var segmentFiles = [...]string{suffixLog, suffixIndex, suffixTimes, suffixTxns}

// renameForDeletion adds the suffix .deleted to a segment's files, and returns the former names of those that it has
// changed. If the disk is too full for the rename, it removes the files immediately. It can be repeated.
func (s *segment) renameForDeletion() (changed []string, err error) {
	s.indexBytes(true) // cache the size of the indexes before they are renamed
	s.renamingForDeletion.Store(true)
	for _, suffix := range segmentFiles {
		name := s.path(suffix)
		err := s.log.fs.Rename(name, name+suffixDeleted)
		if vfs.InUse(err) { // perhaps only the file cache has it open
			s.endLoanEarly()
			s.release()
			err = s.log.fs.Rename(name, name+suffixDeleted)
		}
		if vfs.OutOfSpace(err) {
			if err = ignoreMissing(s.log.fs.Remove(name + suffixDeleted)); err == nil { // so that no undo takes it
				err = s.log.fs.Remove(name)
			}
		}
		if err == nil {
			changed = append(changed, name)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return changed, err
		}
	}
	return changed, nil
}

// RemovalDue reports whether RemoveDeleted would remove something.
func (l *Log) RemovalDue(now int64) bool {
	if l.deletions.bytes.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.deletions.pending, func(d pendingDeletion) bool { return d.isDue(now) })
}

// RemoveDeleted removes the files of deleted segments whose delay has elapsed.
func (l *Log) RemoveDeleted(now int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	return l.removeScheduled(now)
}

// removeScheduled is RemoveDeleted for a caller that holds mu.
func (l *Log) removeScheduled(now int64) error {
	warned := l.deletions.refusal != nil
	bytes, err := l.deletions.removeDue(l.fs, now)
	if cause := l.deletions.refusal; cause != nil && !warned {
		l.warnSegmentInUse(cause)
	}
	l.dataDir.Load().bytes.Add(-bytes)
	if err != nil {
		return l.fail("removing a deleted segment", err)
	}
	return nil
}
