package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/kbroker/kbroker/storage/vfs"
)

// A read narrows down step by step: readRequest.from takes a view of the log, fromView picks the segment, fromSegment
// stays clear of its damage, and fromFile finds the bytes with the offset index (segment_search.go). The result refers
// to these bytes in the file.

func noRelease() {}

// Read returns whole batches from one segment, starting with the first batch that ends at or after offset, and ending
// before upTo. Their total size is at most maxBytes, except that if atLeastOne is set, the first batch is returned even
// if it is larger. The chunks reference the stored bytes without copying them, and stay valid until Release. An empty
// result has no chunks. ErrOffsetOutOfRange means that offset is below the log start offset or beyond the log end
// offset (rules FETCH-01, FETCH-03 to FETCH-06, FETCH-13 and FETCH-33 in kafka-rules.md).
//
// A read never skips damage (see Integrity): it ends before the damaged offsets, and a read at those fails with
// ErrDamaged. Backups and repairs need that; Fetch requests use ReadAsConsumer and ReadAsFollower.
//
// To continue without skipping records, read at Records.Next. If upTo lies within a batch, that batch isn't returned
// and Next is upTo; a read at that offset returns the whole batch.
//
// Read takes no lock, except to wait for a concurrent truncation of the data that it reads. It also works on an offline
// log.
func (l *Log) Read(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	return readRequest{who: copier, offset: offset, upTo: upTo, maxBytes: maxBytes, atLeastOne: atLeastOne}.from(l)
}

// ReadAsBackup is like Read. If the log ends in an accepted loss, it returns a placeholder, which shows that nothing
// else is missing.
func (l *Log) ReadAsBackup(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	records, err := l.Read(offset, upTo, maxBytes, atLeastOne)
	if err == nil && records.Bytes == 0 {
		return l.ReadAsConsumer(offset, upTo, maxBytes, atLeastOne)
	}
	return records, err
}

// ReadAsConsumer serves a consumer's fetch. It is like Read, but skips recorded losses (see Loss), and reads valid
// batches even if other replicas differ. If a loss reaches up to upTo, it returns a placeholder. Without that, the
// reader would never arrive at the end of the log.
func (l *Log) ReadAsConsumer(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	return readRequest{who: consumer, offset: offset, upTo: upTo, maxBytes: maxBytes, atLeastOne: atLeastOne}.from(l)
}

// ReadAsFollower serves a follower's fetch. It is like ReadAsConsumer, but fails at offsets where other replicas have
// different batches.
func (l *Log) ReadAsFollower(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	return readRequest{who: follower, offset: offset, upTo: upTo, maxBytes: maxBytes, atLeastOne: atLeastOne}.from(l)
}

// reader determines which damage stops a read.
type reader int

const (
	// A copier stops at all damage.
	copier reader = iota
	// A follower skips recorded losses. It stops where other replicas differ, so that it doesn't spread the difference.
	follower
	// A consumer skips recorded losses, and reads valid batches even if other replicas differ.
	consumer
)

// readRequest has the parameters of Read.
type readRequest struct {
	who                    reader
	offset, upTo, maxBytes int64
	atLeastOne             bool
}

func (q readRequest) from(l *Log) (r Records, err error) {
	q.maxBytes = max(q.maxBytes, 0)
	err = l.withView(func(v *view) (err error) {
		r, err = q.fromView(l, v)
		return err
	})
	return r, err
}

// withView calls fn with the current view. If fn fails because files were concurrently removed or truncated, withView
// retries with the new view. The caller may hold mu.
func (l *Log) withView(fn func(v *view) error) error {
	for {
		since := l.segments.generation()
		v := l.segments.current()
		err := fn(v)
		if err == nil {
			return nil
		}

		if l.segments.changedSince(since) {
			// The error is then irrelevant. Wait for the truncation, which holds mu until it has completed or taken the log
			// offline.
			l.mu.Lock()
			l.mu.Unlock() //nolint:staticcheck // the lock is taken only to wait for its holder
			continue
		}
		fileGone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrClosed)
		if fileGone && v != l.segments.current() {
			continue
		}

		// After a truncation that failed halfway, the view references removed files. The log is then already offline, and the
		// read error must not be reported as a failure of the data directory.
		if l.Err() == nil && errors.Is(err, ErrStorage) && DiskFailed(err) {
			l.failDisk(err)
		}
		return err
	}
}

func (q readRequest) fromView(l *Log, v *view) (Records, error) {
	if q.offset < v.start || q.offset > v.leo {
		return Records{}, fmt.Errorf("%w: offset %d is outside the range [%d, %d] of %s", ErrOffsetOutOfRange, q.offset,
			v.start, v.leo, l.name)
	}
	q.upTo = min(q.upTo, v.leo)
	wantsNothing := q.maxBytes == 0 && !q.atLeastOne
	if q.offset >= q.upTo || wantsNothing {
		return q.nothing(), nil
	}

	// The offset may lie in an offset gap at the end of a segment. In that case, continue with the next segment.
	for i := v.floor(q.offset); i < len(v.segments) && v.segments[i].base < q.upTo; i++ {
		if r, found, err := q.fromSegment(v, i); found || err != nil {
			return r, err
		}
	}

	endsInLoss := q.who != copier && l.integrity.IsLost(OffsetRange{Start: q.upTo - 1, End: q.upTo})
	// A repair from a compacted copy can leave a gap at the log end. A follower must reach that end to join the ISR.
	endsInGap := q.who == follower && q.upTo == v.leo && v.segments[v.floor(v.leo-1)].mayHaveGaps()
	if endsInLoss || endsInGap {
		return l.Placeholder(q.upTo - 1), nil
	}
	return q.nothing(), nil
}

// nothing returns the result without batches.
func (q readRequest) nothing() Records { return Records{Next: q.offset, Release: noRelease} }

// fromSegment reads from segment i. found is false if the segment has no batch between offset and upTo. If the first
// such batch exceeds maxBytes, found is true although the result may be empty.
func (q readRequest) fromSegment(v *view, i int) (r Records, found bool, err error) {
	s := v.segments[i]
	s.markRead()

	damage := s.badExtents() // nil in an intact segment
	if q.who == consumer {
		damage = s.holes()
	}
	for _, bad := range damage {
		if bad.End <= max(q.offset, s.base) {
			continue
		}
		if bad.Start > q.offset { // the read ends where the damage begins
			if r, found, err := q.fromPrefix(s, bad.pos, bad.Start); found || err != nil {
				return r, found, err
			}
			if bad.Start >= q.upTo {
				return Records{}, false, nil
			}
		}

		maySkip := q.who != copier && s.log.integrity.IsLost(bad.OffsetRange)
		if !maySkip {
			return Records{}, false, s.log.damagedError(bad.OffsetRange)
		}
		q.offset = bad.End
		if q.offset >= min(q.upTo, v.endOf(i)) {
			return Records{}, false, nil
		}
	}

	return q.fromPrefix(s, v.sizeOf(i), v.endOf(i))
}

// fromPrefix is like fromSegment, for the part of s that ends at position size and at endOffset.
func (q readRequest) fromPrefix(s *segment, size, endOffset int64) (r Records, found bool, err error) {
	if size == 0 {
		return Records{}, false, nil
	}
	h, err := s.acquire()
	if err != nil {
		return Records{}, false, s.readError(err)
	}

	r, found, err = q.fromFile(s, h, size, endOffset)
	if err != nil {
		h.unref()
		return Records{}, false, s.readError(err)
	}
	if len(r.Chunks) == 0 {
		h.unref()
		return r, found, nil
	}
	return h.handOut(r), true, nil
}

// fromFile is like fromPrefix, with the segment's file open. It leaves it to the caller to set Release for the chunks.
func (q readRequest) fromFile(s *segment, h *handle, size, endOffset int64) (r Records, found bool, err error) {
	span, found, err := q.findOffsets(s, h, size, endOffset)
	if err != nil || !found {
		return Records{}, false, err
	}

	if span.bytes() > q.maxBytes {
		if err := q.limitToMaxBytes(s, h, size, &span); err != nil {
			return Records{}, false, err
		}
		if span.bytes() <= 0 {
			return q.nothing(), true, nil
		}
	}
	if s.integrity().mustVerifyRead(q.offset, span) {
		if err := s.limitToValid(h, size, OffsetRange{Start: q.offset, End: endOffset}, &span); err != nil {
			return Records{}, false, err
		}
	}

	chunks, err := h.log.Chunks(make([]vfs.Chunk, 0, 1), span.pos, span.bytes())
	if err != nil {
		return Records{}, false, err
	}
	s.hints.add(&hint{offset: q.offset, maxBytes: q.maxBytes, readSpan: span})
	return Records{Chunks: chunks, Bytes: span.bytes(), Next: span.nextOffset,
		MayHaveEmptyBatches: s.mayHaveEmptyBatches()}, true, nil
}

// readSpan is the part of a .log file that a read returns: whole batches from position pos up to position end.
type readSpan struct {
	pos, end int64
	// nextOffset is where the next read continues. The first batch that ends at or after it starts at end.
	nextOffset int64
	// bounded is true if the span ends because of maxBytes, and false if it ran out of data.
	bounded bool
}

func (r readSpan) bytes() int64 { return r.end - r.pos }

// findOffsets returns the span of all batches between offset and upTo. found is false if there are none.
func (q readRequest) findOffsets(s *segment, h *handle, size, endOffset int64) (span readSpan, found bool, err error) {
	pos, err := s.position(h, size, q.offset)
	if err != nil || pos >= size {
		return readSpan{}, false, err
	}
	if pos == 0 {
		if err := s.checkFirstOffset(h); err != nil {
			return readSpan{}, false, err
		}
	}

	if q.upTo >= endOffset {
		return readSpan{pos: pos, end: size, nextOffset: endOffset}, true, nil
	}
	end, err := s.position(h, size, q.upTo)
	if err != nil || end <= pos {
		return readSpan{}, false, err
	}
	return readSpan{pos: pos, end: end, nextOffset: q.upTo}, true, nil
}

// limitToMaxBytes shortens a span to the whole batches that fit into maxBytes (FETCH-03), which may be none.
func (q readRequest) limitToMaxBytes(s *segment, h *handle, size int64, span *readSpan) (err error) {
	span.bounded = true

	// An earlier read may have found the end already, but with atLeastOne it may have exceeded maxBytes.
	earlier := s.hints.findBounded(span.pos, q.maxBytes)
	if earlier != nil && earlier.end <= span.end && (q.atLeastOne || earlier.bytes() <= q.maxBytes) {
		span.end, span.nextOffset = earlier.end, earlier.nextOffset
		return nil
	}

	span.end, span.nextOffset, err = s.lastWithin(h, size, span.pos, span.end, q.maxBytes, q.atLeastOne)
	return err
}

// limitToValid verifies the batches of a span, which must end within the given offsets, and shortens it to the valid
// prefix. It returns an error if the first batch is invalid.
func (s *segment) limitToValid(h *handle, size int64, offsets OffsetRange, span *readSpan) error {
	if err := s.checkSums(h, size); err != nil {
		return err
	}
	validEnd, nextOffset, err := s.validPrefix(h, span.pos, span.end, size, offsets)
	if err != nil {
		return err
	}
	if validEnd == span.pos {
		return fmt.Errorf("%w at position %d", ErrInvalidBatch, span.pos)
	}

	s.markRangeVerified(verifiedRange{bytes: byteRange{from: span.pos, end: validEnd},
		offsets: OffsetRange{Start: offsets.Start, End: nextOffset}})
	if validEnd < span.end {
		*span = readSpan{pos: span.pos, end: validEnd, nextOffset: nextOffset}
	}
	return nil
}

// readError classifies the error of a read: damage to this segment, or a failure of the storage.
func (s *segment) readError(err error) error {
	l := s.log
	if errors.Is(err, ErrClosed) {
		return ErrClosed
	}
	if isInvalidBatch(err) || s.isDamage(err) || s.fileVanished(err) {
		s.markSuspect()
		return fmt.Errorf("%w: %s segment %d: %w", ErrDamaged, l.name, s.base, err)
	}
	return fmt.Errorf("%w: reading segment %d of %s: %w", ErrStorage, s.base, l.name, err)
}

// fileVanished reports whether err means that another program has removed or shortened the .log file of s. That is
// damage to one log, and no failure of the disk, as long as the partition's directory is still there.
func (s *segment) fileVanished(err error) bool {
	l := s.log
	removedOrShortened := errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrShortRead)
	if !removedOrShortened || l.manifest.Disabled() {
		return false
	}
	if s.deletedByLog() || l.Err() != nil {
		return false
	}
	_, err = l.fs.Stat(l.Dir())
	return err == nil
}
