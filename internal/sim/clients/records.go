package clients

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// BytesOf copies the records of a read.
func BytesOf(r storage.Records) []byte {
	defer r.Release()
	b := make([]byte, 0, r.Bytes)
	for _, c := range r.Chunks {
		b = append(b, c.Bytes...)
	}
	return b
}

// EachBatch calls a function for each batch. The data must be whole batches.
func EachBatch(b []byte, fn func(raw []byte, h batch.Header) error) error {
	for len(b) > 0 {
		h, err := batch.ParseHeader(b)
		if err != nil {
			return err
		}
		if h.Size() > len(b) {
			return fmt.Errorf("%d bytes of a batch of %d", len(b), h.Size())
		}
		if err := fn(b[:h.Size()], h); err != nil {
			return err
		}
		b = b[h.Size():]
	}
	return nil
}

// filter returns the records that a consumer would return to its program, from an offset on. It omits markers and, if
// aborted isn't nil, records of aborted transactions. next is the offset to continue at.
func filter(raw []byte, aborted []storage.AbortedTxn, from int64, emit func(offset int64, r batch.Record)) (next int64,
	err error) {
	open := slices.Clone(aborted)
	slices.SortStableFunc(open, func(a, b storage.AbortedTxn) int { return int(a.FirstOffset - b.FirstOffset) })
	gone := map[int64]bool{} // producers whose records are aborted, up to their next marker
	next = from
	err = EachBatch(raw, func(raw []byte, h batch.Header) error {
		for len(open) > 0 && open[0].FirstOffset <= h.LastOffset() {
			gone[open[0].ProducerID] = true
			open = open[1:]
		}
		next = max(next, h.NextOffset())
		if h.IsControl() {
			return batch.EachRecord(raw, 1<<20, func(_ int, r batch.Record) error {
				if kind, err := batch.ParseControl(r.Key); err == nil && kind == batch.ControlAbort {
					delete(gone, h.ProducerID)
				}
				return nil
			})
		}
		if h.IsTransactional() && gone[h.ProducerID] {
			return nil
		}
		return batch.EachRecord(raw, 1<<20, func(_ int, r batch.Record) error {
			if at := h.BaseOffset + int64(r.OffsetDelta); at >= from {
				emit(at, r)
			}
			return nil
		})
	})
	return next, err
}
