package inspect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// logScan reads the batches of a .log file, and skips corrupt parts.
type logScan struct {
	file vfs.File
	// base is the segment's base offset; -1 if unknown. next is the smallest valid offset for the next batch.
	base, next int64
	size       int64
	// searchBudget is the number of bytes that may still be searched after corrupt batches. It keeps the work linear in
	// the size of the file.
	searchBudget int64
	// allowsPadding reports whether the file may end with zero padding if its batches end at offset next. If it is nil,
	// the file may.
	allowsPadding func(next int64) (bool, error)
	// rereadAt is the latest position that was read a second time, or -1.
	rereadAt int64
}

// scanned is a batch, or a position that has no valid batch.
type scanned struct {
	pos    int64
	header batch.Header
	// hasHeader is set if the header and size are plausible, so that the batch can be shown. badCRC is set if the checksum
	// is wrong.
	hasHeader, badCRC bool
	// bad is the reason why recovery would truncate the log here; nil for a good batch.
	bad error
	// resume is the position of the next batch after a bad one, or the end of the file if there is none.
	resume int64
	// foundBy describes how the resume position was found.
	foundBy string
}

func (s *scanned) size() int64 { return int64(s.header.Size()) }

// newLogScan scans the first size bytes of a file.
func newLogScan(f vfs.File, base, size int64) *logScan {
	return &logScan{file: f, base: base, next: max(base, 0), size: size, searchBudget: 2*size + resyncChunk,
		rereadAt: -1}
}

// resyncChunk is how many bytes are searched at a time.
const resyncChunk = 1 << 20

// run calls fn for each valid batch and each corrupt position.
func (s *logScan) run(ctx context.Context, fn func(b *scanned) error) error {
	for pos := int64(0); pos < s.size; {
		next, err := s.scanValid(ctx, pos, fn)
		if err != nil {
			return err
		}
		pos = next
	}
	return nil
}

// scanValid reads batches up to the first corrupt one, and returns the position at which to continue.
func (s *logScan) scanValid(ctx context.Context, pos int64, fn func(b *scanned) error) (int64, error) {
	walk := storage.NewBatches(s.file, pos, s.size)
	defer walk.Close()
	for walk.Next() {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		b := &scanned{pos: walk.Position(), header: walk.Header(), hasHeader: true}
		h := &b.header
		ok, err := walk.ValidCRC()
		if err != nil {
			return 0, err
		}
		switch {
		case !ok:
			b.badCRC = true
			b.bad = fmt.Errorf("%w: wrong checksum", storage.ErrInvalidBatch)
		case h.BaseOffset < s.next:
			b.bad = fmt.Errorf("%w: base offset is %d, expected at least %d", storage.ErrInvalidBatch, h.BaseOffset, s.next)
		case s.base >= 0 && h.LastOffset()-s.base > storage.MaxRelativeOffset:
			b.bad = fmt.Errorf("%w: offset %d is too far above the segment's base offset to be indexed", storage.ErrInvalidBatch,
				h.LastOffset())
		}
		if b.bad == nil {
			s.next = h.NextOffset()
			if err := fn(b); err != nil {
				return 0, err
			}
			continue
		}
		after := b.pos + b.size()
		if !b.badCRC {
			// The batch is intact except for its offset, so expect the following batches to continue from that unexpected
			// offset.
			b.resume, b.foundBy = after, "the following batch"
			if s.base < 0 || h.LastOffset()-s.base <= storage.MaxRelativeOffset {
				s.next = h.NextOffset()
			}
		} else {
			if changed, err := s.hasChangedAt(b.pos); changed || err != nil {
				return b.pos, err
			}
			s.searchBudget -= b.size()
			if err := s.findNext(ctx, b, after); err != nil {
				return 0, err
			}
		}
		return b.resume, fn(b)
	}
	err := walk.Err()
	if err == nil {
		return s.size, nil
	}
	if !errors.Is(err, storage.ErrTornBatch) && !errors.Is(err, storage.ErrZeroedBatch) &&
		!errors.Is(err, storage.ErrInvalidBatch) {
		return 0, err
	}
	if errors.Is(err, storage.ErrZeroedBatch) {
		if isPadding, err := s.isPaddingAt(walk.Position()); isPadding || err != nil {
			return s.size, err
		}
	}
	if changed, err := s.hasChangedAt(walk.Position()); changed || err != nil {
		return walk.Position(), err
	}
	b := &scanned{pos: walk.Position(), bad: err}
	if err := s.findNext(ctx, b, -1); err != nil {
		return 0, err
	}
	return b.resume, fn(b)
}

// findNext sets b.resume to the position of the next valid batch after an invalid one. It first tries the position
// declared, which is where the invalid batch ends according to its length field, or -1 if that is unknown.
func (s *logScan) findNext(ctx context.Context, b *scanned, declared int64) error {
	if declared == s.size {
		b.resume, b.foundBy = s.size, "the end of the file"
		return nil
	}
	if declared >= 0 {
		ok, err := s.goodAt(declared)
		if err != nil {
			return err
		}
		if ok {
			b.resume, b.foundBy = declared, "the following batch"
			return nil
		}
	}
	at, how, err := s.search(ctx, b.pos+1)
	b.resume, b.foundBy = at, how
	return err
}

// search finds the first valid batch at or after pos.
func (s *logScan) search(ctx context.Context, pos int64) (at int64, how string, err error) {
	const magicAt = 16
	buf := make([]byte, min(resyncChunk, max(s.size-pos, 0))+batch.HeaderSize)
	for from := pos; from+batch.HeaderSize <= s.size; {
		if err := ctx.Err(); err != nil {
			return 0, "", err
		}
		if s.searchBudget <= 0 {
			return s.size, "no valid batch: too much corruption to search further", nil
		}
		if from-pos > maxResyncBytes {
			return s.size, fmt.Sprintf("no valid batch within %s; the rest of the file wasn't read",
					progress.Bytes(maxResyncBytes)),
				nil
		}
		b := buf[:min(int64(len(buf)), s.size-from)]
		if n, err := s.file.ReadAt(b, from); n < len(b) {
			if err == nil || errors.Is(err, io.EOF) {
				return s.size, "no valid batch: the file was truncated while it was being read", nil
			}
			return 0, "", err
		}
		s.searchBudget -= int64(len(b))
		starts := len(b) - batch.HeaderSize + 1
		for i := 0; i < starts; i++ {
			skip := bytes.IndexByte(b[i+magicAt:starts+magicAt], batch.Magic)
			if skip < 0 {
				break
			}
			i += skip
			if !s.plausible(b[i:i+batch.HeaderSize], s.size-from-int64(i)) {
				continue
			}
			ok, err := s.goodAt(from + int64(i))
			if err != nil {
				return 0, "", err
			}
			if ok {
				return from + int64(i), "searching", nil
			}
			if s.searchBudget <= 0 {
				break
			}
		}
		from += int64(starts)
	}
	return s.size, "no valid batch up to the end of the file", nil
}

// plausible reports whether a header could belong to the next batch of this log.
func (s *logScan) plausible(b []byte, left int64) bool {
	h, err := batch.ParseHeader(b)
	const known = 0x7f // the attribute bits that are in use
	return err == nil && storage.CheckStoredHeader(&h, left, b) == nil && h.Attributes&^known == 0 && h.Codec().Valid() &&
		h.NumRecords >= 0 &&
		h.BaseOffset >= s.next && (s.base < 0 || h.LastOffset()-s.base <= storage.MaxRelativeOffset)
}

// goodAt reports whether there is a complete batch with a correct checksum at pos.
func (s *logScan) goodAt(pos int64) (bool, error) {
	walk := storage.NewBatches(s.file, pos, s.size)
	defer walk.Close()
	if !walk.Next() {
		return false, nil
	}
	h := walk.Header()
	s.searchBudget -= int64(h.Size())
	if s.searchBudget < 0 {
		return false, nil
	}
	return walk.ValidCRC()
}

// readBatch reads a whole batch, if it isn't larger than the limit.
func readBatch(f vfs.File, b *scanned, limit int) ([]byte, error) {
	if b.size() > int64(limit) {
		return nil, fmt.Errorf("a batch of %s exceeds the read limit of %s", progress.Bytes(b.size()),
			progress.Bytes(int64(limit)))
	}
	buf := make([]byte, b.size())
	if n, err := f.ReadAt(buf, b.pos); n < len(buf) {
		return nil, fmt.Errorf("only %d of the batch's %d bytes could be read: %w", n, len(buf), err)
	}
	return buf, nil
}
