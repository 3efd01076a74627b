package ingest

import "github.com/kbroker/kbroker/storage/batch"

// Batcher builds the batches that repeated calls of NextBatch would, from records that arrive one at a time.
type Batcher struct {
	maxBytes int
	current  *batch.Builder
	// reservedBytes is the size up to which current has memory.
	reservedBytes int
	full          [][]byte
}

// batcherGrowth is the factor by which a Batcher's buffer grows. The small steps of append would allocate five times a
// batch's size, which would take most of the time of a reset that writes records.
const batcherGrowth = 4

// NewBatcher returns a Batcher for batches of up to maxBytes.
func NewBatcher(maxBytes int) *Batcher {
	return &Batcher{maxBytes: maxBytes, current: batch.NewBuilder()}
}

// Add adds a copy of a record.
func (b *Batcher) Add(r Record) {
	if !hasSpace(b.current, r, b.maxBytes) {
		b.full = append(b.full, b.current.Build())
		b.current.Reset()
	}
	if needed := b.current.Size() + r.MaxBytes(); needed > b.reservedBytes {
		b.reservedBytes = max(needed, min(batcherGrowth*b.reservedBytes, b.maxBytes))
		b.current.Grow(b.reservedBytes - b.current.Size())
	}
	b.current.Append(r.TimestampMillis, r.Key, r.Value, r.Headers...)
}

// Batches returns the encoded batches. It must be called once, after at least one call of Add.
func (b *Batcher) Batches() [][]byte { return append(b.full, b.current.Build()) }
