package text

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode"
	"unicode/utf8"
)

// eachByte times a byte is a word with eight such bytes.
const eachByte = 0x0101010101010101

// AppendLower appends what bytes.ToLower returns. It converts eight ASCII characters at once.
func AppendLower(dst, s []byte) []byte {
	for len(s) > 0 {
		if len(s) >= 8 {
			if w := binary.LittleEndian.Uint64(s); w&(0x80*eachByte) == 0 {
				// Each sum has the top bit set in the bytes that are at least what was subtracted from 0x80.
				isUpper := (w + (0x80-'A')*eachByte) &^ (w + (0x80-'Z'-1)*eachByte) & (0x80 * eachByte)
				dst, s = binary.LittleEndian.AppendUint64(dst, w|isUpper>>2), s[8:]
				continue
			}
		}
		r, size := utf8.DecodeRune(s)
		dst, s = utf8.AppendRune(dst, unicode.ToLower(r)), s[size:]
	}
	return dst
}

// maxScannedPart limits the parts that ContainsLower compares in place, which can take len(s) * len(part) steps.
const maxScannedPart = 64

// ContainsLower reports whether bytes.ToLower(s) contains part, which must be in lower case.
func ContainsLower(s, part []byte) bool {
	if len(part) > 0 && len(part) <= maxScannedPart && isASCII(part) && !lowersToASCII(s) {
		return containsFold(s, part)
	}
	var buffer [1 << 10]byte // for most texts, this saves an allocation
	return bytes.Contains(AppendLower(buffer[:0], s), part)
}

func isASCII(s []byte) bool {
	return !slices.ContainsFunc(s, func(c byte) bool { return c >= utf8.RuneSelf })
}

// lowersToASCII reports whether s has one of the two other characters whose lower case is ASCII.
func lowersToASCII(s []byte) bool {
	const dottedI, kelvin = "\u0130", "\u212a"
	return bytes.Contains(s, []byte(dottedI)) || bytes.Contains(s, []byte(kelvin))
}

// containsFold reports whether s contains an ASCII text in any case. It rules out eight positions at once, by the
// text's first and last character.
func containsFold(s, part []byte) bool {
	const caseBit = 'a' - 'A'
	if len(s) < len(part) {
		return false
	}
	end := len(part) - 1
	first, last := uint64(part[0])*eachByte, uint64(part[end])*eachByte
	starts, ends := s[:len(s)-end], s[end:]

	at := 0
	for ; at+8 <= len(starts); at += 8 {
		differences := (binary.LittleEndian.Uint64(starts[at:at+8]) ^ first) |
			(binary.LittleEndian.Uint64(ends[at:at+8]) ^ last)
		differences &^= caseBit * eachByte
		// The top bit is set in each byte that is zero, and perhaps in some others.
		for hits := (differences - eachByte) &^ differences & (0x80 * eachByte); hits != 0; hits &= hits - 1 {
			if bytes.EqualFold(s[at+bits.TrailingZeros64(hits)/8:][:len(part)], part) {
				return true
			}
		}
	}
	for ; at < len(starts); at++ {
		if (s[at]^part[0])&^caseBit == 0 && bytes.EqualFold(s[at:][:len(part)], part) {
			return true
		}
	}
	return false
}
