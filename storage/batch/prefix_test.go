package batch

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// CommonPrefix must agree with a record-by-record comparison, whether or not the records have the same layout.
func TestCommonPrefix_agrees_with_a_comparison_of_each_record(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	outcomes := map[bool]int{}
	for round := range 3000 {
		ofKeys, varied, builder := rng.IntN(2) == 0, rng.IntN(2) == 0, NewBuilder()
		var prefix []byte
		want := true
		for i := range 1 + rng.IntN(100) {
			data, other := []byte("\x00\x00\x00\x00\x07payload"), []byte("other")
			var headers []RecordHeader
			if varied {
				data = data[:PrefixSize+rng.IntN(7)]
			}
			switch rng.IntN(300) {
			case 0:
				data[rng.IntN(PrefixSize)]++
			case 1:
				data, other, want = data[:4], []byte("\x07other-longer"), false
			case 2:
				headers, want = []RecordHeader{{Key: "id"}}, false
			case 3, 4:
				headers = []RecordHeader{{Key: "trace"}}
			case 5, 6:
				data = nil
			}
			if len(data) >= PrefixSize {
				if prefix == nil {
					prefix = data[:PrefixSize]
				}
				want = want && bytes.HasPrefix(data, prefix)
			}
			if ofKeys {
				data, other = other, data
			}
			builder.Append(int64(i), other, data, headers...)
		}

		b, err := Parse(builder.Build())
		if err != nil {
			t.Fatal(err)
		}
		got, ok := CommonPrefix(b, ofKeys, "id")
		if ok != want {
			t.Fatalf("batch %d has a common prefix (of keys: %t): got %t, want %t; the batch: %x", round, ofKeys, ok, want,
				b.Bytes())
		}
		if ok && !bytes.Equal(got, prefix) {
			t.Fatalf("common prefix of batch %d (of keys: %t): got %x, want %x; the batch: %x", round, ofKeys, got, prefix,
				b.Bytes())
		}
		outcomes[ok]++
	}

	if outcomes[true] < 500 || outcomes[false] < 500 {
		t.Errorf("batches with and without a common prefix: got %d and %d, want at least 500 of each", outcomes[true],
			outcomes[false])
	}
}
