package modern

import (
	"encoding/binary"
	"slices"
	"unicode/utf16"

	"github.com/zeebo/xxh3"
)

// MetadataHash returns the hash of a group's subscribed topics that Kafka keeps in the group's metadata record. It
// covers their IDs, names, partition counts and racks, so a coordinator that loads the group can detect changes. Topics
// that don't exist are omitted, and the hash is 0 if none exists. names must be sorted.
func MetadataHash(t Topics, names []string) int64 {
	var group, topic []byte
	for _, name := range names {
		id, partitions, ok := t.TopicByName(name)
		if !ok {
			continue
		}
		topic = appendTopic(topic[:0], t, id, name, partitions)
		group = binary.LittleEndian.AppendUint64(group, xxh3.Hash(topic))
	}
	if len(group) == 0 {
		return 0
	}
	return int64(xxh3.Hash(group))
}

func appendTopic(b []byte, t Topics, id [16]byte, name string, partitions int32) []byte {
	b = append(b, 0) // the format version
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(id[:8]))
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(id[8:]))
	b, _ = appendText(b, name)
	b = binary.LittleEndian.AppendUint32(b, uint32(partitions))
	for p := range partitions {
		b = binary.LittleEndian.AppendUint32(b, uint32(p))
		racks := t.Racks(id, p)
		slices.Sort(racks)
		for _, rack := range racks {
			at := len(b)
			var length uint32
			b, length = appendText(append(b, 0, 0, 0, 0), rack)
			binary.LittleEndian.PutUint32(b[at:], length)
		}
	}
	return b
}

// appendText appends a string in the form in which Kafka hashes it: its UTF-16 code units, followed by their count.
func appendText(b []byte, s string) (text []byte, length uint32) {
	at := len(b)
	for _, r := range s {
		if r < 0x10000 {
			b = binary.LittleEndian.AppendUint16(b, uint16(r))
			continue
		}
		high, low := utf16.EncodeRune(r)
		b = binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(b, uint16(high)), uint16(low))
	}
	length = uint32(len(b)-at) / 2
	return binary.LittleEndian.AppendUint32(b, length), length
}
