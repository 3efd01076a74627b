package storage

import "math"

// CleanState describes the clean and cleanable sections of a log (Kafka's LogToClean).
type CleanState struct {
	// FirstDirty is the offset up to which the log is clean. FirstUncleanable is the offset at which a compaction would
	// stop. It is never below FirstDirty.
	FirstDirty, FirstUncleanable int64
	// CleanBytes is the size of the clean segments. CleanableBytes is the size of the dirty segments that can be compacted
	// now.
	CleanBytes, CleanableBytes int64
	// OverdueMillis is the oldest dirty record's age minus max.compaction.lag.ms, or 0 if that is negative.
	OverdueMillis int64
	// RollDue means that the active segment has exceeded max.compaction.lag.ms, so that Clean starts by rolling it.
	RollDue bool
	// RolledEarly means that the dirty segments would still be the active one, had they not been rolled early.
	RolledEarly bool
	// HasExpired means that the clean section may have tombstones or markers that a compaction would now remove.
	HasExpired bool
	// CleanedMillis is when the latest compaction of this process began, or 0.
	CleanedMillis int64
}

// DirtyRatio returns the fraction of dirty bytes, from 0 to 1, which is compared with min.cleanable.dirty.ratio.
func (s CleanState) DirtyRatio() float64 {
	if s.CleanableBytes == 0 {
		return 0
	}
	return float64(s.CleanableBytes) / float64(s.CleanBytes+s.CleanableBytes)
}

// Due reports whether the log should be cleaned now (rule COMPACT-03 in kafka-rules.md).
func (s CleanState) Due(minDirtyRatio float64) bool {
	if s.RollDue {
		return true
	}
	return s.CleanableBytes > 0 && (s.OverdueMillis > 0 || s.DirtyRatio() > minDirtyRatio)
}

// FirstDirtyOffset returns the offset up to which the log is clean, or 0 if that is unknown or nothing is clean.
func (l *Log) FirstDirtyOffset() int64 { return l.firstDirty.Load() }

// CleanState returns the log's compaction state. The uncleanable section consists of the active segment, records at or
// above the last stable offset, and records younger than min.compaction.lag.ms (COMPACT-02, COMPACT-03; Kafka's
// LogCleanerManager.cleanableOffsets). It reads at most a few bytes from disk.
func (l *Log) CleanState(now int64) (CleanState, error) {
	var s CleanState
	err := l.withView(func(v *view) (err error) {
		s, err = l.cleanState(v, now)
		return err
	})
	return s, err
}

func (l *Log) cleanState(v *view, now int64) (CleanState, error) {
	cfg := l.cfg.Load()
	s := CleanState{FirstDirty: l.firstDirty.Load(), CleanedMillis: l.cleanedMillis.Load()}
	if s.FirstDirty < v.start || s.FirstDirty > v.leo {
		s.FirstDirty = v.start
	}
	from, ok := l.integrity.cleanableFrom(v)
	if !ok {
		s.FirstUncleanable = s.FirstDirty
		return s, nil
	}
	if from > v.start {
		s.FirstDirty = max(s.FirstDirty, from, min(l.integrity.cleanedTo.Load(), v.leo))
	}
	s.RollDue = l.exceedsCompactionLag(now)
	limit := l.lastStable(v)
	first := v.floor(s.FirstDirty)
	for _, c := range v.segments[:first] {
		s.CleanBytes += c.size.Load()
	}
	s.FirstUncleanable = v.segments[first].base
	oldest := int64(math.MaxInt64)
	for i := first; i < len(v.segments)-1; i++ {
		c := v.segments[i]
		if v.endOf(i) > limit {
			break
		}
		if cfg.MinCompactionLagMillis > 0 {
			latest, err := v.ownMaxTimestampMillis(i)
			if err != nil {
				return s, c.readError(err)
			}
			if latest > now-cfg.MinCompactionLagMillis {
				break
			}
		}
		s.FirstUncleanable = v.endOf(i)
		s.CleanableBytes += c.size.Load()
		if cfg.MaxCompactionLagMillis < math.MaxInt64 {
			l.mu.Lock()
			oldest = min(oldest, c.oldestMillis(now))
			l.mu.Unlock()
		}
	}
	// FirstUncleanable can be below FirstDirty, for example if FirstDirty lies in an offset gap at the end of a segment.
	// Nothing can be compacted then.
	if s.FirstUncleanable <= s.FirstDirty {
		s.FirstUncleanable, s.CleanableBytes = s.FirstDirty, 0
	}
	if oldest < math.MaxInt64 && s.CleanableBytes > 0 {
		s.OverdueMillis = max(now-cfg.MaxCompactionLagMillis-oldest, 0)
	}

	// A compaction rewrites whole segments, and those must be stable.
	cleanEnd := s.FirstDirty
	if cleanEnd > v.segments[first].base {
		cleanEnd = v.endOf(first)
	}
	hasCleanSection := s.FirstDirty > v.start && cleanEnd <= limit
	keepsDeletions := from > v.start || l.integrity.hasUnacknowledgedLoss()
	s.HasExpired = hasCleanSection && !keepsDeletions && l.nextExpiryMillis.Load() <= now

	var err error
	s.RolledEarly, err = l.fitsOneSegment(v, s, now)
	return s, err
}

// fitsOneSegment reports whether no setting explains why the dirty segments are closed: together with the active one,
// they are within the limits of rollDue. This needs no record of the rolls, so it also holds after a restart.
func (l *Log) fitsOneSegment(v *view, s CleanState, now int64) (bool, error) {
	cfg := l.cfg.Load()
	first := v.floor(s.FirstDirty)
	partlyClean := s.FirstDirty > max(v.segments[first].base, v.start)
	rolledOnRequest := l.compactableBelow.Load() > s.FirstDirty
	exceedsSize := v.closed+v.size-s.CleanBytes > int64(cfg.SegmentBytes)
	if s.CleanableBytes == 0 || partlyClean || rolledOnRequest || exceedsSize {
		return false, nil
	}

	latest := noTimestamp
	for i := first; i < len(v.segments); i++ {
		c := v.segments[i]
		largest, err := v.maxTimeEntry(i)
		if err != nil {
			return false, c.readError(err)
		}
		latest = max(latest, largest.timestamp)

		// The size of the index files is cached, and nearly always shows that the index needn't be read.
		if c == v.active() || c.indexBytes(true) < int64(cfg.SegmentIndexBytes-2*timeEntrySize) {
			continue
		}
		if index, err := c.currentIndex(); err != nil || index.isFull(cfg) {
			return false, nil //nolint:nilerr // the compaction reports the error
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.outlivesSegmentMillis(v.segments[first], cfg, now, latest), nil
}

// lastStable returns the last stable offset: all records below it are replicated, and their transactions have ended.
func (l *Log) lastStable(v *view) int64 {
	limit := min(l.highWatermark.Load(), v.leo)
	if first := l.producers.firstUnstable.Load(); first >= 0 {
		limit = min(limit, first)
	}
	return limit
}

// exceedsCompactionLag reports whether the active segment has a record that max.compaction.lag.ms no longer allows
// there. In a quiet log, no append rolls it. The segment must be that old too, so that old timestamps cause at most one
// roll per lag.
func (l *Log) exceedsCompactionLag(now int64) bool {
	cfg := l.cfg.Load()
	if !cfg.Compact || cfg.MaxCompactionLagMillis == math.MaxInt64 {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.segments.current()
	s := v.active()
	return v.size > 0 && now-max(s.oldestMillis(now), s.createdMillis) > cfg.MaxCompactionLagMillis
}
