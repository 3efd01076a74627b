package replica

import (
	"slices"
	"sync/atomic"
)

const (
	// maxFewWatchers is how many watchers a set keeps in a slice.
	maxFewWatchers = 16
	// spareWatchers is the capacity that an empty set retains, so that repeated long polls don't allocate.
	spareWatchers = 4
)

// watchers holds the requests that wait for a partition to change. Partition.mu guards it.
type watchers struct {
	// readers wait for committed records, followers for the log to grow, and starts for a follower's log start offset to
	// change.
	readers, followers, starts *watcherSet
	// changes counts the calls of collect. It is read without the lock.
	changes atomic.Uint32
}

// collect adds all watchers to those that w will wake. The change must already be visible to readers.
func (all *watchers) collect(w *wakeups) {
	all.changes.Add(1)
	all.readers.collect(w)
	all.followers.collect(w)
	all.starts.collect(w)
}

// watcherSet is a set of watchers; nil is an empty set. One fetch may watch thousands of partitions, so small sets must
// be cheap. They are stored in a slice, which needs no free slots and no hashing.
type watcherSet struct {
	few  []Watcher
	many *watcherTable // replaces few while there are too many watchers for a slice
}

// with adds a watcher, unless the set has it already. As with append, the caller must store the returned set.
func (s *watcherSet) with(w Watcher) *watcherSet {
	if s == nil {
		s = &watcherSet{}
	}
	switch {
	case s.many != nil:
		s.many.add(w)
	case slices.Contains(s.few, w):
	case len(s.few) < maxFewWatchers:
		s.few = append(s.few, w)
	default:
		s.many = newWatcherTable(s.few, len(s.few)+1)
		s.many.add(w)
		s.few = nil
	}
	return s
}

// remove removes a watcher, if the set has it.
func (s *watcherSet) remove(w Watcher) {
	if s == nil {
		return
	}
	if s.many != nil {
		s.many.remove(w)
		if s.many.count <= maxFewWatchers/2 { // the table never shrinks, so switch back to the slice
			for _, x := range s.many.slots {
				if x != nil {
					s.few = append(s.few, x)
				}
			}
			s.many = nil
		}
		return
	}
	i := slices.Index(s.few, w)
	if i < 0 {
		return
	}
	last := len(s.few) - 1
	s.few[i], s.few[last] = s.few[last], nil
	s.few = s.few[:last]
	if last == 0 && cap(s.few) > spareWatchers {
		s.few = nil
	}
}

// collect adds all watchers to those that w will wake.
func (s *watcherSet) collect(w *wakeups) {
	if s == nil {
		return
	}
	for _, x := range s.few {
		w.add(x)
	}
	if s.many == nil {
		return
	}
	for _, x := range s.many.slots {
		if x != nil {
			w.add(x)
		}
	}
}
