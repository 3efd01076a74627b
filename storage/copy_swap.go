package storage

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage/vfs"
)

// maxSwapBytes is the maximum number of bytes to copy while the source is locked and appends are blocked.
const maxSwapBytes = 1 << 20

// Finish takes all locks of the source and copies the remaining batches. If the future log has then caught up, Finish
// calls swap and returns its error. busy is true if nothing was done because the source is being compacted.
func (c *Copy) Finish(now int64, swap func(Swap) error) (busy bool, err error) {
	l := c.source
	if !l.cleanMu.TryLock() {
		return true, nil // a compaction that started before the move is still running
	}
	defer l.cleanMu.Unlock()
	l.unlinkMu.Lock()
	defer l.unlinkMu.Unlock()
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil || l.rewinding {
		return false, err
	}
	copied, err := c.catchUp(now, maxSwapBytes)
	if err != nil || copied >= maxSwapBytes || c.truncation.Load() != math.MaxInt64 {
		return false, err
	}
	return false, swap(Swap{c, now})
}

// Swap is a Copy that has caught up and whose source is locked. It is valid only inside the callback that Finish passes
// it to.
type Swap struct {
	copy      *Copy
	nowMillis int64
}

// SwitchTo writes the source's leader epochs, transaction indexes and producer state, and the file FileMoveMark, to the
// future log's directory, and makes the directory durable. It then calls the rename callback, which must write the
// offsets to the checkpoint files and rename the directory to name, both durably. From then on the source uses the new
// directory. After an error, the source is unchanged.
func (s Swap) SwitchTo(name string, rename func(Offsets) error) error {
	c := s.copy
	if err := c.complete(s.nowMillis); err != nil {
		return err
	}
	l, f := c.source, c.future.Load()
	v, fv := l.segments.current(), f.segments.current()
	o := Offsets{RecoveryPoint: v.leo, HighWatermark: l.HighWatermark(), FirstDirty: l.FirstDirtyOffset()}
	if v.start > fv.segments[0].base {
		o.LogStart = v.start
	}
	for _, segment := range fv.segments {
		segment.release() // close the files, because Windows can't rename a directory with open files
	}
	if err := rename(o); err != nil {
		return f.fail("renaming the future replica's directory", err)
	}
	c.switchDir(name)
	return nil
}

// Unmark removes the file FileMoveMark from the new directory. It must be called after SwitchTo, once the removal of
// the old directory is durable. A failure is handled like any other write error of the log.
func (s Swap) Unmark() {
	l := s.copy.source
	if err := l.fs.Remove(l.dir + "/" + moveMark); err != nil {
		_ = l.fail("removing the move marker", err)
	}
}

// complete makes the future log durable, with all leader epochs, transaction indexes and producer state of the source.
// The caller holds all locks of the source.
func (c *Copy) complete(now int64) error {
	l, f, fsys := c.source, c.future.Load(), c.source.fs
	v := l.segments.current()
	if s := v.active(); f.segments.current().active().base < s.base {
		if err := c.rollAt(s, now); err != nil {
			return err
		}
	}
	txns, err := c.sourceTxns()
	if err == nil {
		err = c.setTxns(txns, f.segments.current().segments)
	}
	if err != nil {
		return err
	}
	f.manifest.InheritBounds(l.manifest)
	if err := f.Sync(); err != nil {
		return err
	}
	epochs := leaderEpochs{dir: f.dir}
	epochs.set(l.epochs.load())
	err = epochs.sync(fsys)
	if err == nil {
		err = f.withdraw(nil, l.manifest.Start())
	}
	if err == nil && v.leo > 0 {
		err = vfs.WriteFile(fsys, f.dir+"/"+offsetFile(v.leo, suffixSnapshot), l.producers.encode(), true)
	}
	if err == nil {
		err = l.copyRewindsTo(f.dir)
	}
	if err == nil && l.id != (TopicID{}) {
		err = syncFile(fsys, f.dir+"/"+partitionMetadataFile)
	}
	if err == nil {
		err = vfs.WriteFile(fsys, f.dir+"/"+moveMark, nil, true)
	}
	if err == nil {
		err = fsys.SyncDir(f.dir)
	}
	if err != nil {
		return f.fail("completing a move between data directories", err)
	}
	return nil
}

// switchDir switches the log to its new directory. The caller holds all locks of the source.
func (c *Copy) switchDir(name string) {
	l, f := c.source, c.future.Load()
	dataDir := f.dataDir.Load()
	v, fv := l.segments.current(), f.segments.current()
	dataDir.files.mu.Lock()
	for _, s := range fv.segments {
		s.log, s.dir = l, name
	}
	dataDir.files.mu.Unlock()
	l.dir = name
	l.publishedDir.Store(&name)
	l.dataDir.Store(dataDir)
	l.segments.adopt(fv)
	for _, s := range v.segments {
		s.deleted.Store(true)
		s.release()
	}
	l.hasAborted.Store(l.hasAborted.Load() || f.hasAborted.Load())
	l.producers.snapshots = f.producers.snapshots
	if v.leo > 0 && !slices.Contains(l.producers.snapshots, v.leo) {
		l.producers.snapshots = append(l.producers.snapshots, v.leo)
		slices.Sort(l.producers.snapshots)
	}
	l.manifest.SwitchTo(name, f.manifest)
	l.epochs.moved(name)
	l.durable.Store(v.leo)
	l.savedStart.namesSynced(fv.segments[0].base)
	l.deletions.replaceWith(&f.deletions)
	l.dirUnsynced, l.dirCreatedChange, l.needsTruncation = false, 0, false
	c.Cancel()
	c.future.Store(nil)
	c.buf = nil
}
