package storage

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kbroker/kbroker/storage/batch"
)

// A checksum shows that a batch is valid, but not that it belongs where it is: it covers neither the offset nor the
// leader epoch, and a file from another log has valid checksums too. Only the other replicas can tell. This file
// describes batches for that comparison, and acts on its result. Package scrub decides.

// Fingerprint identifies a batch. Compaction changes only Whole and CRC.
type Fingerprint struct {
	Offsets     OffsetRange
	LeaderEpoch int32
	CRC         uint32
	// Whole is true if the batch has the bytes that its leader wrote.
	Whole bool
}

func fingerprintOf(h *batch.Header) Fingerprint {
	_, rewritten := h.DeleteHorizonMillis()
	return Fingerprint{
		Offsets:     OffsetRange{Start: h.BaseOffset, End: h.NextOffset()},
		LeaderEpoch: h.LeaderEpoch,
		CRC:         h.CRC,
		Whole:       !rewritten && h.NumRecords == h.LastOffsetDelta+1,
	}
}

// hash leaves out Whole, which the CRC covers.
func (f Fingerprint) hash() uint64 {
	b := make([]byte, 0, batch.HeaderSize)
	b = binary.BigEndian.AppendUint64(b, uint64(f.Offsets.Start))
	b = binary.BigEndian.AppendUint64(b, uint64(f.Offsets.End))
	b = binary.BigEndian.AppendUint32(b, uint32(f.LeaderEpoch))
	return xxh3.Hash(binary.BigEndian.AppendUint32(b, f.CRC))
}

// FingerprintList is sorted by offset. Its text form is the base64 encoding of the big-endian fields, because JSON
// objects would be larger than small batches.
type FingerprintList []Fingerprint

// MarshalText implements encoding.TextMarshaler.
func (f FingerprintList) MarshalText() ([]byte, error) {
	b, err := binary.Append(nil, binary.BigEndian, []Fingerprint(f))
	return base64.StdEncoding.AppendEncode(nil, b), err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *FingerprintList) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	size := binary.Size(Fingerprint{})
	*f = make(FingerprintList, (len(b)+size-1)/size) // Decode rejects a partial one
	_, err = binary.Decode(b, binary.BigEndian, []Fingerprint(*f))
	return err
}

// Fingerprints describes part of a log.
type Fingerprints struct {
	// Covers are the offsets whose batches are all listed. It is empty if the log has none of the requested offsets.
	Covers  OffsetRange     `json:"covers"`
	Batches FingerprintList `json:"batches"`
	// Sum adds up the batches' hashes, so it doesn't depend on how a replica has divided them into segments.
	Sum uint64 `json:"sum"`
	// Bytes is the size of the batches. ReadBytes estimates how much of that was read to get their headers.
	Bytes     int64 `json:"bytes"`
	ReadBytes int   `json:"readBytes"`
	// DeletionsRemovedBelow is Log.DeletionsRemovedBelow.
	DeletionsRemovedBelow int64 `json:"deletionsRemovedBelow,omitempty"`
	// RewindID identifies a mirror's latest rewind. A replica that has missed it may have other committed records.
	RewindID int64 `json:"rewindId,omitempty"`
}

const (
	// maxFingerprints limits the batches of one call of Log.Fingerprints.
	maxFingerprints = 512
	// headerReadBytes is what a disk reads for the header of a large batch.
	headerReadBytes = 4 << 10
	// minHeaderReadBytes is what a tiny batch counts as, because its cost is CPU time.
	minHeaderReadBytes = scanBuffer / maxFingerprints
)

// Fingerprints describes the first undamaged batches that have wanted offsets. It reads only headers.
func (l *Log) Fingerprints(wanted OffsetRange) (Fingerprints, error) {
	return l.fingerprints(wanted, func(to *Fingerprints, f Fingerprint) { to.Batches = append(to.Batches, f) })
}

// FingerprintSum is like Fingerprints, but leaves Batches empty.
func (l *Log) FingerprintSum(wanted OffsetRange) (Fingerprints, error) {
	return l.fingerprints(wanted, func(*Fingerprints, Fingerprint) {})
}

func (l *Log) fingerprints(wanted OffsetRange, list func(*Fingerprints, Fingerprint)) (found Fingerprints, err error) {
	err = l.withView(func(v *view) error {
		inLog := wanted.Intersect(OffsetRange{Start: v.start, End: v.leo})
		found = Fingerprints{Covers: l.integrity.Damaged().FirstOutside(inLog)}
		if found.Covers.Empty() {
			return nil
		}
		found.DeletionsRemovedBelow = l.DeletionsRemovedBelow()
		found.RewindID = l.Rewinds().Latest().ID
		i := v.floor(found.Covers.Start)
		found.Covers.End = min(found.Covers.End, v.endOf(i))
		if err := v.segments[i].addFingerprints(&found, v.sizeOf(i), list); err != nil {
			return v.segments[i].readError(err)
		}
		return nil
	})
	return found, err
}

func (s *segment) addFingerprints(to *Fingerprints, size int64, list func(*Fingerprints, Fingerprint)) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.unref()
	pos, err := s.position(h, size, to.Covers.Start)
	if err != nil {
		return err
	}
	w := s.newWalker(h, pos, size)
	defer w.close()
	next := s.base
	for w.next() && w.header.BaseOffset < to.Covers.End {
		if w.header.BaseOffset < next {
			return fmt.Errorf("%w: base offset %d is too low", ErrInvalidBatch, w.header.BaseOffset)
		}
		if to.ReadBytes >= scanBuffer {
			to.Covers.End = next
			break
		}
		f := fingerprintOf(&w.header)
		list(to, f)
		to.Sum += f.hash()
		to.Bytes += w.size
		to.ReadBytes += min(max(int(w.size), minHeaderReadBytes), headerReadBytes)
		next = w.header.NextOffset()
	}
	return w.err
}

// Reject turns a batch that the other replicas contradict into damage, together with the gap in front of it and the
// rest of its segment. Repair then replaces these batches, and sets them aside. Consumers read them until then.
// Reject fails if the log doesn't have that batch any more.
func (l *Log) Reject(wrong Fingerprint, now int64) error {
	since := l.segments.generation()
	v := l.segments.current()
	i := v.floor(max(wrong.Offsets.Start, v.start))
	s := v.segments[i]
	place, err := s.placeOf(wrong, v.sizeOf(i))
	if err != nil {
		return err
	}
	return l.changeClosed(s, now, since, func() {
		v := l.segments.current()
		place.End = v.endOf(v.floor(s.base))
		place.end = s.size.Load()
		earlier := slices.DeleteFunc(slices.Clone(s.badExtents()), func(e badExtent) bool { return e.pos >= place.pos })
		place.differs = !slices.ContainsFunc(s.holes(), func(e badExtent) bool { return e.pos >= place.pos })
		s.reportDamage(append(earlier, place))
	})
}

// placeOf returns a place that starts behind the predecessor of the given batch, and has no end yet.
func (s *segment) placeOf(wanted Fingerprint, size int64) (badExtent, error) {
	h, err := s.acquire()
	if err != nil {
		return badExtent{}, err
	}
	defer h.unref()
	place := badExtent{OffsetRange: OffsetRange{Start: s.base}, valid: true}
	w := s.newWalker(h, 0, size)
	defer w.close()
	for w.next() {
		if fingerprintOf(&w.header) == wanted {
			return place, nil
		}
		place.Start = w.header.NextOffset()
		place.pos = w.pos + w.size
	}
	if w.err != nil {
		return badExtent{}, s.readError(w.err)
	}
	return badExtent{}, errSegmentsGone
}

// Fingerprints describes the batches of a copy that isn't a Log. It sets only Covers and Batches.
func (r IntactRecords) Fingerprints() Fingerprints {
	found := Fingerprints{Covers: r.Covers}
	for h := range batch.EachHeader(r.Records) {
		found.Batches = append(found.Batches, fingerprintOf(&h))
	}
	return found
}

// FirstCompacted returns the start of the first gap or batch below end from which compaction may have removed a record
// in favor of one at or after end. If there is none, it returns end. Unreadable offsets count as a gap, unless they are
// lost.
func (l *Log) FirstCompacted(end int64) int64 {
	// A crash or an interrupted compaction leaves gaps that compactedBelow doesn't cover.
	v := l.segments.current()
	if l.compactedBelow() <= end && !v.segments[v.floor(v.start)].mayHaveGaps() {
		return end
	}
	for next := v.start; next < end; {
		wanted := l.integrity.Lost().FirstOutside(OffsetRange{Start: next, End: end})
		if wanted.Empty() {
			break
		}
		next = wanted.Start
		found, err := l.Fingerprints(wanted)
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
