package storage

// FirstCompacted returns the start of the first gap or batch below end from which compaction may have removed a record
// in favor of one at or after end. If there is none, it returns end. Unreadable offsets count as a gap.
func (l *Log) FirstCompacted(end int64) int64 {
	if l.compactedBelow() <= end {
		return end
	}
	for next := l.LogStartOffset(); next < end; {
		found, err := l.Fingerprints(OffsetRange{Start: next, End: end})
		if err != nil || len(found.Batches) == 0 {
			return next
		}
		for _, b := range found.Batches {
			if b.Offsets.Start > next || !b.Whole {
				return next
			}
			next = b.Offsets.End
		}
	}
	return end
}
