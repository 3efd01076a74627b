package scrub

import (
	"context"
	"math"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Lost records can come back, because a file is put back or a broker returns. A replica with a hole then repairs it.
// One whose gap was copied from a leader, or has been emptied, looks intact. It knows of the gap only from the recorded
// loss, so a loss is over only when no such replica is left.

const (
	// lossReviewInterval is how often a leader calls reviewLosses. Other replicas look for records with a backoff.
	lossReviewInterval = 3 * tick
	// probeBytes is how much of a log is read to see whether it has records at some offsets.
	probeBytes = 1 << 20
)

func hasLosses(_ Replica, l *storage.Log) bool { return len(l.Integrity().Losses()) > 0 }

func leadsWithLosses(r Replica, l *storage.Log) bool { return hasLosses(r, l) && r.Serving() == nil }

// hasRecords reports whether a copy has more than the empty batches that can mark a gap.
func hasRecords(found storage.IntactRecords) bool {
	for h := range batch.EachHeader(found.Records) {
		if h.NumRecords > 0 {
			return true
		}
	}
	return false
}

// hasUnnoticedGap reports whether a copy has no records at the offsets, and doesn't know that as damage.
func hasUnnoticedGap(found storage.IntactRecords) bool {
	return !found.Covers.Empty() && !hasRecords(found)
}

// probes returns the places at which two copies of lost offsets are compared. Segments are restored one by one, so the
// first record alone doesn't show that a copy is complete.
func probes(lost storage.OffsetRange) []storage.OffsetRange {
	return []storage.OffsetRange{lost, {Start: lost.End - 1, End: lost.End}}
}

// IsRestored reports whether an in-sync copy has records in the offsets. The error is that of a copy that didn't
// respond.
func IsRestored(ctx context.Context, sources []Source, lost storage.OffsetRange) (restored bool, failure error) {
	for _, source := range sources {
		if !source.InSync {
			continue
		}
		found, err := source.Read(ctx, lost)
		if err != nil {
			failure = sourceError(source, err)
		} else if hasRecords(found) {
			return true, nil
		}
	}
	return false, failure
}

// findRestored turns the unnoticed gaps of a replica into holes, where another copy has the records again.
func (s *Scrubber) findRestored(ctx context.Context, r Replica, l *storage.Log) outcome {
	for _, loss := range l.Integrity().Losses() {
		for _, probe := range probes(loss.OffsetRange) {
			if own, err := l.ReadIntact(probe, probeBytes); err != nil || !hasUnnoticedGap(own) {
				continue
			}
			if restored, _ := IsRestored(ctx, s.cfg.Sources(r), probe); restored { // the next run asks a failed copy again
				request := storage.VerifyRequest{VerifiedBeforeMillis: math.MaxInt64, Within: loss.OffsetRange}
				_ = s.verifyInBackground(ctx, r, l, request, s.urgent) // the error is logged
				break
			}
		}
	}
	return stalled // this goes on for as long as a loss is recorded
}

// reviewLosses makes a leader remove the losses whose records are back, and the acknowledged ones that have expired.
func (s *Scrubber) reviewLosses(ctx context.Context, r Replica, l *storage.Log) error {
	start, _, err := r.LogRange()
	if err != nil {
		return err
	}
	var change LossChange
	for _, loss := range l.Integrity().Losses() {
		expired := loss.Acknowledged && loss.End <= start
		if !expired && !s.isOver(ctx, r, l, loss.OffsetRange) {
			continue
		}
		change.Remove = append(change.Remove, loss)
		change.Add = append(change.Add, l.DescribeLosses(l.Integrity().Unrestored(loss.OffsetRange), loss.Acknowledged)...)
	}
	if len(change.Remove) == 0 {
		return nil
	}
	return s.cfg.ChangeLosses(ctx, r, change)
}

// isOver reports whether a leader has records at lost offsets, and every other copy has them too or is repairing them.
// A copy that doesn't respond may have an unnoticed gap.
func (s *Scrubber) isOver(ctx context.Context, r Replica, l *storage.Log, lost storage.OffsetRange) (over bool) {
	for _, probe := range probes(lost) {
		own, err := l.ReadIntact(probe, probeBytes)
		if err != nil {
			return false
		}
		if !hasRecords(own) {
			continue
		}
		for _, source := range s.cfg.Sources(r) {
			if found, err := source.Read(ctx, probe); err != nil || hasUnnoticedGap(found) {
				return false
			}
		}
		over = true
	}
	return over
}
