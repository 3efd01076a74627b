package storage

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// segment is one .log file with its indexes. Appends publish their changes with atomics, so readers take no lock. The
// last segment of a log is the active segment, and the only one that grows.
type segment struct {
	log  *Log
	dir  string // directory of the segment's files; changes when a future log replaces the log
	base int64

	// size is the number of bytes of batches in the .log file. It grows until the segment is closed. Readers of the active
	// segment use the size in their view instead.
	size atomic.Int64
	// handle holds the segment's open files. It is nil while the files aren't open.
	handle atomic.Pointer[handle]
	// loan is shared by all handles until the next release. It is nil if no file has been opened since the last one.
	loan   atomic.Pointer[loan]
	openMu sync.Mutex // held while handle is opened or released, and while loan changes
	// index is the part of the offset and time indexes that is in memory, or nil if it hasn't been loaded yet.
	index atomic.Pointer[segmentIndex]
	hints hints
	// maxTime is the segment's largest timestamp, with the last offset of its batch, or nil if unknown.
	maxTime atomic.Pointer[timeEntry]
	// writtenMillis is the time of the last append, on the broker's clock. It stands in for maxTime if no batch has a
	// timestamp. After a restart, it comes from the manifest, or is the modification time of the .log file.
	writtenMillis atomic.Int64
	// deleted means that the files were renamed or removed.
	deleted atomic.Bool
	// renamingForDeletion means that the files are being renamed for removal while the segment is still in the log's view.
	// Readers look for them under both names.
	renamingForDeletion atomic.Bool
	// indexBytesPlusOne caches the total size of a closed segment's index files. It holds the size plus one, so that 0 can
	// mean that the size is unknown.
	indexBytesPlusOne atomic.Int64
	// slot is the segment's index in FileCache.open, or noSlot. Guarded by the cache's mutex.
	slot int

	durability durability
	txns       txnIndex
	listing    manifest.Listing
	// state is what integrity returns, or nil for the zero value.
	state atomic.Pointer[segmentIntegrity]
	// sums covers the batches if this process has written all of them. It is guarded by Log.mu until the segment is
	// closed.
	sums manifest.OffsetSums

	// The fields below are guarded by Log.mu.

	// firstMillis is the largest timestamp of the first batch, from which the segment's age is counted. It is noTimestamp
	// if the batch hasn't been read yet or has no timestamp.
	firstMillis int64
	// createdMillis is the segment's creation time or, after a restart, the modification time of its .log file. It
	// determines when the segment is rolled if firstMillis is noTimestamp.
	createdMillis int64
	// sinceIndex is how many bytes were appended since the last entry of the offset index.
	sinceIndex int
	padding    zeroPadding
}

// noTimestamp represents a missing timestamp, as in Kafka.
const noTimestamp = batch.NoTimestamp

func newSegment(l *Log, base int64) *segment {
	s := &segment{log: l, dir: l.dir, base: base, firstMillis: noTimestamp, slot: noSlot}
	s.listing.Segment = s
	return s
}

// setCreated sets the times of a segment that has had no append since the given time.
func (s *segment) setCreated(millis int64) {
	s.createdMillis = millis
	s.writtenMillis.Store(millis)
}

// inheritTimes is for a segment that takes the place of old.
func (s *segment) inheritTimes(old *segment) {
	s.createdMillis = old.createdMillis
	s.writtenMillis.Store(old.writtenMillis.Load())
}

func (s *segment) path(suffix string) string { return s.dir + "/" + offsetFile(s.base, suffix) }

// handle holds a segment's open files. It is reference-counted: the segment holds one reference, and each reader holds
// one. The last unref closes the files.
type handle struct {
	log  vfs.File
	loan *loan
	refs atomic.Int32
	// used is the reference bit for FileCache's eviction. It is set whenever a reference is taken. If the cache finds it
	// set, the cache clears it and leaves the files open.
	used atomic.Bool

	mu           sync.Mutex
	index, times vfs.File
}

// ref adds a reference. It returns false if the files have already been closed.
func (h *handle) ref() bool {
	for {
		n := h.refs.Load()
		if n <= 0 {
			return false
		}
		if h.refs.CompareAndSwap(n, n+1) {
			if !h.used.Load() {
				h.used.Store(true)
			}
			return true
		}
	}
}

func (h *handle) unref() {
	if h.refs.Add(-1) != 0 {
		return
	}
	_ = h.log.Close() // the error can be ignored, because write errors are reported by syncs
	h.closeIndexFiles()
}

func (h *handle) closeIndexFiles() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.index != nil {
		_ = h.index.Close()
	}
	if h.times != nil {
		_ = h.times.Close()
	}
	h.index, h.times = nil, nil
}

// acquire returns the open files with a new reference, which the caller releases with unref.
func (s *segment) acquire() (*handle, error) {
	for {
		h := s.handle.Load()
		if h == nil {
			var err error
			if h, err = s.open(os.O_RDWR); err != nil {
				return nil, err
			}
		}
		if h.ref() {
			return h, nil
		}
	}
}

// open opens the .log file unless it is open already.
func (s *segment) open(flag int) (*handle, error) {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if h := s.handle.Load(); h != nil {
		return h, nil
	}
	if s.log.shutDown.Load() {
		return nil, ErrClosed
	}
	if s.deleted.Load() {
		return nil, fs.ErrNotExist
	}
	f, err := s.openFile(suffixLog, flag)
	if errors.Is(err, fs.ErrPermission) && s.isClosed() { // an immutable file is no failure of the disk
		f, err = s.openFile(suffixLog, os.O_RDONLY)
	}
	if err != nil {
		return nil, err
	}
	h := &handle{log: f}
	s.setHandle(h)
	s.log.dataDir.Load().files.add(s, vfs.Descriptor(f))
	return h, nil
}

// isClosed reports whether the log is open, and appends to a later segment.
func (s *segment) isClosed() bool {
	v := s.log.segments.current()
	return v != nil && s.base < v.active().base
}

// setHandle gives the segment its open files. The caller holds openMu, unless the segment is new.
func (s *segment) setHandle(h *handle) {
	h.loan = s.currentLoan()
	h.refs.Store(1)
	s.handle.Store(h)
}

// openFile opens one of the segment's files, even if it was just renamed for removal.
func (s *segment) openFile(suffix string, flag int) (vfs.File, error) {
	f, err := s.log.fs.Open(s.path(suffix), flag)
	if s.wasRenamedForDeletion(err) {
		return s.log.fs.Open(s.path(suffix)+suffixDeleted, flag)
	}
	return f, err
}

// wasRenamedForDeletion reports whether err may mean that the file was renamed for removal.
func (s *segment) wasRenamedForDeletion(err error) bool {
	return err != nil && s.renamingForDeletion.Load() && errors.Is(err, fs.ErrNotExist)
}

// retired reports whether the names of the segment's files may be gone or belong to another segment, because the
// segment has left the log or the log is closed. Readers may still hold it, but must not write under those names.
// Whoever retires a segment calls release before the names are reused, which waits for a reader that holds openMu.
func (s *segment) retired() bool { return s.deletedByLog() || s.log.shutDown.Load() }

// deletedByLog reports whether the log has renamed or removed the segment's files, or has begun to.
func (s *segment) deletedByLog() bool { return s.deleted.Load() || s.renamingForDeletion.Load() }

// release closes the files once their readers have finished. The files can be reopened, unless the segment was deleted
// or the log is closed.
func (s *segment) release() {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	s.log.dataDir.Load().files.remove(s)
	h := s.handle.Swap(nil)
	if l := s.loan.Swap(nil); l != nil {
		l.end(h)
	}
	if h != nil {
		h.unref()
	}
}

// open reports whether the files are open.
func (h *handle) open() bool { return h != nil && h.refs.Load() > 0 }

// indexFile returns one of the index files, open for reading until the handle is closed.
func (s *segment) indexFile(h *handle, suffix string) (vfs.File, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &h.index
	if suffix == suffixTimes {
		p = &h.times
	}
	if *p == nil {
		f, err := s.openFile(suffix, os.O_RDONLY)
		if err != nil {
			return nil, err
		}
		*p = f
		s.log.dataDir.Load().files.addIndex(vfs.Descriptor(f))
	}
	return *p, nil
}

// closeIndexFiles closes the index files after they were replaced, so that the next reader opens the new ones.
func (s *segment) closeIndexFiles() {
	if h := s.handle.Load(); h != nil && h.ref() {
		h.closeIndexFiles()
		h.unref()
	}
}

func (s *segment) removeFiles() error {
	s.log.manifest.Unlist(&s.listing)
	s.deleted.Store(true)
	s.release()
	for _, suffix := range []string{suffixLog, suffixIndex, suffixTimes, suffixTxns} {
		if err := s.log.fs.Remove(s.path(suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
