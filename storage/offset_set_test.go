package storage

import (
	"encoding/json"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// offsetModel is the model of an OffsetSet: bit n stands for offset n.
type offsetModel uint64

// modelOffsets bounds the random offsets. It is small, so that ranges often touch.
const modelOffsets = 24

func bitsOfRange(r OffsetRange) (b offsetModel) {
	for offset := r.Start; offset < r.End; offset++ {
		b |= 1 << offset
	}
	return b
}

// asSet returns the only valid form of the offsets.
func (b offsetModel) asSet() (s OffsetSet) {
	for b != 0 {
		start := bits.TrailingZeros64(uint64(b))
		r := OffsetRange{Start: int64(start), End: int64(start + bits.TrailingZeros64(^uint64(b>>start)))}
		s = append(s, r)
		b &^= bitsOfRange(r)
	}
	return s
}

// randomOffsetRange returns a range that may be empty or reversed.
func randomOffsetRange(random *rand.Rand) OffsetRange {
	start := random.Int64N(modelOffsets)
	return OffsetRange{Start: start, End: start + random.Int64N(10) - 2}
}

func randomOffsetModel(random *rand.Rand) (b offsetModel) {
	for range random.IntN(6) {
		b |= bitsOfRange(randomOffsetRange(random))
	}
	return b
}

// forOffsetSeeds checks a property with the same seeds in each run.
func forOffsetSeeds(t *testing.T, check func(random *rand.Rand)) {
	t.Helper()
	for seed := range uint64(3000) {
		check(rand.New(rand.NewPCG(seed, 0)))
		if t.Failed() {
			t.Fatalf("the property fails with seed %d", seed)
		}
	}
}

func TestOffsetSet_IsTheUnionOfRangesInAnyOrder(t *testing.T) {
	forOffsetSeeds(t, func(random *rand.Rand) {
		var ranges []OffsetRange
		var model offsetModel
		for range 8 {
			r := randomOffsetRange(random)
			ranges = append(ranges, r)
			model |= bitsOfRange(r)
			expect.Equal(t, fmt.Sprint("set of ", ranges), OffsetSetOf(ranges...), model.asSet())
		}
	})
}

func TestOffsetSet_CombinesLikeItsModel(t *testing.T) {
	forOffsetSeeds(t, func(random *rand.Rand) {
		a, b, r := randomOffsetModel(random), randomOffsetModel(random), randomOffsetRange(random)
		s, o := a.asSet(), b.asSet()
		expect.Equal(t, fmt.Sprint(s, " minus ", o), s.Minus(o), (a &^ b).asSet())
		expect.Equal(t, fmt.Sprint(s, " intersected with ", o), s.Intersect(o), (a & b).asSet())
		expect.Equal(t, fmt.Sprint(s, " within ", r), s.Within(r), (a & bitsOfRange(r)).asSet())
		expect.Equal(t, "the operands afterwards", []OffsetSet{s, o}, []OffsetSet{a.asSet(), b.asSet()})
	})
}

func TestOffsetSet_AnswersQueriesLikeItsModel(t *testing.T) {
	forOffsetSeeds(t, func(random *rand.Rand) {
		model, r := randomOffsetModel(random), randomOffsetRange(random)
		s, outside := model.asSet(), bitsOfRange(r)&^model
		of := fmt.Sprintf(" of %v, given %v", s, r)

		expect.Equal(t, "Count"+of, s.Count(), int64(bits.OnesCount64(uint64(model))))
		expect.Equal(t, "End"+of, s.End(), int64(bits.Len64(uint64(model))))
		expect.Equal(t, "Contains"+of, s.Contains(r), outside == 0)
		expect.Equal(t, "Overlaps"+of, s.Overlaps(r), model&bitsOfRange(r) != 0)
		expect.Equal(t, "Skip"+of, s.Skip(r.Start), r.Start+int64(bits.TrailingZeros64(^uint64(model>>r.Start))))

		var first OffsetRange
		if outside != 0 {
			first = outside.asSet()[0]
		}
		expect.Equal(t, "FirstOutside"+of, s.FirstOutside(r), first)

		later := slices.DeleteFunc(slices.Clone(s), func(own OffsetRange) bool { return own.End <= r.Start })
		expect.Equal(t, "EndingAbove"+of, s.EndingAbove(r.Start), later)
	})
}

func TestOffsetRange_IntersectsLikeItsModel(t *testing.T) {
	forOffsetSeeds(t, func(random *rand.Rand) {
		a, b := randomOffsetRange(random), randomOffsetRange(random)
		both := bitsOfRange(a) & bitsOfRange(b)
		expect.Equal(t, fmt.Sprint(a, " intersected with ", b), bitsOfRange(a.Intersect(b)), both)
		expect.Equal(t, fmt.Sprint("whether ", a, " overlaps ", b), a.Overlaps(b), both != 0)
	})
}

func TestOffsetSet_ReachesTheLargestOffset(t *testing.T) {
	rest := OffsetSetOf(OffsetRange{End: math.MaxInt64}).Minus(OffsetSet{{Start: 5, End: 7}})
	expect.Equal(t, "all offsets but two", rest, OffsetSet{{End: 5}, {Start: 7, End: math.MaxInt64}})
}

// Log messages, backup manifests and responses to other brokers have these forms.
func TestOffsetSet_IsWrittenAsAListOfRanges(t *testing.T) {
	s := OffsetSet{{Start: 1, End: 3}, {Start: 5, End: 6}}
	expect.Equal(t, "text", fmt.Sprint(s), "[1..2 5..5]")
	expect.Equal(t, "JSON", string(testkit.Must(json.Marshal(s))), `[{"start":1,"end":3},{"start":5,"end":6}]`)
}
