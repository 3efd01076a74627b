package storage

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
)

// segmentList owns a log's view: each change of its segments or offsets is a method here. It does no I/O and takes no
// lock. Readers call current and generation at any time; all other methods require Log.mu.
//
// Readers share a view's slice of segments, and compare views by address. So no method changes a slice in place, or
// reuses a view.
type segmentList struct {
	view atomic.Pointer[view]
	// views allocates those of extend, several at a time.
	views slab[view]
	// rewrites is incremented when a rewrite begins, and again when it ends.
	rewrites atomic.Int64

	// writers is Log.mu. checked makes each change panic if it breaks a rule of view.check.
	writers *sync.Mutex
	checked bool
}

// current returns the latest view.
func (s *segmentList) current() *view { return s.view.Load() }

// open sets the first view, which the list takes over. Its start offset may lie above its end until the log restarts.
func (s *segmentList) open(v *view) {
	v.closed = closedBytes(v.segments)
	s.publish(v)
}

// extend adds the batches that were written to the active segment, and that end at leo. Every append calls it, so it
// neither allocates nor walks the segments.
func (s *segmentList) extend(leo, written int64) {
	next := s.views.take()
	*next = *s.current()
	next.leo = leo
	next.size += written
	s.publish(next)
}

// roll closes the active segment, and adds an empty one.
func (s *segmentList) roll(active *segment) {
	v := *s.current()
	v.size = 0
	s.publishWith(v, slices.Concat(v.segments, []*segment{active}))
}

// dropBefore advances the log start offset, and removes the segments in front of the one at kept. It returns those.
func (s *segmentList) dropBefore(start, kept int64) (dropped []*segment) {
	v := *s.current()
	first := v.floor(kept)
	v.start = max(v.start, start)
	s.publishWith(v, v.segments[first:])
	return v.segments[:first]
}

// replace puts one segment in the place of n closed ones, from index at on.
func (s *segmentList) replace(at, n int, with *segment) {
	v := *s.current()
	s.publishWith(v, slices.Concat(v.segments[:at], []*segment{with}, v.segments[at+n:]))
}

// truncate puts a shortened active segment in the place of those from index at on. The log then ends at leo.
func (s *segmentList) truncate(at int, active *segment, leo int64) {
	v := s.current()
	s.publishWith(view{start: min(v.start, leo), leo: leo, size: active.size.Load()},
		slices.Concat(v.segments[:at], []*segment{active}))
}

// restart replaces all segments with an empty one.
func (s *segmentList) restart(active *segment) {
	s.publishWith(view{start: active.base, leo: active.base}, []*segment{active})
}

// insertMissing adds an empty, closed segment at index at, and sets the log start offset.
func (s *segmentList) insertMissing(at int, missing *segment, start int64) {
	v := *s.current()
	v.start = start
	s.publishWith(v, slices.Concat(v.segments[:at], []*segment{missing}, v.segments[at:]))
}

// lowerStart moves the log start offset back, within the segments that the log has.
func (s *segmentList) lowerStart(start int64) {
	v := *s.current()
	v.start = start
	s.publish(&v)
}

// adopt switches to the segments of a complete copy of the log. The offsets stay.
func (s *segmentList) adopt(copied *view) {
	v := *s.current()
	v.size = copied.size
	s.publishWith(v, copied.segments)
}

// publishWith publishes the offsets and the active size of v, with other segments.
func (s *segmentList) publishWith(v view, segments []*segment) {
	v.segments = segments
	v.closed = closedBytes(segments)
	s.publish(&v)
}

func (s *segmentList) publish(v *view) {
	held.Check(s.writers)
	if s.checked {
		isFirst := s.current() == nil
		if err := v.check(isFirst); err != nil {
			panic(fmt.Sprintf("invalid view of %s: %v", v.active().dir, err))
		}
	}
	s.view.Store(v)
}

// generation identifies the time between two rewrites. A rewrite is a truncation, a restart or an insertion. It
// invalidates what compactions, repairs and readers have derived from an earlier view.
type generation int64

// generation returns the current one. To learn whether a view is still valid, load its generation first.
func (s *segmentList) generation() generation { return generation(s.rewrites.Load()) }

// changedSince reports whether a rewrite was running in g, or has begun since.
func (s *segmentList) changedSince(g generation) bool { return g%2 != 0 || g != s.generation() }

// beginRewrite must precede the first change to the files. Until endRewrite, the view may refer to removed ones.
func (s *segmentList) beginRewrite() { s.rewrites.Add(1) }

// endRewrite must follow even if the rewrite has failed. Otherwise a reader would retry forever.
func (s *segmentList) endRewrite() { s.rewrites.Add(1) }
