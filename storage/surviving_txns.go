package storage

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
)

// A segment with lost holes keeps its stale transaction index until the loss is acknowledged (hasStaleState). That
// index may lack the abort markers among the batches that have survived, or that a partial repair has brought back.
// One replay of the segment derives those entries for all readers. Nothing is written, so a full disk doesn't stop it.

// survivingTxns are the aborted transactions whose markers lie outside a segment's damage.
type survivingTxns struct {
	damage  []badExtent
	aborted []AbortedTxn
	// err is why the replay has failed. Readers get it until ReplaySurvivingTxns has tried again.
	err error
}

// replayedTxns returns the result of the segment's replay, or nil if it has had none since its damage last changed.
func (s *segment) replayedTxns() *survivingTxns {
	if known := s.txns.surviving.Load(); known != nil && slices.Equal(known.damage, s.badExtents()) {
		return known
	}
	return nil
}

// partlyLost returns the segments from an offset on whose transaction indexes may lack surviving markers.
func (l *Log) partlyLost(v *view, from int64) (segments []*segment) {
	if len(l.integrity.Lost()) == 0 {
		return nil
	}
	for i := v.floor(from); i < len(v.segments)-1; i++ {
		if s := v.segments[i]; s.integrity().staleState && l.integrity.onlyLost(s) && v.validBytes(i) > 0 {
			segments = append(segments, s)
		}
	}
	return segments
}

// AbortedTxnsPending reports whether AbortedTxns would have to wait for the replay of a segment. A caller that must not
// block can leave that to ReplaySurvivingTxns.
func (l *Log) AbortedTxnsPending(from int64) bool {
	return slices.ContainsFunc(l.partlyLost(l.segments.current(), from), func(s *segment) bool {
		return s.replayedTxns() == nil
	})
}

// ReplayDue reports whether ReplaySurvivingTxns has work to do.
func (l *Log) ReplayDue() bool {
	return slices.ContainsFunc(l.partlyLost(l.segments.current(), 0), isReplayDue)
}

func isReplayDue(s *segment) bool {
	known := s.replayedTxns()
	return known == nil || known.err != nil
}

// ReplaySurvivingTxns replays the partly lost segments that haven't been replayed, or whose replay has failed. It
// doesn't hold mu. It gives up once canceled returns true. AbortedTxns returns its errors.
func (l *Log) ReplaySurvivingTxns(canceled func() bool) {
	l.integrity.replayMu.Lock()
	defer l.integrity.replayMu.Unlock()
	for _, s := range l.partlyLost(l.segments.current(), 0) {
		if isReplayDue(s) {
			l.replaySurviving(s, canceled)
		}
	}
}

// survivingTxnsOf returns the result of a segment's replay, and waits for it if necessary.
func (l *Log) survivingTxnsOf(s *segment) *survivingTxns {
	if known := s.replayedTxns(); known != nil {
		return known
	}

	l.integrity.replayMu.Lock()
	defer l.integrity.replayMu.Unlock()
	if known := s.replayedTxns(); known != nil {
		return known
	}
	return l.replaySurviving(s, neverCanceled)
}

// replaySurviving replays a closed segment, from the latest producer snapshot before it, and stores the result. The
// caller holds replayMu.
func (l *Log) replaySurviving(s *segment, canceled func() bool) *survivingTxns {
	result := &survivingTxns{damage: s.badExtents()}
	result.err = l.withView(func(v *view) error {
		i := v.floor(s.base)
		if v.segments[i] != s {
			return fs.ErrNotExist // a reader continues with the current view
		}

		producers := &producerState{tp: l.tp, maxProducers: MaxRelativeOffset}
		l.readLatestSnapshotInto(producers, v, i, 0)
		prefix := &view{segments: v.segments[:i+1], start: v.start, leo: v.endOf(i), size: v.sizeOf(i)}
		result.aborted = nil
		err := replayUnless(canceled, l, producers, prefix, 0, func(in *segment, t AbortedTxn) {
			if in == s {
				result.aborted = append(result.aborted, t)
			}
		})
		if err != nil {
			return s.readError(err)
		}
		return nil
	})

	if !errors.Is(result.err, ErrClosed) {
		s.txns.surviving.Store(result)
	}
	return result
}

// addSurvivingTxns completes the aborted transactions that the indexes have for the offsets.
func (l *Log) addSurvivingTxns(found []AbortedTxn, offsets OffsetRange) ([]AbortedTxn, error) {
	var derived []AbortedTxn
	err := l.withView(func(v *view) error {
		derived = nil
		for _, s := range l.partlyLost(v, offsets.Start) {
			replayed := l.survivingTxnsOf(s)
			if replayed.err != nil {
				return replayed.err
			}
			for _, t := range replayed.aborted {
				if offsets.Overlaps(OffsetRange{Start: t.FirstOffset, End: t.LastOffset + 1}) {
					derived = append(derived, t)
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(derived) == 0 {
		return found, nil
	}

	// Of two entries for one marker, the index's counts: it may date from before the loss.
	found = append(found, derived...)
	slices.SortStableFunc(found, func(a, b AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	return slices.CompactFunc(found, func(a, b AbortedTxn) bool { return a.LastOffset == b.LastOffset }), nil
}
