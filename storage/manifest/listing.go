package manifest

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// Segment reports its current damage whenever its entry is written. It must take no lock.
type Segment interface {
	KnownDamage() Damage
}

// Listing is a segment's place in the manifest. The base offset can't serve as the key, because a segment and its
// replacement share it. Only the manifest changes a listing, and reading one takes no lock.
type Listing struct {
	Segment   Segment
	entry     atomic.Pointer[Entry]
	withdrawn atomic.Bool
}

// Entry returns the segment's entry, or nil if it has none yet. The caller must not modify it.
func (l *Listing) Entry() *Entry { return l.entry.Load() }

// Durable reports whether the segment is listed as durable.
func (l *Listing) Durable() bool {
	e := l.Entry()
	return e != nil && !e.Unsynced
}

// Withdrawn reports whether the segment is excluded from the manifest.
func (l *Listing) Withdrawn() bool { return l.withdrawn.Load() }

func (l *Listing) record() Record { return Record{Entry: *l.Entry(), Damage: l.Segment.KnownDamage()} }

// Attach connects a segment with the entry that Read has returned for it.
func (m *Manifest) Attach(l *Listing, e Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(l, &e)
}

// Add lists a durable segment. The next Flush stores it.
func (m *Manifest) Add(l *Listing, e Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(l, &e)
	m.added = append(m.added, l)
}

// put sets a listing's entry, and lists it unless it is withdrawn. The caller holds mu.
func (m *Manifest) put(l *Listing, e *Entry) {
	l.entry.Store(e)
	if l.Withdrawn() {
		return
	}
	if i, found := m.search(e.Start); found {
		m.listed[i] = l
	} else {
		m.listed = slices.Insert(m.listed, i, l)
	}
}

func (m *Manifest) search(start int64) (int, bool) {
	return slices.BinarySearchFunc(m.listed, start, func(l *Listing, start int64) int {
		return cmp.Compare(l.Entry().Start, start)
	})
}

// Amend changes a segment's entry, if it has one, but never its Start. The next Flush stores the change.
func (m *Manifest) Amend(l *Listing, change func(*Entry)) {
	for old := l.Entry(); old != nil; old = l.Entry() {
		e := *old
		change(&e)
		if e == *old {
			return
		}
		if l.entry.CompareAndSwap(old, &e) {
			m.MarkChanged()
			return
		}
	}
}

// Unlist discards the entry of a segment whose file has been replaced or removed. The next Flush stores that.
func (m *Manifest) Unlist(l *Listing) {
	if l.Entry() == nil || l.Withdrawn() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listed = slices.DeleteFunc(m.listed, func(listed *Listing) bool { return listed == l })
	l.entry.Store(nil)
	m.MarkChanged()
}

// Reinstate undoes Withdraw for segments that stay in the log after all.
func (m *Manifest) Reinstate(listings []*Listing) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range listings {
		l.withdrawn.Store(false)
		if e := l.Entry(); e != nil {
			m.put(l, e)
		}
	}
	m.MarkChanged()
}

// records returns the records of the selected listings.
func records(listings []*Listing, selected func(*Listing) bool) (records []Record) {
	for _, l := range listings {
		if selected(l) {
			records = append(records, l.record())
		}
	}
	return records
}
