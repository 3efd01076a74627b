package storage

import (
	"errors"

	"github.com/kbroker/kbroker/storage/batch"
)

// timestampNotFound is the result if no record matches.
var timestampNotFound = TimestampOffset{Offset: -1, TimestampMillis: -1, LeaderEpoch: -1}

// errFound is returned by a callback to stop iterating over batches or records. It isn't a failure.
var errFound = errors.New("the search stopped at a match")

// OffsetForTimestamp returns the first record at or after the log start offset whose timestamp is at least
// timestampMillis. It also searches within compressed batches. Timestamps need not be monotonic. If there is no such
// record below upTo, Offset is -1 (rules LOFF-03, LOFF-04 in kafka-rules.md).
func (l *Log) OffsetForTimestamp(timestampMillis, upTo int64) (found TimestampOffset, err error) {
	err = l.withView(func(v *view) error {
		found, err = l.offsetForTimestamp(v, timestampMillis, upTo)
		return err
	})
	return found, err
}

func (l *Log) offsetForTimestamp(v *view, timestampMillis, upTo int64) (TimestampOffset, error) {
	for i := v.floor(v.start); i < len(v.segments); i++ {
		latest, err := v.maxTimeEntry(i)
		if err != nil {
			return timestampNotFound, v.segments[i].readError(err)
		}
		if latest.timestamp < timestampMillis {
			continue
		}
		found, err := v.firstAtOrAfter(i, timestampMillis)
		if err != nil {
			return timestampNotFound, v.segments[i].readError(err)
		}
		for _, r := range v.segments[i].holeOffsets().Minus(l.integrity.Lost()) {
			if r.End > v.start && r.Start < upTo && (found.Offset < 0 || found.Offset > r.Start) {
				return timestampNotFound, l.damagedError(r) // the first match may be among the missing records
			}
		}
		if found.Offset >= 0 {
			if found.Offset >= upTo {
				return timestampNotFound, nil
			}
			return found, nil
		}
	}
	return timestampNotFound, nil
}

// firstAtOrAfter returns the first record of segment i whose timestamp is at least timestampMillis. It ignores records
// below the log start offset.
func (v *view) firstAtOrAfter(i int, timestampMillis int64) (TimestampOffset, error) {
	s, size := v.segments[i], v.sizeOf(i)
	found := timestampNotFound
	if size == 0 {
		return found, nil
	}
	h, err := s.acquire()
	if err != nil {
		return found, err
	}
	defer h.unref()
	// Start at the last time index entry below timestampMillis, because all earlier batches have lower timestamps.
	from := max(v.start, s.base)
	err = s.withIndex(h, func(x *segmentIndex) error {
		e, ok, err := s.floorTime(h, x, timestampMillis)
		if ok {
			from = max(from, s.base+int64(e.rel))
		}
		return err
	})
	if err != nil {
		return found, err
	}
	pos, err := s.position(h, size, from)
	if err != nil {
		return found, err
	}
	w := s.newWalker(h, pos, size)
	defer w.close()
	for w.next() {
		if w.header.MaxTimestamp < timestampMillis || w.header.LastOffset() < v.start {
			continue
		}
		found, err = w.firstRecord(func(ts, offset int64) bool { return ts >= timestampMillis && offset >= v.start })
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return found, w.err
}

// firstRecord returns the first record of the walker's batch that matches. The returned offset is computed from the
// record's offset delta. As in Kafka, that delta is whatever the client sent if the batch is uncompressed.
func (w *walker) firstRecord(fits func(timestamp, offset int64) bool) (TimestampOffset, error) {
	found := timestampNotFound
	b, err := w.batch()
	if err != nil {
		return found, err
	}
	h := &w.header
	// The topic's current size limits don't apply to the decompression, because a leader has already accepted the batch.
	err = batch.EachRecord(b, batch.DefaultMaxDecompressedBytes, func(i int, r batch.Record) error {
		offset := h.BaseOffset + int64(r.OffsetDelta)
		if ts := h.Timestamp(r); fits(ts, offset) {
			found = TimestampOffset{Offset: offset, TimestampMillis: ts, LeaderEpoch: h.LeaderEpoch}
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// MaxTimestamp returns the first record with the log's largest timestamp. Offset is -1 if the log has no timestamps, or
// if that record isn't below upTo (LOFF-05). As in Kafka, the result can be a record below the log start offset, if its
// segment hasn't been deleted yet.
func (l *Log) MaxTimestamp(upTo int64) (found TimestampOffset, err error) {
	err = l.withView(func(v *view) error {
		found, err = l.maxTimestamp(v, upTo)
		return err
	})
	return found, err
}

func (l *Log) maxTimestamp(v *view, upTo int64) (TimestampOffset, error) {
	best, at := timeEntry{timestamp: noTimestamp}, -1
	for i, s := range v.segments {
		latest, err := v.maxTimeEntry(i)
		if l.integrity.onlyLost(s) { // the stored timestamp may be that of a lost record
			latest, err = s.scanMaxTime(v.sizeOf(i))
		}
		if err != nil {
			return timestampNotFound, v.segments[i].readError(err)
		}
		if latest.timestamp > best.timestamp {
			best, at = latest, i
		}
	}
	if at < 0 {
		return timestampNotFound, nil
	}
	if missing := v.segments[at].holeOffsets(); len(missing) > 0 && !l.integrity.onlyLost(v.segments[at]) {
		return timestampNotFound, l.damagedError(missing[0])
	}
	found, err := v.firstWithMaxTimestamp(at, best)
	if err != nil {
		return timestampNotFound, v.segments[at].readError(err)
	}
	if found.Offset >= upTo {
		return timestampNotFound, nil
	}
	return found, nil
}

// firstWithMaxTimestamp returns the first record of segment i that has the segment's largest timestamp.
func (v *view) firstWithMaxTimestamp(i int, latest timeEntry) (TimestampOffset, error) {
	s, size := v.segments[i], v.sizeOf(i)
	h, err := s.acquire()
	if err != nil {
		return timestampNotFound, err
	}
	defer h.unref()
	pos, err := s.position(h, size, s.base+int64(latest.rel))
	if err != nil {
		return timestampNotFound, err
	}
	w := s.newWalker(h, pos, size)
	defer w.close()
	for w.next() {
		if w.header.MaxTimestamp < latest.timestamp {
			continue
		}
		found, err := w.firstRecord(func(ts, _ int64) bool { return ts == latest.timestamp })
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return timestampNotFound, w.err
}

// scanMaxTime returns the largest timestamp in the headers of the segment's valid batches.
func (s *segment) scanMaxTime(size int64) (timeEntry, error) {
	h, err := s.acquire()
	if err != nil {
		return timeEntry{}, err
	}
	defer h.unref()
	largest := timeEntry{timestamp: noTimestamp, rel: -1}
	w := s.newWalker(h, 0, size)
	defer w.close()
	for w.next() {
		if t := IndexedTime(&w.header); t > largest.timestamp {
			largest = timeEntry{timestamp: t, rel: int32(w.header.LastOffset() - s.base)}
		}
	}
	return largest, w.err
}

// maxTimestampMillis returns the time from which retention counts the age of segment i. A gap is at least as old as the
// records behind it, so that it doesn't keep them from expiring.
func (v *view) maxTimestampMillis(i int) (int64, error) {
	own, err := v.ownMaxTimestampMillis(i)
	if err != nil || !v.staysEmpty(i) {
		return own, err
	}
	for v.staysEmpty(i) {
		i++
	}
	behind, err := v.ownMaxTimestampMillis(i)
	if err != nil {
		return own, nil //nolint:nilerr // the error is reported when that segment's turn comes
	}
	return min(own, behind), nil
}

// ownMaxTimestampMillis returns the largest timestamp of segment i. If its batches have no timestamps, it returns the
// time of its last append.
func (v *view) ownMaxTimestampMillis(i int) (int64, error) {
	s := v.segments[i]
	largest, err := v.maxTimeEntry(i)
	if err != nil {
		return 0, err
	}
	if e := s.listing.Entry(); e != nil && e.ExactTime { // unlike the time index, the manifest has a checksum
		largest.timestamp = max(largest.timestamp, e.MaxTimestamp)
	}
	if largest.timestamp >= 0 {
		return largest.timestamp, nil
	}
	return s.writtenMillis.Load(), nil
}

// maxTimeEntry returns the largest timestamp of segment i.
func (v *view) maxTimeEntry(i int) (timeEntry, error) {
	s := v.segments[i]
	if n := s.maxTime.Load(); n != nil {
		return *n, nil
	}
	h, err := s.acquire()
	if err != nil {
		return timeEntry{}, err
	}
	defer h.unref()
	if _, err := s.loadIndex(h); err != nil {
		return timeEntry{}, err
	}
	if n := s.maxTime.Load(); n != nil {
		return *n, nil
	}
	// The time index is empty: no batch has a timestamp, or the index was lost.
	largest, err := s.scanMaxTime(v.sizeOf(i))
	if err != nil {
		return timeEntry{}, err
	}
	s.maxTime.CompareAndSwap(nil, &largest)
	return largest, nil
}
