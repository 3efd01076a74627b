package storage

import "cmp"

// segmentIntegrity is what this process knows about the soundness of a segment. A value is never modified: the
// transitions in this file replace it as a whole, so readers need no lock.
type segmentIntegrity struct {
	// damage lists the damaged places of a closed segment, in order, or is nil.
	damage []badExtent
	// verifiedMillis is when this process wrote or last verified the segment, or 0.
	verifiedMillis int64
	// unverifiedBytes is how many bytes an earlier process wrote that reads must verify; see OpenOptions.VerifyReads.
	unverifiedBytes int64
	// verifiedByReads are the parts of those bytes that reads have verified since.
	verifiedByReads verifiedRanges
	// suspect makes reads verify all their batches, until Verify has checked the segment.
	suspect bool
	// wasRead is true if the segment has been read since its last verification started.
	wasRead bool
	// timesUnverified means that a replica has rebuilt the time index from headers that Verify has yet to check.
	// The segment doesn't expire until then, because the other replicas would follow.
	timesUnverified bool
	// sumsChecked is true once the batches were compared with the manifest's offset sums.
	sumsChecked bool
	// unrecognized means that the manifest doesn't show the file to be the one that this log wrote, and that
	// Integrity.TakeUnrecognized has yet to return the segment.
	unrecognized bool
	// replayed is true if this process has derived state from the batches without checking their checksums.
	replayed bool
	// staleState means that the producer state or the transaction indexes may not reflect the batches.
	staleState bool
}

// mustVerifyRead reports whether a read at an offset has to check the batches that it returns.
func (i *segmentIntegrity) mustVerifyRead(offset int64, span readSpan) bool {
	if i.suspect {
		return true
	}
	return span.pos < i.unverifiedBytes && !i.verifiedByReads.cover(byteRange{from: span.pos, end: span.end}, offset)
}

// nothingKnown is the integrity of a segment without any transition.
var nothingKnown segmentIntegrity

func (s *segment) integrity() *segmentIntegrity { return cmp.Or(s.state.Load(), &nothingKnown) }

// badExtents returns the segment's damaged places, in order, or nil if none is known.
func (s *segment) badExtents() []badExtent { return s.integrity().damage }

// transition replaces the integrity with a changed copy, and returns the previous value.
func (s *segment) transition(change func(*segmentIntegrity)) *segmentIntegrity {
	for {
		stored := s.state.Load()
		before := cmp.Or(stored, &nothingKnown)
		after := *before
		change(&after)
		if s.state.CompareAndSwap(stored, &after) {
			return before
		}
	}
}

// markWritten is for a segment that this process has created.
func (s *segment) markWritten(now int64) {
	s.transition(func(i *segmentIntegrity) { i.verifiedMillis = now })
}

// markUnverified is for a segment that an earlier process has written.
func (s *segment) markUnverified() {
	s.transition(func(i *segmentIntegrity) { i.unverifiedBytes = s.size.Load() })
}

// inheritIntegrity is for a segment that is what a truncation has left of old.
func (s *segment) inheritIntegrity(old *segment) {
	from := old.integrity()
	s.transition(func(i *segmentIntegrity) {
		i.unverifiedBytes, i.staleState = min(from.unverifiedBytes, s.size.Load()), from.staleState
	})
}

func (s *segment) markRead() {
	if !s.integrity().wasRead {
		s.transition(func(i *segmentIntegrity) { i.wasRead = true })
	}
}

// markRangeVerified is for batches that a read has found valid. It says nothing about the rest of the segment.
func (s *segment) markRangeVerified(r verifiedRange) {
	s.transition(func(i *segmentIntegrity) {
		if !i.suspect && i.unverifiedBytes > 0 {
			i.verifiedByReads = i.verifiedByReads.with(r)
		}
	})
}

func (s *segment) markReplayed() { s.transition(func(i *segmentIntegrity) { i.replayed = true }) }

func (s *segment) markSumsChecked() { s.transition(func(i *segmentIntegrity) { i.sumsChecked = true }) }

func (s *segment) markUnrecognized() {
	s.transition(func(i *segmentIntegrity) { i.unrecognized = true })
	s.log.integrity.hasUnrecognized.Store(true)
}

// takeUnrecognized returns true once after markUnrecognized.
func (s *segment) takeUnrecognized() bool {
	return s.integrity().unrecognized && s.transition(func(i *segmentIntegrity) { i.unrecognized = false }).unrecognized
}

// markSuspect is for a segment whose file has changed, or in which a read has found a bad batch.
func (s *segment) markSuspect() {
	if !s.log.manifest.Disabled() {
		s.transition(func(i *segmentIntegrity) {
			i.suspect = true
			i.verifiedByReads = nil
		})
		s.log.integrity.hasSuspects.Store(true)
		s.markUnrecognized()
	}
}

func (s *segment) clearSuspect() { s.transition(func(i *segmentIntegrity) { i.suspect = false }) }

func (s *segment) markTimesUnverified() {
	s.transition(func(i *segmentIntegrity) { i.timesUnverified = true })
	s.markSuspect()
}

func (s *segment) beginVerification() { s.transition(func(i *segmentIntegrity) { i.wasRead = false }) }

// markVerified ends all doubt: whatever is wrong with the segment is now recorded as damage.
func (s *segment) markVerified(now int64) {
	s.transition(func(i *segmentIntegrity) {
		i.verifiedMillis, i.unverifiedBytes = now, 0
		i.verifiedByReads = nil
		i.suspect, i.timesUnverified = false, false
	})
}

// markDamaged replaces the damaged places. The next sync stores them.
func (s *segment) markDamaged(extents []badExtent) {
	s.log.integrity.everDamaged.Store(true)
	s.transition(func(i *segmentIntegrity) { i.damage = extents })
	s.hints.clear()
	s.log.manifest.MarkChanged()
}

func (s *segment) clearDamage() { s.markDamaged(nil) }

// markStaleState makes the log need a rebuild of its state. The next sync stores that.
func (s *segment) markStaleState() {
	s.log.integrity.everDamaged.Store(true)
	s.setStaleState(true)
	s.log.manifest.MarkChanged()
}

// setStaleState is for that rebuild.
func (s *segment) setStaleState(stale bool) {
	s.transition(func(i *segmentIntegrity) { i.staleState = stale })
}
