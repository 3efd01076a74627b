package batch

import "math/bits"

// uvarint32 reads an unsigned varint of at most five bytes at the beginning of b. n is the number of bytes read, or 0
// if there is no valid varint. As in Kafka, bits beyond the 32nd are dropped.
func uvarint32(b []byte) (v uint32, n int) {
	for i := 0; i < len(b) && i < 5; i++ {
		c := b[i]
		v |= uint32(c&0x7f) << (7 * i)
		if c < 0x80 {
			return v, i + 1
		}
	}
	return 0, 0
}

// varint32 reads a zig-zag varint of at most five bytes. n is the number of bytes read, or 0 if there is no valid
// varint.
func varint32(b []byte) (v int32, n int) {
	u, n := uvarint32(b)
	return int32(u>>1) ^ -int32(u&1), n
}

// varint32At is an inlinable fast path for a single-byte varint at pos, which is by far the most frequent case. It
// returns n = 0 for anything else, including a longer varint; the caller must then use varint32.
func varint32At(b []byte, pos int) (v int32, n int) {
	if uint(pos) < uint(len(b)) && b[pos] < 0x80 {
		return int32(b[pos]>>1) ^ -int32(b[pos]&1), 1
	}
	return 0, 0
}

// varint64 reads a zig-zag varint of at most ten bytes. n is the number of bytes read, or 0 if there is no valid
// varint.
func varint64(b []byte) (v int64, n int) {
	var u uint64
	for i := 0; i < len(b) && i < 10; i++ {
		c := b[i]
		u |= uint64(c&0x7f) << (7 * i)
		if c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), i + 1
		}
	}
	return 0, 0
}

func appendVarint32(dst []byte, v int32) []byte {
	u := uint32(v<<1) ^ uint32(v>>31)
	for u >= 0x80 {
		dst = append(dst, byte(u)|0x80)
		u >>= 7
	}
	return append(dst, byte(u))
}

func appendVarint64(dst []byte, v int64) []byte {
	u := uint64(v<<1) ^ uint64(v>>63)
	for u >= 0x80 {
		dst = append(dst, byte(u)|0x80)
		u >>= 7
	}
	return append(dst, byte(u))
}

func sizeVarint32(v int32) int {
	u := uint32(v<<1) ^ uint32(v>>31)
	return (bits.Len32(u|1) + 6) / 7
}

func sizeVarint64(v int64) int {
	u := uint64(v<<1) ^ uint64(v>>63)
	return (bits.Len64(u|1) + 6) / 7
}
