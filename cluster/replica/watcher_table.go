package replica

import "hash/maphash"

// watcherTable is a hash set of watchers with linear probing.
//
// Watchers come and go with every fetch. A Go map marks each deleted slot and grows when marks fill it, so it takes 30
// to 110 bytes for a watcher, depending on the order of the calls. This table closes the hole that a removal leaves,
// and takes 20 to 26 bytes for each watcher that it held at its fullest.
type watcherTable struct {
	slots []Watcher // nil marks a free slot; there is always one
	count int
	seed  maphash.Seed
}

// newWatcherTable returns a table of the watchers that aren't nil, with room for at least count.
func newWatcherTable(watchers []Watcher, count int) *watcherTable {
	t := &watcherTable{slots: make([]Watcher, count*8/5), seed: maphash.MakeSeed()}
	for _, w := range watchers {
		if w != nil {
			t.slots[t.find(w)] = w
			t.count++
		}
	}
	return t
}

func (t *watcherTable) add(w Watcher) {
	at := t.find(w)
	if t.slots[at] != nil {
		return
	}
	t.slots[at] = w
	t.count++

	if t.count > len(t.slots)*4/5 {
		*t = *newWatcherTable(t.slots, t.count)
	}
}

func (t *watcherTable) remove(w Watcher) {
	hole := t.find(w)
	if t.slots[hole] == nil {
		return
	}

	// A search ends at a free slot, so each later watcher whose search passes the hole must move into it.
	for at := t.next(hole); t.slots[at] != nil; at = t.next(at) {
		if t.distance(t.home(t.slots[at]), at) >= t.distance(hole, at) {
			t.slots[hole] = t.slots[at]
			hole = at
		}
	}
	t.slots[hole] = nil
	t.count--
}

// find returns the index of the slot that holds w, or of the free slot in which it belongs.
func (t *watcherTable) find(w Watcher) int {
	at := t.home(w)
	for t.slots[at] != nil && t.slots[at] != w {
		at = t.next(at)
	}
	return at
}

// home returns the index at which the search for w starts.
func (t *watcherTable) home(w Watcher) int {
	return int(maphash.Comparable(t.seed, w) % uint64(len(t.slots)))
}

func (t *watcherTable) next(at int) int {
	if at+1 == len(t.slots) {
		return 0
	}
	return at + 1
}

// distance returns how many steps a search takes from one index to another.
func (t *watcherTable) distance(from, to int) int {
	if to < from {
		return to + len(t.slots) - from
	}
	return to - from
}
