package storage

import (
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Unlinking a large file can take most of a second. The files of the deletion queue are therefore closed and unlinked
// with only unlinkMu held, for which appends, reads, syncs and truncations never wait.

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
	return l.removeTaken(func() []pendingDeletion { return l.deletions.takeDue(now) })
}

// RemoveDeletedSegments removes the files of deleted segments without waiting for their delay. It keeps .cut files.
func (l *Log) RemoveDeletedSegments() error { return l.removeTaken(l.deletions.takeSegments) }

func (l *Log) removeTaken(take func() []pendingDeletion) error {
	l.unlinkMu.Lock()
	defer l.unlinkMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}

	due := take()
	l.mu.Unlock()
	result := l.unlink(due)
	l.mu.Lock()
	return l.finishUnlinks(result)
}

// removeForSpace is RemoveDeleted for an operation that holds mu, and can't continue on a full disk.
func (l *Log) removeForSpace() error {
	held.Check(&l.mu)
	return l.finishUnlinks(l.unlink(l.deletions.takeDue(l.nowMillis)))
}

// pauseUnlinks waits for running unlinks, and prevents new ones while the caller renames segments to .deleted. Those
// names may still be in the queue, from an earlier compaction. resume closes the files of the renamed segments. Both
// are called without startMu, syncMu and mu.
func (l *Log) pauseUnlinks() (resume func()) {
	l.unlinkMu.Lock()
	return func() {
		defer l.unlinkMu.Unlock()
		l.mu.Lock()
		handles := l.deletions.takeUnclosed()
		l.mu.Unlock()
		unrefAll(handles)
	}
}

// unlinkPredecessors removes the .log.deleted files that an earlier compaction has left under the names of these
// segments. Renaming the segments would replace those files, and free their blocks under mu. The caller holds unlinkMu.
func (l *Log) unlinkPredecessors(segments []*segment) {
	l.mu.Lock()
	mayExist := l.writable() == nil && len(l.deletions.pending) > 0
	l.mu.Unlock()
	for _, s := range segments {
		if mayExist && !s.renamingForDeletion.Load() {
			_ = l.fs.Remove(s.path(suffixLog) + suffixDeleted) // otherwise the rename replaces it, or reports the error
		}
	}
}

func unrefAll(handles []*handle) {
	for _, h := range handles {
		h.unref()
	}
}

// unlinkResult has the files that are still on disk, and why: they are in use (refusal), or the disk has failed.
type unlinkResult struct {
	left             []pendingDeletion
	refusal, failure error
}

// unlink removes files that were taken out of the queue. It doesn't need mu.
func (l *Log) unlink(due []pendingDeletion) (result unlinkResult) {
	for i, d := range due {
		switch err := removeReserved(l.fs, d.files); {
		case err == nil:
			l.deletions.bytes.Add(-d.bytes)
			l.dataDir.Load().bytes.Add(-d.bytes)
		case vfs.Unavailable(err):
			result.refusal = err
			result.left = append(result.left, d)
		default:
			result.failure = err
			result.left = append(result.left, due[i:]...)
			return result
		}
	}
	return result
}

// finishUnlinks puts the remaining files back into the queue, and reports why they remain. The caller holds mu.
func (l *Log) finishUnlinks(result unlinkResult) error {
	held.Check(&l.mu)
	q := &l.deletions
	q.pending = slices.Insert(q.pending, 0, result.left...)
	if result.refusal != nil && q.refusal == nil {
		l.warnSegmentInUse(result.refusal)
	}
	q.refusal = result.refusal

	if result.failure != nil {
		return l.fail("removing a deleted segment", result.failure)
	}
	return nil
}
