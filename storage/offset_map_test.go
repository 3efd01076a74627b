package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestOffsetMap_keeps_the_latest_offsets_within_its_memory_budget(t *testing.T) {
	const budget = 153_600 * offsetMapSlotBytes
	m := NewOffsetMap(budget, 0.9)
	for round := range 2 {
		m.Reset(1 << 45)
		n := 0
		for i := range 200_000 {
			before := m.bytes()
			full := !m.put(m.hash(fmt.Append(nil, "key", i%95_000)), 1<<45+int64(i))
			if after := m.bytes(); after > before && before+after > budget {
				t.Fatalf("memory while the map grows: got %d + %d bytes, want at most %d", before, after, budget)
			}
			if full {
				break
			}
			n++
		}
		expect.RequireEqual(t, fmt.Sprintf("keys that fit in round %d", round), n, 92_160)
		expect.RequireEqual(t, fmt.Sprintf("keys that the map counts in round %d", round), m.n, 92_160)
		expect.RequireEqual(t, fmt.Sprintf("bytes of the full map in round %d", round), m.bytes(), 102_400*offsetMapSlotBytes)

		for i := range 95_000 {
			want := int64(1<<45 + i)
			if i >= 92_160 {
				want = -1
			}
			if got := m.latest(m.hash(fmt.Append(nil, "key", i))); got != want {
				t.Fatalf("offset of key %d: got %d, want %d", i, got, want)
			}
		}

		expect.RequireEqual(t, "a full map accepts a key that it has", m.put(m.hash([]byte("key1")), 1<<45+500_000), true)
		expect.RequireEqual(t, "new offset of that key", m.latest(m.hash([]byte("key1"))), 1<<45+500_000)
		expect.RequireEqual(t, "the map accepts an offset beyond its span",
			m.put(m.hash([]byte("key2")), 1<<45+maxMapSpan+1), false)
	}

	m.Reset(0)
	expect.Equal(t, "keys after Reset", m.n, 0)
	expect.Equal(t, "offset of an earlier key after Reset", m.latest(m.hash([]byte("key1"))), -1)
	if m.bytes() > 1<<20 {
		t.Errorf("bytes after Reset: got %d, want at most 1 MiB", m.bytes())
	}
}
