package storage

import (
	"hash/maphash"
	"math/bits"
)

// OffsetMap maps each key in a section of a log to its latest offset. It stores 88 bits of each key's hash, so its
// memory use is bounded and independent of key length. With n keys, the probability of a collision is n²/2⁸⁹. For the
// eight million keys that fit into the default log.cleaner.dedupe.buffer.size, that is one collision in 10¹³
// compactions. Each map has its own random seeds, so a client can't choose keys that collide. Kafka's SkimpyOffsetMap
// uses 24 bytes per key; this map uses 16.
//
// The map is an open-addressing hash table that starts small and doubles up to its maximum size, so small logs need
// little memory. A third of the memory limit is reserved for the old table during a resize. A map isn't safe for
// concurrent use, but can be reused for any number of logs.
type OffsetMap struct {
	seedLow, seedHigh maphash.Seed
	minSlots          int // initial number of slots; it doubles up to maxSlots
	maxSlots          int
	loadFactor        float64

	base  int64 // offsets are stored relative to base
	slots []mapSlot
	n     int // number of entries
	limit int // capacity of the current table
	max   int // capacity of the largest table
}

// mapSlot is one entry. The field low has 64 bits of the hash, which determine the slot. The field rest has 24 more
// bits of the hash in its high bits. Its low 40 bits are the offset minus the map's base, plus one, so that rest is 0
// only in an empty slot.
type mapSlot struct{ low, rest uint64 }

const (
	offsetMapSlotBytes = 16
	offsetMapMinSlots  = 1 << 10
	// offsetMapFill is the load factor at which a table grows. The largest table is filled up to loadFactor.
	offsetMapFill = 0.75
	offsetBits    = 40
	offsetMask    = 1<<offsetBits - 1
	// maxMapSpan is the largest distance of an offset from the map's base.
	maxMapSpan = offsetMask - 1
)

// NewOffsetMap returns a map that uses at most maxBytes of memory, and is full when the fraction of used slots reaches
// loadFactor. However small maxBytes is, the map has at least offsetMapMinSlots slots.
func NewOffsetMap(maxBytes int64, loadFactor float64) *OffsetMap {
	slots := max(maxBytes/offsetMapSlotBytes*2/3, offsetMapMinSlots)
	first, doublings := slots, 0
	for ; first >= 2*offsetMapMinSlots; doublings++ {
		first /= 2
	}
	slots = first << doublings
	if !(loadFactor > 0.1) { // the negated comparison also catches NaN
		loadFactor = 0.1
	}
	loadFactor = min(loadFactor, 0.99)
	return &OffsetMap{seedLow: maphash.MakeSeed(), seedHigh: maphash.MakeSeed(), minSlots: int(first),
		maxSlots: int(slots), loadFactor: loadFactor,
		max: max(int(float64(slots)*loadFactor), 1)}
}

// Reset empties the map and shrinks it to its initial size. The map then accepts offsets from base on.
func (m *OffsetMap) Reset(base int64) {
	m.base, m.n = base, 0
	if len(m.slots) == m.minSlots {
		clear(m.slots)
		return
	}
	m.slots = nil
	m.resize(m.minSlots)
}

// bytes returns how much memory the map takes now.
func (m *OffsetMap) bytes() int64 { return int64(len(m.slots)) * offsetMapSlotBytes }

func (m *OffsetMap) resize(slots int) {
	old := m.slots
	m.slots = make([]mapSlot, slots)
	m.limit = m.max
	if slots < m.maxSlots {
		m.limit = min(m.limit, int(float64(slots)*offsetMapFill))
	}
	for _, s := range old {
		if s.rest != 0 {
			i := m.firstSlot(s.low)
			for m.slots[i].rest != 0 {
				i = m.nextSlot(i)
			}
			m.slots[i] = s
		}
	}
}

// firstSlot returns the slot at which probing for a hash starts.
func (m *OffsetMap) firstSlot(low uint64) int {
	i, _ := bits.Mul64(low, uint64(len(m.slots)))
	return int(i)
}

func (m *OffsetMap) nextSlot(i int) int {
	i++
	if i == len(m.slots) {
		return 0
	}
	return i
}

// keyHash is a key's hash. Only the upper 24 bits of high are used.
type keyHash struct{ low, high uint64 }

func (m *OffsetMap) hash(key []byte) keyHash {
	return keyHash{maphash.Bytes(m.seedLow, key), maphash.Bytes(m.seedHigh, key) &^ offsetMask}
}

// put records that the key is at offset, which must not be below the map's base. It returns false in two cases: offset
// is more than maxMapSpan above the base, or the key is new and the map is full.
func (m *OffsetMap) put(h keyHash, offset int64) bool {
	rel := offset - m.base
	if rel > maxMapSpan {
		return false
	}
	entry := h.high | uint64(rel+1)
	for i := m.firstSlot(h.low); ; i = m.nextSlot(i) {
		s := &m.slots[i]
		if s.rest == 0 {
			if m.n >= m.limit {
				if m.n >= m.max || len(m.slots) >= m.maxSlots {
					return false
				}
				m.resize(min(2*len(m.slots), m.maxSlots))
				return m.put(h, offset)
			}
			*s = mapSlot{h.low, entry}
			m.n++
			return true
		}
		if s.low == h.low && s.rest&^offsetMask == h.high {
			s.rest = max(s.rest, entry)
			return true
		}
	}
}

// latest returns the key's latest offset, or -1 if the map doesn't have the key.
func (m *OffsetMap) latest(h keyHash) int64 {
	if m.n == 0 {
		return -1
	}
	for i := m.firstSlot(h.low); ; i = m.nextSlot(i) {
		s := &m.slots[i]
		if s.rest == 0 {
			return -1
		}
		if s.low == h.low && s.rest&^offsetMask == h.high {
			return m.base + int64(s.rest&offsetMask) - 1
		}
	}
}
