package ingest

import (
	"bytes"
	"iter"
	"math/rand/v2"
	"testing"
)

func TestBatcher_builds_the_batches_of_NextBatch(t *testing.T) {
	const maxBytes = 1000
	rng := rand.New(rand.NewPCG(1, 2))
	batcher := NewBatcher(maxBytes, 500)
	for range 500 {
		records := make([]Record, rng.IntN(20))
		for i := range records {
			value := bytes.Repeat([]byte{byte(i)}, rng.IntN(1<<rng.IntN(12)))
			records[i] = Record{TimestampMillis: rng.Int64N(1000), Value: value}
		}

		rest := records
		for got := range batcher.Batches(withTimestamps(records)) {
			want, n, err := NextBatch(rest, maxBytes)
			if err != nil || !bytes.Equal(got, want.Bytes()) {
				t.Fatalf("got the batch %x, want %x (%v)", got, want.Bytes(), err)
			}
			rest = rest[n:]
		}
		if len(rest) > 0 {
			t.Fatalf("%d of %d records are in no batch", len(rest), len(records))
		}
	}
}

func withTimestamps(records []Record) iter.Seq2[*Record, int64] {
	return func(yield func(*Record, int64) bool) {
		for _, r := range records {
			if !yield(&Record{Key: r.Key, Value: r.Value}, r.TimestampMillis) {
				return
			}
		}
	}
}
