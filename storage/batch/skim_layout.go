package batch

import "encoding/binary"

// The records in a batch often have keys and values of the same size. After two records of the same size, skim
// therefore looks for further records with the same layout, which can be checked in a fifth of the time.

const (
	// maxLayoutMisses limits the searches for records with the same layout. After this many searches in a batch have found
	// none, skim stops searching.
	maxLayoutMisses = 3
	// minRecordsForLayout is the minimum number of remaining records for such a search.
	minRecordsForLayout = 16
)

// recordLayout is the byte layout shared by records that have the same field lengths and no headers.
type recordLayout struct {
	size int
	// The first 8 bytes of a record, masked with headBits, must equal head. The mask selects the length fields and the
	// bits that determine the size of each delta.
	headBits, head uint64
	valueAt        int // position of the value length
	// The two bytes at valueAt, masked with valueBits, must equal recordLayout.value, which is the encoded length of the
	// record's value.
	valueBits, value     uint16
	timeShift, timeBytes int // bit offset of the timestamp delta in the first 8 bytes, and its size in bytes
}

// layoutOf returns the layout of the record at pos. It returns false if the record is malformed, or if a recordLayout
// can't describe it.
func layoutOf(b []byte, pos int) (a recordLayout, ok bool) {
	var s span
	if scan(b, pos, &s) != nil || s.numHeaders > 0 || s.end-pos < skimHead {
		return a, false
	}
	a.size = s.end - pos
	b = b[pos:s.end]
	at := 0
	// The function number skips a varint and returns its size. Its argument is a mask for each byte of the varint, and
	// selects the bits that must be the same in all records with this layout.
	number := func(bits uint64) (size int) {
		for more := true; more && at < skimHead; at++ {
			a.headBits |= bits << (8 * at)
			more = b[at]&0x80 != 0
			size++
		}
		return size
	}
	number(0xff)
	at++ // skip the attributes byte
	a.timeShift = 8 * at
	a.timeBytes = number(0x80)
	number(0x80)
	keyAt := at
	number(0xff)
	if at > skimHead || b[at-1]&0x80 != 0 || a.timeBytes > 2 {
		return a, false
	}
	a.head = binary.LittleEndian.Uint64(b) & a.headBits
	if n, _ := varint32(b[keyAt:]); n > 0 {
		at += int(n)
	}
	a.valueAt = at
	n, size := varint32(b[at:])
	if size > 2 || at+size+max(int(n), 0)+1 != len(b) {
		return a, false
	}
	a.valueBits = uint16(1<<(8*size) - 1)
	a.value = binary.LittleEndian.Uint16(b[at:]) & a.valueBits
	return a, true
}

// countSameLayout counts the consecutive records after the record at pos that have the same layout. index is the batch
// index of the first record to compare.
func (c *checker) countSameLayout(b []byte, pos int, index int32, lowest, highest *int64) int32 {
	a, ok := layoutOf(b, pos)
	if !ok {
		return 0
	}
	return a.count(b[pos+a.size:], c.h.NumRecords-index, lowest, highest)
}

// count counts up to n consecutive records in b that have this layout. It extends the range [*lowest, *highest] to
// include their timestamp deltas.
func (a *recordLayout) count(b []byte, n int32, lowest, highest *int64) (found int32) {
	low, high := *lowest, *highest
	secondByte := uint64(0)
	if a.timeBytes == 2 {
		secondByte = 0x3f80
	}
	for ; found < n && len(b) >= a.size+skimHead; b = b[a.size:] {
		x := binary.LittleEndian.Uint64(b)
		if x&a.headBits != a.head || binary.LittleEndian.Uint16(b[a.valueAt:])&a.valueBits != a.value ||
			b[a.size-1] != 0 {
			break
		}
		d := x >> a.timeShift
		d = d&0x7f | d>>1&secondByte
		delta := int64(d>>1) ^ -int64(d&1)
		low, high = min(low, delta), max(high, delta)
		found++
	}
	*lowest, *highest = low, high
	return found
}
