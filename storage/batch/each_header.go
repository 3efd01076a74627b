package batch

import "iter"

// EachHeader iterates over the headers of the batches in records. It stops at the first batch that is incomplete or
// malformed.
func EachHeader(records []byte) iter.Seq[Header] {
	return func(yield func(Header) bool) {
		for len(records) > 0 {
			b, more, ok, err := Split(records)
			if err != nil || !ok {
				return
			}
			if h, err := ParseHeader(b); err != nil || !yield(h) {
				return
			}
			records = more
		}
	}
}
