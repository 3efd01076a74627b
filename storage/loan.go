package storage

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// A loan is a segment's .log file as read results see it. One fetch can return records of thousands of partitions, and
// its response may wait for a slow client, so a result holds neither a copy of its records nor a file descriptor. The
// FileCache may close the file, and the loan reopens it for as long as bytes are being read.
//
// That works until the segment is released, after which its name may be gone or belong to another file. If results are
// still out then, the loan keeps the file open for them, within the limit of FileCache.keep.
type loan struct {
	segment *segment
	results atomic.Int32 // results that haven't been released; changes only under mu

	mu    sync.Mutex
	ended bool       // the segment is being released, so the file can't be reopened
	kept  *handle    // the open file of an ended loan, or nil
	cache *FileCache // the cache that counts kept
}

// errLoanEnded means that a read result's file is gone. Reading again finds what has replaced it.
var errLoanEnded = fmt.Errorf("%w: the segment was deleted or replaced after it was read", ErrFileUnavailable)

// handOut sets the Release of records that were read through h, and takes over the caller's reference to h.
func (h *handle) handOut(r Records) Records {
	inMemory := r.Chunks[0].File == nil
	if inMemory {
		r.Release = h.unref
		return r
	}

	l := h.loan
	l.mu.Lock()
	l.results.Add(1)
	if l.ended {
		l.keep(h)
	}
	l.mu.Unlock()
	h.unref()

	for i := range r.Chunks {
		r.Chunks[i].File = l
	}
	r.Release = l.releaseResult
	return r
}

// isOut reports whether a read result refers to the file.
func (l *loan) isOut() bool { return l.results.Load() > 0 }

func (l *loan) releaseResult() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.results.Add(-1) == 0 && l.kept != nil {
		l.kept.unref()
		l.kept = nil
		l.cache.takeBack()
	}
}

// end is called when the segment is released. h is its open file, or nil.
func (l *loan) end(h *handle) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if h != nil && l.isOut() {
		l.keep(h)
	}
}

// keep holds h open until the last result is released, if the limit allows. The caller holds mu and a reference to h.
func (l *loan) keep(h *handle) {
	if l.kept != nil {
		return
	}
	if cache := l.segment.log.dataDir.Load().files; cache.keep() {
		h.ref()
		l.kept, l.cache = h, cache
	}
}

// acquire returns the open file with a new reference, which the caller releases with unref.
func (l *loan) acquire() (*handle, error) {
	if h, ended, err := l.acquireKept(); ended {
		return h, err
	}

	h, err := l.segment.acquire()
	if err == nil && h.loan == l {
		return h, nil
	}
	if err == nil {
		h.unref() // the segment was released in the meantime, and this may be another file
	}
	if h, ended, err := l.acquireKept(); ended {
		return h, err
	}
	return nil, err
}

// acquireKept is acquire for a loan that has ended.
func (l *loan) acquireKept() (h *handle, ended bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		return nil, false, nil
	}
	if l.kept == nil {
		return nil, true, errLoanEnded
	}
	l.kept.ref()
	return l.kept, true, nil
}

// ReadAt implements vfs.ChunkFile.
func (l *loan) ReadAt(p []byte, off int64) (n int, err error) {
	h, err := l.acquire()
	if err != nil {
		return 0, err
	}
	defer h.unref()
	n, err = h.log.ReadAt(p, off)
	return n, l.noteUnreadable(err)
}

// WithOpen implements vfs.ChunkFile.
func (l *loan) WithOpen(use func(*os.File) error) error {
	h, err := l.acquire()
	if err != nil {
		return err
	}
	defer h.unref()

	first, err := h.log.Chunks(nil, 0, 1)
	if err != nil {
		return err
	}
	if first[0].File == nil {
		return errors.ErrUnsupported
	}
	return l.noteUnreadable(first[0].File.WithOpen(use))
}

// noteUnreadable returns err, and has the segment verified if err is a bad sector. A fetch doesn't read the bytes that
// it returns, so only their sender notices.
func (l *loan) noteUnreadable(err error) error {
	if vfs.Unreadable(err) {
		l.segment.markSuspect()
	}
	return err
}

// endLoanEarly ends the loan before release does, while the file can still be reopened for the results that are out.
// Results that are handed out afterwards keep it open themselves. It returns the handle that readers may be using, or
// nil. If the file can't be opened, reading the results fails.
func (s *segment) endLoanEarly() *handle {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	l := s.currentLoan()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	h := s.handle.Load()
	if !l.isOut() {
		return h
	}

	if h == nil || !h.ref() { // the cache has closed it
		f, err := s.openFile(suffixLog, os.O_RDONLY)
		if err != nil {
			return nil
		}
		h = &handle{log: f, loan: l}
		h.refs.Store(1)
	}
	defer h.unref()
	l.keep(h)
	return h
}

// currentLoan returns the segment's loan, and starts one if it has none. The caller holds openMu, unless the segment is
// new.
func (s *segment) currentLoan() *loan {
	if s.loan.Load() == nil {
		s.loan.Store(&loan{segment: s})
	}
	return s.loan.Load()
}
