package scrub

import "github.com/kbroker/kbroker/storage"

// contradiction is a pair of batches that can't both be part of one partition's committed log.
type contradiction struct {
	own, other storage.Fingerprint
}

// sameBatch reports whether a and b are copies of one batch, which compaction may have changed.
func sameBatch(a, b storage.Fingerprint) bool {
	return a.Offsets == b.Offsets && a.LeaderEpoch == b.LeaderEpoch && (a.CRC == b.CRC || !a.Whole || !b.Whole)
}

// firstContradiction compares two replicas where both lists are complete. A batch that only one of them has proves
// nothing, because they are compacted at different times.
func firstContradiction(own, other storage.Fingerprints) (contradiction, bool) {
	a := own.Batches
	b := other.Batches
	for len(a) > 0 && len(b) > 0 {
		pair := contradiction{own: a[0], other: b[0]}
		switch {
		case sameBatch(a[0], b[0]):
			a = a[1:]
			b = b[1:]
		case a[0].Offsets.Overlaps(b[0].Offsets):
			return pair, true
		case a[0].Whole && b[0].Whole && a[0].CRC == b[0].CRC && lacks(other, a[0]) && lacks(own, b[0]):
			// One base offset is wrong. If these were two equal batches, no compaction would have kept only the first.
			return pair, true
		case a[0].Offsets.Start < b[0].Offsets.Start:
			a = a[1:]
		default:
			b = b[1:]
		}
	}
	return contradiction{}, false
}

// FirstDifference returns the first offset at which two undamaged logs contradict each other.
func FirstDifference(a, b *storage.Log) (offset int64, differs bool, err error) {
	wanted := storage.OffsetRange{Start: max(a.LogStartOffset(), b.LogStartOffset()),
		End: min(a.LogEndOffset(), b.LogEndOffset())}
	for !wanted.Empty() {
		own, err := a.Fingerprints(wanted)
		if err != nil {
			return 0, false, err
		}
		other, err := b.Fingerprints(wanted)
		if err != nil {
			return 0, false, err
		}
		if c, found := firstContradiction(own, other); found {
			return min(c.own.Offsets.Start, c.other.Offsets.Start), true, nil
		}
		next := min(own.Covers.End, other.Covers.End)
		if next <= wanted.Start {
			return 0, false, storage.ErrDamaged
		}
		wanted.Start = next
	}
	return 0, false, nil
}

// lacks reports whether a replica is known to have a gap in place of a batch.
func lacks(replica storage.Fingerprints, batch storage.Fingerprint) bool {
	for _, b := range replica.Batches {
		if b.Offsets.Overlaps(batch.Offsets) {
			return false
		}
	}
	return replica.Covers.Overlaps(batch.Offsets)
}

// outvoted returns a batch in whose place two other replicas have one and the same other batch. Each element of found
// is from another replica. One isn't enough, because it may be the bad copy.
func outvoted(found []contradiction) (storage.Fingerprint, bool) {
	for i, a := range found {
		for _, b := range found[:i] {
			if a.own == b.own && sameBatch(a.other, b.other) {
				return a.own, true
			}
		}
	}
	return storage.Fingerprint{}, false
}
