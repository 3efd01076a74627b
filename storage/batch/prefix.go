package batch

import "encoding/binary"

// PrefixSize is the length of the prefix that CommonPrefix compares: the magic byte and the schema ID of the schema
// registry's wire format.
const PrefixSize = 5

// CommonPrefix returns the first PrefixSize bytes that all values of an uncompressed batch have in common. If ofKeys is
// set, it compares the keys instead. Null keys or values are skipped; if all are null, the prefix is nil. ok is false
// if the prefixes differ, if a key or value is too short, if a record has a header with the given name, or if the batch
// is compressed or malformed.
func CommonPrefix(b Batch, ofKeys bool, header string) (prefix []byte, ok bool) {
	if b.Codec() != None {
		return nil, false
	}
	records := b.Bytes()[HeaderSize:]
	var s span
	pos, size, tries := 0, 0, maxLayoutMisses
	for left := b.NumRecords; left > 0; left-- {
		if scan(records, pos, &s) != nil {
			return nil, false
		}
		if s.numHeaders > 0 && s.headersOf(records).has(header) {
			return nil, false
		}
		start, end := s.valueStart, s.valueEnd
		if ofKeys {
			start, end = s.keyStart, s.keyEnd
		}
		next := s.end
		if start >= 0 {
			if end-start < PrefixSize {
				return nil, false
			}
			if prefix == nil {
				prefix = records[start : start+PrefixSize]
			}
			if [PrefixSize]byte(prefix) != [PrefixSize]byte(records[start:]) {
				return nil, false
			}
			if next-pos == size && tries > 0 && left > minRecordsForLayout {
				found := countWithPrefix(records, pos, start-pos, left-1)
				if found == 0 {
					tries--
				}
				left, pos, next = left-found, pos+int(found)*size, next+int(found)*size
			}
		}
		size, pos = next-pos, next
	}
	return prefix, pos == len(records)
}

// countWithPrefix counts how many consecutive records after the one at pos have the same field lengths and the same
// prefix as that record. prefixAt is the position of the prefix within a record. The count is at most n.
func countWithPrefix(b []byte, pos, prefixAt int, n int32) (found int32) {
	a, ok := layoutOf(b, pos)
	if !ok {
		return 0
	}
	prefix := [PrefixSize]byte(b[pos+prefixAt:])
	for b = b[pos+a.size:]; found < n && len(b) >= a.size; b = b[a.size:] {
		if binary.LittleEndian.Uint64(b)&a.headBits != a.head || b[a.size-1] != 0 ||
			binary.LittleEndian.Uint16(b[a.valueAt:])&a.valueBits != a.value || [PrefixSize]byte(b[prefixAt:]) != prefix {
			break
		}
		found++
	}
	return found
}

func (h Headers) has(name string) bool {
	for key := range h.All() {
		if string(key) == name {
			return true
		}
	}
	return false
}
