package sharecoord

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestCombine compares combine with a model that has an entry for each offset (SHARE-04).
func TestCombine(t *testing.T) {
	const offsets = 40
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		model := map[int64]Batch{}
		var known []Batch
		start := int64(-1)
		for range 12 {
			var newer []Batch
			for range rng.IntN(5) {
				first := rng.Int64N(offsets)
				b := Batch{First: first, Last: first + rng.Int64N(12) - 1, State: int8(rng.IntN(3) * 2), Count: int16(rng.IntN(3))}
				newer = append(newer, b)
				for o := b.First; o <= b.Last; o++ {
					if old, ok := model[o]; !ok || compareState(b, old) > 0 {
						model[o] = b
					}
				}
			}
			if rng.IntN(3) == 0 {
				start = max(start, rng.Int64N(offsets))
			}
			known = combine(known, newer, start)
			var want []Batch
			for o := max(start, 0); o < offsets+12; o++ {
				b, ok := model[o]
				if !ok {
					continue
				}
				b.First, b.Last = o, o
				if n := len(want); n > 0 && want[n-1].Last == o-1 && compareState(want[n-1], b) == 0 {
					want[n-1].Last = o
				} else {
					want = append(want, b)
				}
			}
			if !slices.Equal(known, want) {
				t.Fatalf("seed %d: after %v from %d\n got  %v\n want %v", seed, newer, start, known, want)
			}
		}
	}
}

func TestCombineAtTheLastOffset(t *testing.T) {
	last := Batch{First: 5, Last: math.MaxInt64, Count: 1}
	got := combine([]Batch{last}, []Batch{{First: 7, Last: 8, State: 2, Count: 1}}, -1)
	want := []Batch{{5, 6, 0, 1}, {7, 8, 2, 1}, {9, math.MaxInt64, 0, 1}}
	if !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}
