package storage

import (
	"errors"
	"os"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// paddingStep is the alignment of the end of the preallocated zeros.
	paddingStep = 64 << 10
	// maxZeroPadding is the maximum number of zeros after a file's last batch.
	maxZeroPadding = 2 * paddingStep
	// maxPaddedAppend is the maximum size of an append for which zeros are preallocated. Larger appends are slow to sync
	// anyway.
	maxPaddedAppend = paddingStep / 4
	// Zeros are preallocated only if there are at least oftenSyncs syncs within oftenMillis.
	frequentSyncCount  = 32
	frequentSyncMillis = 1000
	// diskPage is the page size. A file that ends with preallocated zeros is a multiple of it, even if a power loss
	// interrupted the write.
	diskPage = 4096
)

var zeros [maxZeroPadding]byte

// zeroPadding tracks the zeros after an active segment's batches, which make syncs cheaper (see the package comment,
// Appending). The log's mutex guards it, except for syncs.
type zeroPadding struct {
	syncs atomic.Int64 // how often the file was synced
	end   int64        // position where the zeros end, or 0 if there is none
	// The current counting window started at sinceMillis, when the sync count was sinceSyncs. often is the result of the
	// previous window.
	sinceMillis, sinceSyncs int64
	often                   bool
	noSpace                 bool // there was no space for zeros
}

// syncedOften reports whether the segment was synced often in the last seconds.
func (a *zeroPadding) syncedOften(now int64) bool {
	n := a.syncs.Load()
	enough := n-a.sinceSyncs >= frequentSyncCount
	if passed := now - a.sinceMillis; passed >= frequentSyncMillis {
		a.often = enough && passed < 2*frequentSyncMillis
		a.sinceMillis, a.sinceSyncs = now, n
		return a.often
	}
	return a.often || enough
}

// writeZeroPadding writes zeros after the active segment's end before parts are appended there, if they are due. It never
// fails: the append works without them, too. The caller holds mu.
func (l *Log) writeZeroPadding(s *segment, h *handle, parts [][]byte) {
	held.Check(&l.mu)
	a, size, n := &s.padding, s.size.Load(), 0
	if a.syncs.Load() == 0 || a.noSpace {
		return
	}
	for _, p := range parts {
		n += len(p)
	}
	after := size + int64(n)
	if after <= a.end || n > maxPaddedAppend || !a.syncedOften(l.nowMillis) {
		return
	}
	end := (after + paddingStep + paddingStep/2) / paddingStep * paddingStep
	if end > int64(l.cfg.Load().SegmentBytes) {
		return
	}
	from := max(size, a.end)
	if _, err := h.log.WriteAt(zeros[:end-from], from); err != nil {
		a.noSpace = true
		l.needsTruncation = h.log.Truncate(size) != nil
		end = 0
	}
	a.end = end
}

// truncateZeroPadding truncates the zeros before the segment is rolled. It does so durably, because recovery may trust
// the size of a segment that isn't the last one. The caller holds mu.
func (l *Log) truncateZeroPadding(s *segment) error {
	held.Check(&l.mu)
	if s.padding.end == 0 {
		return nil
	}
	// A sync may be in progress, and the operating system reports a failed write only once per open file.
	f, err := s.openFile(suffixLog, os.O_RDWR)
	if err != nil {
		return l.fail("closing a segment", err)
	}
	defer func() { _ = f.Close() }()
	if err := truncateDurably(f, s.size.Load()); err != nil {
		return l.syncError([]*segment{s}, err)
	}
	s.padding.end = 0
	return nil
}

// EndsWithZeroPadding reports whether a .log file of size bytes contains only preallocated zeros from pos on, where the
// caller has found zeros. If a broker is running, some of them may have been overwritten with batches by now.
func EndsWithZeroPadding(f vfs.File, pos, size int64) (bool, error) {
	if size%diskPage != 0 || size-pos > maxZeroPadding {
		return false, nil
	}
	b := make([]byte, size-pos)
	err := vfs.ReadFull(f, b, pos)
	isPadding := err == nil && allZero(b)
	if err == nil && !isPadding {
		// A log grows without gaps: if these are new batches, one of them begins at pos by now.
		b = b[:min(len(b), batch.HeaderSize)]
		err = vfs.ReadFull(f, b, pos)
		isPadding = err == nil && !allZero(b)
	}
	if errors.Is(err, vfs.ErrShortRead) { // the file was truncated in the meantime
		err = nil
	}
	return isPadding, err
}
