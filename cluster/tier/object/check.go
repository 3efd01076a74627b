package object

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Check verifies every checksum of a whole object in memory, and that the object matches seg. It returns ErrCorrupt or
// nil.
func Check(data []byte, seg metadata.RemoteSegment) error {
	if int64(len(data)) != seg.ObjectBytes {
		return corrupt("the object has %d bytes instead of %d", len(data), seg.ObjectBytes)
	}
	t, err := parseTrailer(data, seg)
	if err != nil {
		return err
	}
	x, err := parseIndex(data, t, seg)
	if err != nil {
		return err
	}
	if checksum(data[seg.Bytes:][:t.stateBytes]) != t.stateChecksum {
		return corrupt("wrong checksum for the producer state")
	}
	for _, b := range x.blocks {
		if checksum(data[b.position:][:b.bytes]) != b.checksum {
			return corrupt("wrong checksum for the block at byte %d", b.position)
		}
	}
	return x.checkTimestamp(seg)
}

// ForgetUnreadable removes a segment from Stats.Unreadable, because its object has passed Check since.
func (r *Reader) ForgetUnreadable(k metadata.RemoteKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.Unreadable = slices.DeleteFunc(r.stats.Unreadable, func(u Unreadable) bool { return u.Key() == k })
}

// Key identifies the segment's object.
func (u Unreadable) Key() metadata.RemoteKey {
	return metadata.RemoteKey{Topic: u.TopicID, Partition: u.Partition.Partition, Segment: u.Segment}
}
