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
	// paddingStep is the granularity of the zero padding: the padding ends at a multiple of it.
	paddingStep = 64 << 10
	// maxZeroPadding is the maximum number of zero bytes after a file's last batch.
	maxZeroPadding = 2 * paddingStep
	// maxPaddedAppend is the size of the largest append that triggers zero padding. For larger appends, padding saves
	// little, because the sync takes long anyway.
	maxPaddedAppend = paddingStep / 4
	// A segment is padded only if it is synced at least frequentSyncCount times within frequentSyncMillis.
	frequentSyncCount  = 32
	frequentSyncMillis = 1000
	// diskPage is the page size. The size of a padded file is a multiple of it, even if a power loss interrupted the
	// write.
	diskPage = 4096
)

var zeros [maxZeroPadding]byte

// zeroPadding tracks the zeros that are preallocated after an active segment's last batch to make syncs cheaper (see
// Appending in the package comment). All fields except syncs are guarded by Log.mu.
type zeroPadding struct {
	syncs atomic.Int64 // number of times the file was synced
	end   int64        // position where the padding ends, or 0 if there is no padding
	// Syncs are counted in time windows. The current window started at sinceMillis, when the sync count was sinceSyncs.
	// The field often records whether the file was synced frequently in the previous window.
	sinceMillis, sinceSyncs int64
	often                   bool
	noSpace                 bool // padding failed for lack of space
}

// syncedOften reports whether the segment was synced frequently in the current or previous window.
func (p *zeroPadding) syncedOften(now int64) bool {
	syncs := p.syncs.Load()
	enough := syncs-p.sinceSyncs >= frequentSyncCount
	elapsedMillis := now - p.sinceMillis
	if elapsedMillis < frequentSyncMillis {
		return p.often || enough
	}

	// Start the next window.
	p.often = enough && elapsedMillis < 2*frequentSyncMillis
	p.sinceMillis, p.sinceSyncs = now, syncs
	return p.often
}

// writeZeroPadding pads the active segment, if necessary, before parts are appended to it. It returns no error, because
// the append also works without padding. The caller holds mu.
func (l *Log) writeZeroPadding(s *segment, h *handle, parts [][]byte) {
	held.Check(&l.mu)
	padding := &s.padding
	if padding.syncs.Load() == 0 || padding.noSpace {
		return
	}

	appendBytes := 0
	for _, part := range parts {
		appendBytes += len(part)
	}
	size := s.size.Load()
	sizeAfter := size + int64(appendBytes)
	alreadyPadded := sizeAfter <= padding.end
	if alreadyPadded || appendBytes > maxPaddedAppend || !padding.syncedOften(l.nowMillis) {
		return
	}

	// The padding ends at the multiple of paddingStep that is closest to one step after this append.
	end := (sizeAfter + paddingStep + paddingStep/2) / paddingStep * paddingStep
	if end > int64(l.cfg.Load().SegmentBytes) {
		return
	}
	from := max(size, padding.end)
	if _, err := h.log.WriteAt(zeros[:end-from], from); err != nil {
		padding.noSpace = true
		l.needsTruncation = h.log.Truncate(size) != nil
		padding.end = 0
		return
	}
	padding.end = end
}

// truncateZeroPadding removes the padding before the segment is rolled. The truncation is synced, because recovery
// expects padding only in the last segment. The caller holds mu.
func (l *Log) truncateZeroPadding(s *segment) error {
	held.Check(&l.mu)
	if s.padding.end == 0 {
		return nil
	}
	// Use a separate descriptor: a sync may be in progress, and the kernel reports a failed write only once per open file.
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

// EndsWithZeroPadding reports whether a .log file of size bytes contains only zero padding from pos on. The caller must
// have found zeros at pos. If a running broker has overwritten some of the padding with batches since then, the
// function still returns true.
func EndsWithZeroPadding(f vfs.File, pos, size int64) (bool, error) {
	if size%diskPage != 0 || size-pos > maxZeroPadding {
		return false, nil
	}
	b := make([]byte, size-pos)
	err := vfs.ReadFull(f, b, pos)
	isPadding := err == nil && allZero(b)
	if err == nil && !isPadding {
		// A log grows without gaps, so if the non-zero bytes are new batches, a batch must now start at pos.
		b = b[:min(len(b), batch.HeaderSize)]
		err = vfs.ReadFull(f, b, pos)
		isPadding = err == nil && !allZero(b)
	}
	if errors.Is(err, vfs.ErrShortRead) { // the file was truncated in the meantime
		err = nil
	}
	return isPadding, err
}
