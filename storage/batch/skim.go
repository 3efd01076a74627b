package batch

import "encoding/binary"

const (
	// skimHead is how many bytes of a record skimRecord reads at a time.
	skimHead = 8
	// skimLeft is the minimum number of bytes that must remain in the batch for skimRecord to be used.
	skimLeft = skimHead + 1
	// maxSkimTimestamp bounds timestamps so that their sums and differences can't overflow an int64.
	maxSkimTimestamp = 1 << 61
)

// skim is the fast path for validating the records of an uncompressed batch, and handles nearly all batches. It applies
// the same rules as checkEach in a third of the time. It never rejects a batch: if it returns false, the caller must
// fall back to checkEach.
func (c *checker) skim(b []byte) (maxTimestamp int64, ok bool) {
	if !c.maySkim() {
		return 0, false
	}
	lowest, highest := int64(maxSkimTimestamp), int64(-maxSkimTimestamp) // range of the timestamp deltas
	allKeyed := true
	pos, size, tries := 0, 0, maxLayoutMisses
	for i := int32(0); i < c.h.NumRecords; i++ {
		var delta int64
		var keyed bool
		next := -1
		if len(b)-pos >= skimLeft {
			delta, _, next, keyed = skimRecord(b, pos)
		}
		if next < 0 {
			var s span
			if scan(b, pos, &s) != nil {
				return 0, false
			}
			delta, next, keyed = s.timestampDelta, s.end, s.keyStart >= 0
		}
		lowest, highest = min(lowest, delta), max(highest, delta)
		allKeyed = allKeyed && keyed
		if next-pos == size && tries > 0 && c.h.NumRecords-i > minRecordsForLayout {
			found := c.countSameLayout(b, pos, i+1, &lowest, &highest)
			if found == 0 {
				tries--
			}
			i, next = i+found, next+int(found)*size
			pos = next - size // position of the last record
		}
		size, pos = next-pos, next
	}
	if pos != len(b) || !c.acceptsSkimmed(allKeyed, lowest, highest) {
		return 0, false
	}
	return max(NoTimestamp, c.h.BaseTimestamp+highest), true
}

// maySkim reports whether the batch's header is ordinary enough for the fast paths.
func (c *checker) maySkim() bool {
	base, now := c.h.BaseTimestamp, c.rules.NowMillis
	return c.h.NumRecords > 0 && c.h.Attributes&attrLogAppendTime == 0 && base >= 0 && base <= maxSkimTimestamp &&
		now >= 0 && now <= maxSkimTimestamp
}

// acceptsSkimmed reports whether checkRecord would accept all records with timestamp deltas in the given range.
func (c *checker) acceptsSkimmed(allKeyed bool, lowest, highest int64) bool {
	r, base := &c.rules, c.h.BaseTimestamp
	missesKey := r.CompactedTopic && !allKeyed
	if missesKey || lowest < -maxSkimTimestamp || highest > maxSkimTimestamp {
		return false
	}
	inRange := r.NowMillis-(base+lowest) <= r.TimestampBeforeMaxMillis &&
		base+highest-r.NowMillis <= r.TimestampAfterMaxMillis
	return inRange || r.TimestampType != CreateTime
}

// skimDecompressed is the fast path for a compressed batch. It accepts the records at the start of b up to the first
// that is incomplete or unusual, and returns their size. If ok is false, it has accepted none, because one of them may
// break a rule.
func (c *checker) skimDecompressed(b []byte, maxRecord int) (size int, ok bool) {
	lowest, highest := int64(maxSkimTimestamp), int64(-maxSkimTimestamp)
	allKeyed, index := true, c.index
	for ; index < c.h.NumRecords && len(b)-size >= skimLeft; index++ {
		delta, offsetZigzag, next, keyed := skimRecord(b, size)
		if next < 0 || offsetZigzag != uint64(index)<<1 || next-size > maxRecord {
			break
		}
		lowest, highest = min(lowest, delta), max(highest, delta)
		allKeyed = allKeyed && keyed
		size = next
	}
	if size == 0 {
		return 0, true
	}
	if !c.acceptsSkimmed(allKeyed, lowest, highest) {
		return 0, false
	}
	c.index, c.maxTimestamp = index, max(c.maxTimestamp, c.h.BaseTimestamp+highest)
	return size, true
}

// skimRecord is a fast version of scan for typical records, in which all lengths and deltas are short varints. next is
// the position of the following record, or -1 if this record is malformed or needs the slow path. b must have at least
// skimLeft bytes from pos on.
func skimRecord(b []byte, pos int) (timestampDelta int64, offsetZigzag uint64, next int, keyed bool) {
	x := binary.LittleEndian.Uint64(b[pos:]) // invariant: the lowest byte of x is b[p]
	p := pos
	size := x & 0x7f
	if x&0x80 != 0 {
		if x&0x8000 != 0 {
			return 0, 0, -1, false
		}
		size |= x >> 1 & 0x3f80
		x >>= 8
		p++
	}
	end := p + 1 + int(size>>1)
	if size&1 != 0 || end > len(b) {
		return 0, 0, -1, false
	}
	x >>= 16 // skip the attributes byte
	p += 2

	d := x & 0x7f
	if x&0x80 != 0 {
		d |= x >> 1 & 0x3f80
		if x&0x8000 != 0 {
			if x&0x800000 != 0 {
				return 0, 0, -1, false
			}
			d |= x >> 2 & 0x1fc000
			x >>= 8
			p++
		}
		x >>= 8
		p++
	}
	x >>= 8
	p++
	timestampDelta = int64(d>>1) ^ -int64(d&1)

	offsetZigzag = x & 0x7f
	if x&0x80 != 0 { // the offset delta takes more than one byte
		offsetZigzag |= x >> 1 & 0x3f80
		if x&0x8000 != 0 {
			return 0, 0, -1, false
		}
		p++
	}
	p++

	b = b[:end]
	if p >= len(b) {
		return 0, 0, -1, false
	}
	n := int(b[p])
	p++
	if n >= 0x80 {
		if p >= len(b) || b[p] >= 0x80 {
			return 0, 0, -1, false
		}
		n = n&0x7f | int(b[p])<<7
		p++
	}
	if n&1 == 0 {
		p += n >> 1
		keyed = true
	}

	if p >= len(b) {
		return 0, 0, -1, false
	}
	n = int(b[p])
	p++
	if n >= 0x80 {
		if p >= len(b) || b[p] >= 0x80 {
			return 0, 0, -1, false
		}
		n = n&0x7f | int(b[p])<<7
		p++
	}
	if n&1 == 0 {
		p += n >> 1
	}

	if p >= len(b) {
		return 0, 0, -1, false
	}
	if n = int(b[p]); n != 0 {
		p = skimHeaders(b, p+1, n)
	} else {
		p++
	}
	if p != len(b) {
		return 0, 0, -1, false
	}
	return timestampDelta, offsetZigzag, end, keyed
}

// skimHeaders returns the position after the headers that start at pos, or -1 if they are malformed or need the slow
// path. number is the zig-zag encoded header count.
func skimHeaders(b []byte, pos, number int) int {
	if number >= 0x80 || number&1 != 0 {
		return -1
	}
	for range number {
		// In zig-zag encoding, number is twice the header count, so the loop runs once for each key and each value.
		if pos >= len(b) {
			return -1
		}
		n := int(b[pos])
		pos++
		if n >= 0x80 {
			if pos >= len(b) || b[pos] >= 0x80 {
				return -1
			}
			n = n&0x7f | int(b[pos])<<7
			pos++
		}
		if n&1 != 0 {
			return -1
		}
		pos += n >> 1
	}
	return pos
}
