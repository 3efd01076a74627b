package ingest

import (
	"iter"

	"github.com/kbroker/kbroker/storage/batch"
)

// Batcher builds the batches that repeated calls of NextBatch would, all in the same memory. Allocating each batch
// would take much of the time of a reset that writes records.
type Batcher struct {
	maxBytes int
	builder  *batch.Builder
	built    []byte
}

// NewBatcher returns a Batcher for batches of up to maxBytes. recordBytes is the most that the records of one call of
// Batches are expected to take.
func NewBatcher(maxBytes, recordBytes int) *Batcher {
	size := min(maxBytes, batch.HeaderSize+recordBytes)
	b := &Batcher{maxBytes: maxBytes, builder: batch.NewBuilder(), built: make([]byte, size)}
	b.builder.Grow(size)
	return b
}

// Batches iterates over the encoded batches of some records, each of which comes with the timestamp that replaces its
// own. A batch is valid until the next one is built.
func (b *Batcher) Batches(records iter.Seq2[*Record, int64]) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		b.builder.Reset()
		for r, millis := range records {
			if !hasSpace(b.builder, r, b.maxBytes) {
				if !yield(b.builder.BuildIn(b.built)) {
					return
				}
				b.builder.Reset()
			}
			b.builder.Append(millis, r.Key, r.Value, r.Headers...)
		}
		if b.builder.Len() > 0 {
			yield(b.builder.BuildIn(b.built))
		}
	}
}
