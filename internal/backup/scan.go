package backup

import (
	"github.com/kbroker/kbroker/storage/batch"
)

// scan is one pass over chunks on behalf of the planner. The caller reads each chunk that next returns, and passes its
// batches to add. Scans share no state, so they can run concurrently.
type scan struct {
	chunks []chunk
	// skip is called once for each chunk, in order, and reports whether the chunk can be skipped. It may be nil.
	skip func(chunk) bool
	// visit is called for each batch, and reports whether the scan continues.
	visit func(h batch.Header, b []byte) bool
}

// next returns the next chunk to read, or false at the end of the scan.
func (s *scan) next() (chunk, bool) {
	for len(s.chunks) > 0 {
		c := s.chunks[0]
		s.chunks = s.chunks[1:]
		if s.skip == nil || !s.skip(c) {
			return c, true
		}
	}
	return chunk{}, false
}

// add processes the batches of the chunk that next has returned.
func (s *scan) add(batches []byte) {
	for h, b := range eachBatch(batches) {
		if !s.visit(h, b) {
			s.chunks = nil
			return
		}
	}
}
