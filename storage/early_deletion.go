package storage

// ClosedSegment returns the largest timestamp of segment i and its size in bytes, including indexes. Segment 0 is the
// oldest. ok is false if the segment doesn't exist, is the active segment, or isn't entirely below the high watermark.
func (l *Log) ClosedSegment(i int, highWatermark int64) (newestMillis, bytes int64, ok bool, err error) {
	v := l.segments.current()
	if i >= len(v.segments)-1 || v.endOf(i) > highWatermark {
		return 0, 0, false, nil
	}
	latest, err := v.maxTimestampMillis(i)
	if err != nil {
		return 0, 0, false, err
	}
	return latest, v.sizeOf(i) + v.segments[i].indexBytes(true), true, nil
}

// DropOldest frees disk space: it deletes up to n of the oldest closed segments below the high watermark, even if the
// topic's retention would keep them. The next RemoveDeleted removes their files.
func (l *Log) DropOldest(now, highWatermark int64, n int) (segments int, bytes int64, err error) {
	defer l.pauseUnlinks()()
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return 0, 0, err
	}
	v := l.segments.current()
	n = min(n, len(v.segments)-1)
	for n > 0 && v.endOf(n-1) > highWatermark {
		n--
	}
	if n <= 0 {
		return 0, 0, nil
	}
	return l.dropOldest(n, now)
}

// RollActive rolls the active segment if it has at least minBytes, so that the segment can be compacted or deleted as
// if it were full. It reports whether the segment was rolled.
func (l *Log) RollActive(now, minBytes int64) (bool, error) {
	return l.rollIfLarger(now, minBytes, func(closed *view) { l.compactableBelow.Store(closed.leo) })
}

// RollEarly is RollActive for a log that has little room. It doesn't make compaction earlier (CleanState.RolledEarly),
// and the segment's producer snapshot stays only if that takes little space.
func (l *Log) RollEarly(now, minBytes int64) (bool, error) {
	return l.rollIfLarger(now, minBytes, func(closed *view) {
		l.snapshotted.rolledEarly(closed.leo, closed.size, l.producers.snapshotBytes)
	})
}

// rollIfLarger rolls an active segment of at least minBytes. It then passes the view from before the roll to rolled,
// with mu held.
func (l *Log) rollIfLarger(now, minBytes int64, rolled func(closed *view)) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return false, err
	}
	v := l.segments.current()
	if v.size == 0 || v.size < minBytes {
		return false, nil
	}
	if err := l.roll(now, v.leo); err != nil {
		return false, err
	}
	rolled(v)
	return true, nil
}

// ActiveBytes returns the size of the active segment.
func (l *Log) ActiveBytes() int64 { return l.segments.current().size }

// LargestSegmentBytes returns the size of the largest segment, which may be the active one.
func (l *Log) LargestSegmentBytes() (bytes int64) {
	v := l.segments.current()
	for i := range v.segments {
		bytes = max(bytes, v.sizeOf(i))
	}
	return bytes
}
