package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"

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

// position returns the position of the first batch that ends at or after offset, or size if there is no such batch.
func (s *segment) position(h *handle, size, offset int64) (int64, error) {
	if offset <= s.base {
		return 0, nil
	}
	if pos, ok := s.hints.position(offset); ok && pos <= size {
		return pos, nil
	}
	var found int64
	err := s.withIndex(h, func(x *segmentIndex) error {
		e, ok, err := s.floorOffset(h, x,
			func(e offsetEntry) bool { return s.base+int64(e.rel) <= offset && int64(e.pos) < size })
		if err != nil {
			return err
		}
		w := s.newWalker(h, int64(e.pos), size)
		defer w.close()
		after := s.base
		for first := ok; w.next(); first = false {
			if first && w.header.LastOffset() != s.base+int64(e.rel) {
				return errIndexCorrupt
			}
			if first {
				after = w.header.BaseOffset
			}
			if err := w.checkBaseOffset(after); err != nil {
				return err
			}
			if w.header.LastOffset() >= offset {
				break
			}
			after = w.header.NextOffset()
		}
		if w.err != nil && w.pos == int64(e.pos) && ok {
			return errIndexCorrupt
		}
		found = w.pos
		return w.err
	})
	return found, err
}

// lastWithin finds the last batch that ends within maxBytes of pos, and not beyond the file position given by limit. It
// returns the file position after that batch (end), and the offset at which to continue reading (next). That offset is
// greater than the batch's last offset, and at most the base offset of the following batch.
func (s *segment) lastWithin(h *handle, size, pos, limit, maxBytes int64, atLeastOne bool) (end, next int64,
	err error) {
	bound := min(pos+maxBytes, limit)
	err = s.withIndex(h, func(x *segmentIndex) error {
		e, ok, err := s.floorOffset(h, x, func(e offsetEntry) bool { return int64(e.pos) <= bound && int64(e.pos) < size })
		if err != nil {
			return err
		}
		ok = ok && int64(e.pos) > pos
		from := pos
		if ok {
			from = int64(e.pos)
		}
		w := s.newWalker(h, from, limit)
		defer w.close()
		end, next = from, math.MinInt64
		for first := true; w.next(); first = false {
			if first && ok && w.header.LastOffset() != s.base+int64(e.rel) {
				return errIndexCorrupt
			}
			if w.pos+w.size > bound && !(atLeastOne && w.pos == pos) {
				if next == math.MinInt64 {
					next = w.header.BaseOffset
				}
				return nil
			}
			end, next = w.pos+w.size, w.header.NextOffset()
		}
		if w.err != nil && w.pos == from && ok {
			return errIndexCorrupt
		}
		return w.err
	})
	return end, next, err
}

// withIndex calls fn with the segment's index. If the index doesn't match the .log file, it calls fn again with a
// rebuilt index. If that fails too, it calls fn with an empty index, so that fn scans the segment from its start.
func (s *segment) withIndex(h *handle, fn func(x *segmentIndex) error) error {
	x, err := s.loadIndex(h)
	if err != nil {
		return err
	}
	err = fn(x)
	if err == nil || !mayBeIndexError(err) {
		return err
	}
	if y, rerr := s.reindex(h, x, err); rerr == nil {
		if err = fn(y); err == nil || !mayBeIndexError(err) {
			return err
		}
	}
	return fn(&segmentIndex{lastTime: noTimestamp})
}

func mayBeIndexError(err error) bool {
	return errors.Is(err, errIndexCorrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrClosed) ||
		errors.Is(err, vfs.ErrShortRead)
}

// reindex rebuilds x, the index of a closed segment, after x was found not to match the .log file. It never rebuilds
// the active segment's index, which is guarded by Log.mu and was checked at startup.
func (s *segment) reindex(h *handle, x *segmentIndex, cause error) (*segmentIndex, error) {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if now := s.index.Load(); now != x {
		return now, nil
	}
	if s == s.log.view.Load().active() {
		return nil, errIndexCorrupt
	}
	y, err := s.rebuildIndexes(h, cause)
	if err != nil {
		return nil, err
	}
	s.index.Store(y)
	return y, nil
}
