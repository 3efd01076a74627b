package text

import (
	"encoding/binary"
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
