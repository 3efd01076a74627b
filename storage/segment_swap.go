package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A cleaned segment replaces the original segments in four steps. A crash at any point leaves either the old segments
// or the new one:
//
//  1. All files of the new segment are durable and have the suffix .cleaned. After a crash the next startup removes
//     them.
//  2. The indexes are renamed from .cleaned to .swap, and the directory is synced. Then the .log is renamed in the same
//     way, and the directory is synced again. From here on the new segment is valid, and after a crash the next startup
//     completes the steps below. If a crash happens after the indexes are renamed but before the .log is, the next
//     startup removes all of the new files.
//  3. The old segments' files get the suffix .deleted, and the directory is synced.
//  4. The indexes get their final names, and the directory is synced. Then the .log gets its final name, and the
//     directory is synced again.
//
// A .swap file replaces all segments whose base offset lies within the file's offset range. The new segment must
// therefore end where the old segments did: the last batch of the old segments is always kept, as an empty batch if all
// its records were removed.

// errSegmentsGone means that segments were deleted or truncated while they were being cleaned.
var errSegmentsGone = fmt.Errorf("%w: segments were deleted or truncated during compaction", ErrCleaningAborted)

var indexSuffixes = [...]string{suffixIndex, suffixTimes, suffixTxns}

// swapIn replaces the old segments with the cleaned segment s, whose files are open and have the suffix .cleaned. If
// the log was truncated since the compaction started (see generation), it does nothing and returns
// errSegmentsGone. Any other error leaves the log unchanged if it occurs before step 2 is complete, or if an old file
// is in use. Otherwise it takes the log offline.
func (c *cleaning) swapIn(s *segment, old []*segment, txns []AbortedTxn) error {
	l := c.log
	defer l.pauseUnlinks()()
	l.unlinkPredecessors(old)
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	err := l.writable()
	at := -1
	if err == nil {
		at = l.segments.current().indexOfSegments(old)
	}
	gone := at < 0 || l.Moving() || l.segments.changedSince(c.generation)
	if err == nil && gone {
		err = errSegmentsGone
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	release, err := c.reserveSwap(s, old)
	if err != nil {
		return err
	}
	defer release()

	l.manifest.Raise(manifest.GapsBelow, s.base+1)

	// A damaged segment stays in the manifest while it is repaired, so that a crash can't hide the damage.
	if old[len(old)-1].badExtents() == nil {
		defer func() {
			if !old[0].deleted.Load() {
				l.manifest.Reinstate(listingsOf(old))
			}
		}()
		if err := l.manifest.WithdrawToReplace(listingsOf(old)); err != nil {
			return err
		}
	}
	if err := s.renameIndexes(suffixCleaned, suffixSwap); err != nil {
		return err
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	name := s.path(suffixLog)
	if err := l.fs.Rename(name+suffixCleaned, name+suffixSwap); err != nil {
		return err
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return l.failStop("swapping in a cleaned segment", err)
	}
	if err := c.renameOld(s, old); err != nil {
		return err
	}
	if err := c.finishSwap(s, old, txns, at); err != nil {
		return l.failStop("swapping in a cleaned segment", err)
	}
	l.manifest.MarkChanged()
	return l.updateManifest(l.durable.Load())
}

// renameOld renames the old segments' files for step 3. If one is in use, it goes back to step 1.
func (c *cleaning) renameOld(s *segment, old []*segment) error {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	var renamed []string
	for _, o := range old {
		names, err := o.renameForDeletion()
		renamed = append(renamed, names...)
		if err == nil {
			continue
		}
		if !vfs.InUse(err) {
			return l.failStop("swapping in a cleaned segment", err)
		}
		if err := s.undoSwap(renamed); err != nil {
			return l.failStop("undoing the swap of a cleaned segment", err)
		}
		for _, o := range old {
			o.renamingForDeletion.Store(false)
		}
		return l.refuseSwap(old[0], err)
	}
	return nil
}

// undoSwap gives the old files their names back, and then makes the new segment invalid. Both steps are durable.
func (s *segment) undoSwap(renamed []string) error {
	fsys := s.log.fs
	for _, name := range renamed {
		if err := fsys.Rename(name+suffixDeleted, name); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(s.dir); err != nil {
		return err
	}
	if err := fsys.Rename(s.path(suffixLog)+suffixSwap, s.path(suffixLog)+suffixCleaned); err != nil {
		return err
	}
	return fsys.SyncDir(s.dir)
}

// finishSwap publishes the new segment to readers, and completes steps 3 and 4 at the top of this file.
// The caller holds startMu and syncMu.
func (c *cleaning) finishSwap(s *segment, old []*segment, txns []AbortedTxn, at int) error {
	l := c.log
	// The segment's files can't be reopened until they have their final names. Hold a reference to keep them open.
	h := s.handle.Load()
	h.ref()
	defer h.unref()
	s.txns.swapped.Store(&txns)
	l.dataDir.Load().files.add(s, -1)
	l.dataDir.Load().bytes.Add(s.size.Load() + s.indexBytesPlusOne.Load() - 1)

	l.mu.Lock()
	s.inheritTimes(old[len(old)-1])
	s.markWritten(c.now)
	if s.base < old[0].base {
		l.savedStart.namesUnknown() // the file names no longer imply the log start offset
	}
	for _, o := range old {
		l.manifest.Unlist(&o.listing)
	}
	l.segments.replace(at, len(old), s)
	due := max(l.nowMillis, c.now) + l.cfg.Load().FileDeleteDelayMillis
	for _, o := range old {
		l.deletions.addSegment(o, due)
	}
	l.mu.Unlock()
	if err := s.takeFinalNames(); err != nil {
		return err
	}
	s.trimFiles()
	s.txns.swapped.Store(nil)
	if len(txns) == 0 {
		if err := l.fs.Remove(s.path(suffixTxns)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// takeFinalNames makes the removal of the old segments durable, and performs step 4.
func (s *segment) takeFinalNames() error {
	fsys := s.log.fs
	if err := fsys.SyncDir(s.dir); err != nil {
		return err
	}
	if err := s.renameIndexes(suffixSwap, ""); err != nil {
		return err
	}
	if err := fsys.SyncDir(s.dir); err != nil {
		return err
	}
	if err := fsys.Rename(s.path(suffixLog)+suffixSwap, s.path(suffixLog)); err != nil {
		return err
	}
	return fsys.SyncDir(s.dir)
}

// renameIndexes renames a segment's index files, if they exist, from one suffix to another.
func (s *segment) renameIndexes(from, to string) error {
	for _, suffix := range indexSuffixes {
		if err := ignoreMissing(s.log.fs.Rename(s.path(suffix)+from, s.path(suffix)+to)); err != nil {
			return err
		}
	}
	return nil
}

// endOfFile returns the offset after the last batch of a .log file, or base if it has none.
func endOfFile(fsys vfs.FS, name string, base int64) (int64, error) {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	w := newWalker(f, 0, size)
	defer w.close()
	for w.next() {
		base = w.header.NextOffset()
	}
	return base, w.err
}
