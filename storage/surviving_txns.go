package storage

import (
	"cmp"
	"slices"
)

// A segment with lost holes keeps its stale transaction index until the loss is acknowledged (hasStaleState). That
// index may lack the abort markers among the batches that have survived, or that a partial repair has brought back.
// Readers derive those entries from the batches. Nothing is written, so a full disk doesn't stop them.

// survivingTxns are the aborted transactions whose markers lie outside a segment's damage.
type survivingTxns struct {
	damage  []badExtent
	aborted []AbortedTxn
}

// addSurvivingTxns completes the aborted transactions that the indexes have for the offsets.
func (l *Log) addSurvivingTxns(found []AbortedTxn, offsets OffsetRange) ([]AbortedTxn, error) {
	if len(l.integrity.Lost()) == 0 {
		return found, nil
	}
	var derived []AbortedTxn
	err := l.withView(func(v *view) error {
		derived = nil
		for i := v.floor(offsets.Start); i < len(v.segments)-1; i++ {
			if s := v.segments[i]; !s.integrity().staleState || !l.integrity.onlyLost(s) || v.validBytes(i) == 0 {
				continue
			}
			aborted, err := l.survivingTxnsOf(v, i)
			if err != nil {
				return err
			}
			for _, t := range aborted {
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

	// Of two entries for one marker, the index's counts: it may date from before the loss.
	found = append(found, derived...)
	slices.SortStableFunc(found, func(a, b AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	return slices.CompactFunc(found, func(a, b AbortedTxn) bool { return a.LastOffset == b.LastOffset }), nil
}

// survivingTxnsOf replays closed segment i, from the latest producer snapshot before it. The result is cached.
func (l *Log) survivingTxnsOf(v *view, i int) ([]AbortedTxn, error) {
	s := v.segments[i]
	result := &survivingTxns{damage: s.badExtents()}
	if cached := s.txns.surviving.Load(); cached != nil && slices.Equal(cached.damage, result.damage) {
		return cached.aborted, nil
	}

	producers := &producerState{tp: l.tp, maxProducers: MaxRelativeOffset}
	l.mu.Lock()
	l.readLatestSnapshotInto(producers, v, i, 0)
	l.mu.Unlock()

	prefix := &view{segments: v.segments[:i+1], start: v.start, leo: v.endOf(i), size: v.sizeOf(i)}
	err := replayInto(l, producers, prefix, 0, func(in *segment, t AbortedTxn) {
		if in == s {
			result.aborted = append(result.aborted, t)
		}
	})
	if err != nil {
		return nil, s.readError(err)
	}
	s.txns.surviving.Store(result)
	return result.aborted, nil
}
