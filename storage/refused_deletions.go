package storage

// refusedDeletion is the last attempt to delete or replace a segment, which the file system has refused (in_use.go).
// The segments behind it wait too.
type refusedDeletion struct {
	segment *segment
	cause   error
}

// refuseRetention records that the oldest segments can't be deleted from s on, and logs that once.
func (l *Log) refuseRetention(s *segment, cause error) {
	before := l.refusedRetention.Swap(&refusedDeletion{segment: s, cause: cause})
	if before == nil || before.segment != s {
		l.warnSegmentInUse(cause)
	}
}

// refuseSwap records that the segments from s on can't be replaced, and returns the error to report.
func (l *Log) refuseSwap(s *segment, cause error) error {
	l.refusedSwap.Store(&refusedDeletion{segment: s, cause: cause})
	return l.unavailable("swapping in a cleaned segment", cause)
}

// causeIn returns the cause, or nil if r is nil or its segment has since left the log.
func (r *refusedDeletion) causeIn(v *view) error {
	if r == nil || v.segments[v.floor(r.segment.base)] != r.segment {
		return nil
	}
	return r.cause
}

// RetentionRefusal returns why the last attempt to delete the oldest segments has left one, or nil.
func (l *Log) RetentionRefusal() error {
	return l.refusedRetention.Load().causeIn(l.segments.current())
}

// DeletionRefusal returns why the log keeps a file that retention or compaction has tried to get rid of, or nil.
func (l *Log) DeletionRefusal() error {
	if cause := l.RetentionRefusal(); cause != nil {
		return cause
	}
	if cause := l.refusedSwap.Load().causeIn(l.segments.current()); cause != nil && l.cfg.Load().Compact {
		return cause
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return l.deletions.refusal
}
