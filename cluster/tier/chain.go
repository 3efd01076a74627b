package tier

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// This file contains the pure functions that find a remote log among the objects in a partition's directory.
//
// The directory may also hold uploads that were never committed, and those of a copy of the cluster. An object's name
// tells them apart in two ways. Of the uploads with the same version, only one of the latest leader epoch can have been
// committed. And the nonce links an object to the one that preceded it in the remote log:
//
//	nonceTag  16 bits    link  24 bits, a hash of the previous object's nonce, or 0    random  24 bits
//
// The nonces that older brokers chose are entirely random.

const (
	nonceTag  = 0x6b62
	nonceBits = 24
	nonceMask = 1<<nonceBits - 1
)

// tagged reports whether an object's nonce has the form above.
func tagged(s metadata.RemoteSegment) bool { return s.Nonce>>(2*nonceBits) == nonceTag }

func linkTo(previous *metadata.RemoteSegment) uint64 {
	if previous == nil {
		return 0
	}
	return uint64(checksum(binary.BigEndian.AppendUint64(nil, previous.Nonce)))&nonceMask | 1
}

// nextNonce returns the nonce of an object that follows previous, which is nil if the remote log is empty.
func nextNonce(previous *metadata.RemoteSegment, random uint64) uint64 {
	return nonceTag<<(2*nonceBits) | linkTo(previous)<<nonceBits | random&nonceMask
}

// linked reports whether an object's nonce allows that it was uploaded after previous.
func linked(s metadata.RemoteSegment, previous *metadata.RemoteSegment) bool {
	link := s.Nonce >> nonceBits & nonceMask
	return !tagged(s) || link == 0 || previous == nil || link == linkTo(previous)
}

// mayPrecede reports whether two objects can be in the same remote log in this order.
func mayPrecede(a, b metadata.RemoteSegment) bool {
	sameUpload := a.Version == b.Version && a.LeaderEpoch == b.LeaderEpoch
	earlierUpload := a.Version < b.Version && a.LeaderEpoch <= b.LeaderEpoch
	return a.End <= b.Base && (sameUpload || earlierUpload) && (a.End < b.Base || linked(b, &a))
}

// compareUploads orders objects by how recent their upload is.
func compareUploads(a, b metadata.RemoteSegment) int {
	return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.LeaderEpoch, b.LeaderEpoch),
		cmp.Compare(a.End, b.End), cmp.Compare(a.Nonce, b.Nonce))
}

// candidates are objects of one partition, sorted by their end offsets, and then by compareUploads.
type candidates []metadata.RemoteSegment

func newCandidates(objects []metadata.RemoteSegment, keep func(metadata.RemoteSegment) bool) (c candidates) {
	for _, s := range objects {
		if keep(s) {
			c = append(c, s)
		}
	}
	slices.SortFunc(c, func(a, b metadata.RemoteSegment) int {
		return cmp.Or(cmp.Compare(a.End, b.End), compareUploads(a, b))
	})
	return c
}

// before returns the objects that precede last in its remote log, in ascending order. Where an object is missing, the
// result has a gap.
func (c candidates) before(last metadata.RemoteSegment) (chain []metadata.RemoteSegment) {
	for i := sort.Search(len(c), func(i int) bool { return c[i].End > last.Base }) - 1; i >= 0; i-- {
		if mayPrecede(c[i], last) {
			last = c[i]
			chain = append(chain, last)
		}
	}
	slices.Reverse(chain)
	return chain
}

// find returns the object with the name of s.
func (c candidates) find(s metadata.RemoteSegment) (metadata.RemoteSegment, bool) {
	i := slices.IndexFunc(c, func(stored metadata.RemoteSegment) bool { return sameObject(stored, s) })
	if i < 0 {
		return s, false
	}
	return c[i], true
}

// maxHeads limits how many objects are tried as the last one of a remote log.
const maxHeads = 256

// heads returns the objects that may be the last of the remote log, the most likely one first.
func (c candidates) heads() []metadata.RemoteSegment {
	heads := slices.SortedFunc(slices.Values(c), func(a, b metadata.RemoteSegment) int { return compareUploads(b, a) })
	return heads[:min(len(heads), maxHeads)]
}

// last returns the last segment of the described log, or nil if it has none.
func (s logState) last() *metadata.RemoteSegment {
	if len(s.Runs) == 0 {
		return nil
	}
	return &s.Runs[len(s.Runs)-1].Last
}

// mayBeLater reports whether an object may have been appended after the log was in this state.
func (s logState) mayBeLater(o metadata.RemoteSegment) bool {
	return o.Version >= s.Version && o.Base >= s.End && o.End > s.Start
}

// continuedBy reports whether a chain belongs to the same history as the described log. It may lack objects.
func (s logState) continuedBy(chain []metadata.RemoteSegment) bool {
	return chain[0].Base > s.End || linked(chain[0], s.last())
}

// gapsBefore returns the offset ranges that are missing from a chain that continues the described log, as pairs of the
// first and the last offset.
func (s logState) gapsBefore(chain []metadata.RemoteSegment) (gaps [][2]int64) {
	next, version := max(s.Start, s.End), s.Version-1
	for _, o := range chain {
		// The first upload may start at any offset. Older brokers also skipped segments that compaction had emptied.
		firstUpload := next == s.Start && s.End == 0
		explained := o.Version == version+1 && (firstUpload || !tagged(o))
		if o.Base > next && !explained {
			gaps = append(gaps, [2]int64{next, o.Base - 1})
		}
		next, version = o.End, o.Version
	}
	return gaps
}
