package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/kbroker/kbroker/storage/vfs"
)

func noRelease() {}

// Read returns whole batches from one segment, starting with the first batch that ends at or after offset, and ending
// before upTo. Their total size is at most maxBytes, except that if atLeastOne is set, the first batch is returned even
// if it is larger. The chunks reference the stored bytes without copying them, and stay valid until Release. An empty
// result has no chunks. ErrOffsetOutOfRange means that offset is below the log start offset or beyond the log end
// offset (rules FETCH-01, FETCH-03 to FETCH-06, FETCH-13 and FETCH-33 in kafka-rules.md).
//
// A read never skips damage (see Damaged): it ends before the damaged offsets, and a read at those fails with
// ErrDamaged.
//
// To continue without skipping records, read at Records.Next. If upTo lies within a batch, that batch isn't returned
// and Next is upTo; a read at that offset returns the whole batch.
//
// Read takes no lock, except to wait for a concurrent truncation of the data that it reads. It also works on an offline
// log.
func (l *Log) Read(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	return readRequest{copier, offset, upTo, maxBytes, atLeastOne}.from(l)
}

// ReadAsConsumer is like Read, but skips recorded losses, and reads valid batches even if other replicas differ. If a
// loss reaches up to upTo, it returns a placeholder. Without that, the reader would never arrive at the end of the log.
func (l *Log) ReadAsConsumer(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	return readRequest{consumer, offset, upTo, maxBytes, atLeastOne}.from(l)
}

// ReadAsFollower is like ReadAsConsumer, but fails at offsets where other replicas have different batches.
func (l *Log) ReadAsFollower(offset, upTo, maxBytes int64, atLeastOne bool) (Records, error) {
	return readRequest{follower, offset, upTo, maxBytes, atLeastOne}.from(l)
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
		truncationSeq := l.truncationSeq.Load()
		v := l.view.Load()
		err := fn(v)
		if err == nil {
			return nil
		}
		if truncationSeq%2 != 0 || truncationSeq != l.truncationSeq.Load() {
			// A truncation ran during fn, so fn's error is irrelevant. Wait for the truncation, which holds mu until it has
			// completed or taken the log offline.
			l.mu.Lock()
			l.mu.Unlock() //nolint:staticcheck // the lock is taken only to wait for its holder
			continue
		}
		if v != l.view.Load() && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrClosed)) {
			continue
		}
		// After a truncation that failed halfway, the view references removed files. The log is then already offline, and the
		// read error must not be reported as a failure of the data directory.
		if l.Err() == nil && errors.Is(err, ErrStorage) && DiskFailed(err) {
			l.dataDir.Load().failed(err)
		}
		return err
	}
}

func (q readRequest) fromView(l *Log, v *view) (Records, error) {
	if q.offset < v.start || q.offset > v.leo {
		return Records{}, fmt.Errorf("%w: offset %d is outside the range [%d, %d] of %s", ErrOffsetOutOfRange, q.offset,
			v.start, v.leo, l.name)
	}
	empty := Records{Next: q.offset, Release: noRelease}
	q.upTo = min(q.upTo, v.leo)
	wantsNothing := q.maxBytes == 0 && !q.atLeastOne
	if q.offset >= q.upTo || wantsNothing {
		return empty, nil
	}
	// The offset may lie in an offset gap at the end of a segment. In that case, continue with the next segment.
	for i := v.floor(q.offset); i < len(v.segments) && v.segments[i].base < q.upTo; i++ {
		r, err := q.fromSegment(v, i)
		if err != nil {
			return Records{}, err
		}
		if r.Release != nil {
			return r, nil
		}
	}
	if q.who != copier && l.losses.Cover(OffsetRange{Start: q.upTo - 1, End: q.upTo}) {
		return l.Placeholder(q.upTo - 1), nil
	}
	return empty, nil
}

// fromSegment reads from segment i. If the segment has no batch between offset and upTo, the result's Release is nil.
func (q readRequest) fromSegment(v *view, i int) (Records, error) {
	s := v.segments[i]
	s.markRead()
	extents := s.badExtents()
	if q.who == consumer {
		extents = s.holes()
	}
	for _, e := range extents {
		if e.End <= max(q.offset, s.base) {
			continue
		}
		if e.Start > q.offset { // the read ends where the damage begins
			if r, err := q.fromPrefix(s, e.pos, e.Start); err != nil || r.Release != nil {
				return r, err
			}
			if e.Start >= q.upTo {
				return Records{}, nil
			}
		}
		if q.who == copier || !s.log.losses.Cover(e.OffsetRange) {
			return Records{}, s.log.damagedError(e.OffsetRange)
		}
		if q.offset = e.End; q.offset >= min(q.upTo, v.endOf(i)) {
			return Records{}, nil
		}
	}
	return q.fromPrefix(s, v.sizeOf(i), v.endOf(i))
}

// fromPrefix is like fromSegment, for the part of s that ends at position size and at offset end.
func (q readRequest) fromPrefix(s *segment, size, end int64) (Records, error) {
	if size == 0 {
		return Records{}, nil
	}
	h, err := s.acquire()
	if err != nil {
		return Records{}, s.readError(err)
	}
	r, err := q.fromFile(s, h, size, end)
	if err != nil || len(r.Chunks) == 0 {
		h.unref()
		if err != nil {
			return Records{}, s.readError(err)
		}
		return r, nil
	}
	return s.handOut(h, r)
}

func (q readRequest) fromFile(s *segment, h *handle, size, end int64) (Records, error) {
	pos, err := s.position(h, size, q.offset)
	if err != nil {
		return Records{}, err
	}
	if pos >= size {
		return Records{}, nil
	}
	if pos == 0 {
		if err := s.checkFirstOffset(h); err != nil {
			return Records{}, err
		}
	}
	limit, next := size, end
	if q.upTo < end {
		if limit, err = s.position(h, size, q.upTo); err != nil {
			return Records{}, err
		}
		next = q.upTo
		if limit <= pos {
			return Records{}, nil
		}
	}
	bounded := limit-pos > q.maxBytes
	if bounded {
		if known := s.hints.findBounded(pos, q.maxBytes); known != nil && known.end <= limit && q.allows(known.end-pos) {
			limit, next = known.end, known.nextOffset
		} else if limit, next, err = s.lastWithin(h, size, pos, limit, q.maxBytes, q.atLeastOne); err != nil {
			return Records{}, err
		}
		if limit <= pos {
			return Records{Next: q.offset, Release: noRelease}, nil
		}
	}
	if s.integrity().mustVerifyRead(pos) {
		if err := s.checkSums(h, size); err != nil {
			return Records{}, err
		}
		valid, after, err := s.validPrefix(h, pos, limit, size, OffsetRange{Start: q.offset, End: end})
		if err != nil {
			return Records{}, err
		}
		if valid == pos {
			return Records{}, fmt.Errorf("%w at position %d", ErrInvalidBatch, pos)
		}
		if valid < limit {
			limit, next, bounded = valid, after, false
		}
	}
	chunks, err := h.log.Chunks(make([]vfs.Chunk, 0, 1), pos, limit-pos)
	if err != nil {
		return Records{}, err
	}
	for i := range chunks {
		chunks[i].Owner = s
	}
	s.hints.add(&hint{offset: q.offset, pos: pos, nextOffset: next, end: limit, maxBytes: q.maxBytes, bounded: bounded})
	return Records{Chunks: chunks, Bytes: limit - pos, Next: next}, nil
}

// allows reports whether the request accepts what an earlier read with the same maxBytes has returned.
func (q readRequest) allows(bytes int64) bool { return q.atLeastOne || bytes <= q.maxBytes }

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
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrShortRead) || l.manifest.Disabled() ||
		s.deleted.Load() || s.renamingForDeletion.Load() || l.Err() != nil {
		return false
	}
	_, err = l.fs.Stat(l.Dir())
	return err == nil
}
