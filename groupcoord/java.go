package groupcoord

import "github.com/kbroker/kbroker/internal/coord"

// javaBucket returns the bucket of a key in a java.util.HashMap with 16 buckets.
func javaBucket(s string) int {
	h := uint32(coord.JavaHash(s))
	return int((h ^ h>>16) & 15)
}

// utf16Len returns the number of UTF-16 units in a string, which is its length in Java.
func utf16Len(s string) int {
	n := 0
	for _, r := range s {
		n++
		if r >= 0x10000 {
			n++
		}
	}
	return n
}
