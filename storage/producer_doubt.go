package storage

import (
	"math"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
)

// A replica that copies or replays a log can't apply the batches that compaction or trimming has already removed. Its
// state of a producer may then be behind the producer's own, and rejecting the next batch would be fatal for that
// client. So such a producer's sequence number may jump forward, once. Its epoch and cached batches still count, for
// fencing and for duplicates.

// doubt says what a log may have missed about a producer. Producer snapshots store these values.
type doubt int8

const (
	noDoubt doubt = 0
	// doubtsSequence: the producer's last marker shows its epoch, but batches in front of that marker may be missing.
	doubtsSequence doubt = 1
	// doubtsEpoch: batches after the producer's last known one may be missing, including those of later epochs.
	doubtsEpoch doubt = 2
)

// maxSequenceJump tells a forward jump from an old sequence number, since the numbers wrap around.
const maxSequenceJump = math.MaxInt32 / 2

// advancePast moves the state's end past a batch, and notes an offset gap in front of the batch.
func (s *producerState) advancePast(h *batch.Header) {
	if h.BaseOffset > s.end {
		s.gapEnd = h.BaseOffset
	}
	s.end = h.NextOffset()
}

// doubtAbout returns what the state may have missed about a producer.
func (s *producerState) doubtAbout(p *producer) doubt {
	last, _ := p.last()
	if max(last.lastOffset+1, p.afterMarker) < s.gapEnd {
		return doubtsEpoch
	}
	return p.doubt
}

// doubtAfter returns the doubt that remains once a producer's batch or marker is applied. p may be nil.
func (s *producerState) doubtAfter(p *producer, h *batch.Header) doubt {
	if !h.IsControl() {
		return noDoubt
	}
	if p == nil {
		return doubtsSequence
	}

	before := s.doubtAbout(p)
	startsEpoch := h.ProducerEpoch != p.epoch && before != doubtsEpoch
	if startsEpoch {
		return noDoubt
	}
	return min(before, doubtsSequence)
}

// knowsNextSequence reports whether only one sequence number can continue a producer's batches.
func (s *producerState) knowsNextSequence(producerID int64) bool {
	p := s.producers[producerID]
	return p != nil && s.doubtAbout(p) == noDoubt
}

// removals says how batches may have left a log, or the log that it was copied from.
type removals struct{ trimmed, compacted bool }

func (l *Log) removals(v *view, cfg *LogConfig) removals {
	return removals{trimmed: v.start > 0, compacted: cfg.Compact || l.manifest.Bound(manifest.GapsBelow) > 0}
}

// mayJumpTo reports whether removed batches can explain the distance between a producer's state and its next batch.
func (s *producerState) mayJumpTo(p *producer, h *batch.Header, removed removals, now int64) bool {
	d := s.doubtAbout(p)
	if d == noDoubt {
		return false
	}

	// Compaction keeps a live producer's last batch, so a jump of such a producer would overtake a batch in flight.
	compacted := removed.compacted && s.hasExpiredByTimestamp(p, now)
	if h.ProducerEpoch != p.epoch {
		return d == doubtsEpoch && compacted
	}

	last, hasBatch := p.last()
	if !hasBatch {
		return removed.trimmed || compacted
	}
	distance := (h.BaseSequence - last.lastSequence) & math.MaxInt32
	return compacted && distance > 0 && distance <= maxSequenceJump
}

// hasExpiredByTimestamp reports whether Kafka would have expired a producer. It goes by the timestamp of the producer's
// last batch or marker, which is the same on every replica.
func (s *producerState) hasExpiredByTimestamp(p *producer, now int64) bool {
	return p.lastTimestamp == noTimestamp || p.lastTimestamp <= now-s.expiryMillis
}
