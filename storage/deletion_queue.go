package storage

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// deletionQueue has the files that are no longer part of a log, but are still on disk. It is guarded by Log.mu.
type deletionQueue struct {
	pending []pendingDeletion
	// bytes is the total size of the files. It can be read without a lock.
	bytes atomic.Int64
	// unclosed has a reference to the open files of each segment that was just added, so that they aren't closed under mu.
	unclosed []*handle
	// refusal is why the last removal has left files that were due, or nil.
	refusal error
}

type pendingDeletion struct {
	handle *handle  // the segment's open files, which readers may still be using; nil if none were open
	files  []string // the current paths of the files
	bytes  int64
	// dueMillis is the earliest time at which the files may be removed.
	dueMillis int64
	// setAside marks a .cut file, whose records may have no other copy.
	setAside bool
}

func (d pendingDeletion) isDue(now int64) bool { return now >= d.dueMillis && !d.handle.open() }

func (q *deletionQueue) add(d pendingDeletion) {
	q.pending = append(q.pending, d)
	q.bytes.Add(d.bytes)
}

// addSegment schedules the removal of a segment's renamed files. The segment must no longer be in the log's view.
func (q *deletionQueue) addSegment(s *segment, dueMillis int64) (bytes int64) {
	h := s.endLoanEarly()
	if h != nil && h.ref() {
		q.unclosed = append(q.unclosed, h)
	}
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
		q.add(pendingDeletion{files: []string{name}, bytes: info.Size(), dueMillis: millis + SetAsideMillis,
			setAside: true})
	}
	return err
}

// replaceWith takes over the files of another queue, and forgets its own.
func (q *deletionQueue) replaceWith(other *deletionQueue) {
	q.pending, other.pending = other.pending, nil
	q.bytes.Store(other.bytes.Load())
}

// takeDue takes the files out of the queue whose delay has elapsed and that have no readers. Their bytes still count.
func (q *deletionQueue) takeDue(now int64) []pendingDeletion {
	return q.take(func(d pendingDeletion) bool { return d.isDue(now) })
}

// takeSegments is like takeDue for all files of deleted segments, whatever their delay.
func (q *deletionQueue) takeSegments() []pendingDeletion {
	return q.take(func(d pendingDeletion) bool { return !d.setAside && d.isDue(math.MaxInt64) })
}

func (q *deletionQueue) take(selects func(pendingDeletion) bool) (due []pendingDeletion) {
	q.pending = slices.DeleteFunc(q.pending, func(d pendingDeletion) bool {
		selected := selects(d)
		if selected {
			due = append(due, d)
		}
		return selected
	})
	if len(q.pending) == 0 {
		q.pending = nil
	}
	return due
}

// takeUnclosed hands the references in unclosed to the caller.
func (q *deletionQueue) takeUnclosed() (handles []*handle) {
	handles, q.unclosed = q.unclosed, nil
	return handles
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
