package storage

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"os"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// jitter returns a deterministic per-segment delay below limit (segment.jitter.ms). It keeps logs that were created at
// the same time from all rolling their segments at the same time.
func (l *Log) jitter(base, limit int64) int64 {
	if limit <= 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%v/%d", l.tp, base) // writing to a hash never fails
	return int64(h.Sum64()>>1) % limit
}

// rollDue reports whether the active segment must be rolled before appending a batch of size bytes that ends at
// lastOffset (Kafka's LogSegment.shouldRoll; LOG-05, LOG-07).
func (l *Log) rollDue(v *view, cfg *LogConfig, now, timestamp, lastOffset int64, size int) bool {
	s := v.active()
	if lastOffset-s.base > math.MaxInt32 { // the indexes store offsets relative to the base offset, in 32 bits
		return true
	}
	if v.size == 0 {
		return false
	}
	if v.size+int64(size) > int64(cfg.SegmentBytes) {
		return true
	}

	if index := s.index.Load(); index != nil && index.isFull(cfg) {
		return true
	}
	return l.outlivesSegmentMillis(s, cfg, now, timestamp)
}

// isFull reports whether the offset index or the time index has reached segment.index.bytes.
func (x *segmentIndex) isFull(cfg *LogConfig) bool {
	offsetIndexFull := x.numOffsets() >= cfg.SegmentIndexBytes/offsetEntrySize
	timeIndexFull := x.numTimes() >= cfg.SegmentIndexBytes/timeEntrySize-1 // the roll adds a last entry
	return offsetIndexFull || timeIndexFull
}

// outlivesSegmentMillis reports whether a batch with that timestamp is too late for a segment. The caller holds mu.
func (l *Log) outlivesSegmentMillis(s *segment, cfg *LogConfig, now, timestamp int64) bool {
	maxAge := cfg.maxSegmentMillis() - l.jitter(s.base, min(cfg.SegmentJitterMillis, cfg.SegmentMillis))
	return s.age(now, timestamp) > maxAge
}

// age returns a segment's age in milliseconds, for time-based rolling. The age is the new batch's timestamp minus that
// of the segment's first batch. If either batch has no timestamp, it is the time since the segment was created.
func (s *segment) age(now, timestamp int64) int64 {
	if s.firstMillis == noTimestamp {
		s.readFirstMillis()
	}
	if s.firstMillis >= 0 && timestamp >= 0 {
		return timestamp - s.firstMillis
	}
	return now - s.createdMillis
}

// readFirstMillis reads the timestamp of the segment's first batch, and caches it in firstMillis.
func (s *segment) readFirstMillis() {
	h, err := s.acquire()
	if err != nil {
		return // skip rolling by time for now; if the error persists, the append fails
	}
	defer h.unref()
	w := s.newWalker(h, 0, s.size.Load())
	defer w.close()
	if w.next() {
		s.firstMillis = w.header.MaxTimestamp
	}
}

// roll closes the active segment and starts a new one at base. base is normally the log end offset. It is the next
// batch's base offset if that batch is too far ahead for the 32-bit relative offsets of an index. After an error the
// log is unchanged. The caller holds mu.
func (l *Log) roll(now, base int64) error {
	held.Check(&l.mu)
	v := l.segments.current()
	old := v.active()
	if v.size == 0 && old.base == base {
		return nil
	}
	if err := l.repairBeforeAppend(); err != nil {
		return err
	}

	// A closed segment's indexes are complete in their files.
	if _, err := old.currentIndex(); err != nil {
		return l.fail("closing a segment", err)
	}
	if err := old.flushIndexes(true); err != nil {
		return l.fail("closing a segment", err)
	}
	if err := old.flushTxns(); err != nil {
		return l.fail("closing a segment", err)
	}

	// Truncation and recovery rebuild the producer state from the snapshot at a segment's base offset.
	if err := l.saveSnapshot(); err != nil {
		return l.fail("writing a producer snapshot", err)
	}
	return l.startSegment(now, base)
}

// rollForDeletion rolls an active segment that is about to be deleted. If the disk has no space for that segment's last
// index entries or the producer snapshot, they stay in memory: a new, empty segment needs no block. A crash before the
// next snapshot then forgets the producers of the deleted records. The caller holds mu.
func (l *Log) rollForDeletion(now int64) error {
	end := l.segments.current().leo
	if err := l.roll(now, end); !errors.Is(err, ErrNoSpace) {
		return err
	}
	if err := l.repairBeforeAppend(); err != nil {
		return err
	}
	return l.startSegment(now, end)
}

// startSegment is the last step of a roll: it makes a new segment at base the active one. The caller holds mu.
func (l *Log) startSegment(now, base int64) error {
	old := l.segments.current().active()
	if err := l.truncateZeroPadding(old); err != nil {
		return err
	}
	s, err := l.createSegment(base, now)
	if err != nil {
		return l.fail("creating a segment", err)
	}

	l.segments.roll(s)
	old.trimFiles()
	old.durability.timesUnsynced.Store(true)
	old.listAsUnsynced(base)
	return nil
}

// trimFiles releases the memory that the files of a closed in-memory segment keep for further appends.
func (s *segment) trimFiles() {
	for _, suffix := range segmentFiles {
		vfs.Trim(s.log.fs, s.path(suffix))
	}
}

// createSegment creates an empty segment and its .log file. The caller holds mu.
func (l *Log) createSegment(base, now int64) (*segment, error) {
	held.Check(&l.mu)
	s := newSegment(l, base)
	s.setCreated(now)
	s.markWritten(now)
	s.txns.known.Store(noTxns)
	s.setEmpty()
	if _, err := s.open(os.O_RDWR | os.O_CREATE | os.O_TRUNC); err != nil {
		return nil, err
	}
	l.dirUnsynced = true
	return s, nil
}

// setEmpty initializes the index of a segment without batches.
func (s *segment) setEmpty() {
	s.index.Store(&segmentIndex{lastTime: noTimestamp})
	s.maxTime.Store(&timeEntry{timestamp: noTimestamp, rel: -1})
}

// currentIndex returns a segment's index, loading it if necessary.
func (s *segment) currentIndex() (*segmentIndex, error) {
	if x := s.index.Load(); x != nil {
		return x, nil
	}
	h, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer h.unref()
	return s.loadIndex(h)
}
