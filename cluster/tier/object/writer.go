package object

import (
	"fmt"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxBlockBytes is the maximum size of a block that has more than one batch. At this size, the transfer time from a
// cloud store is about equal to the request's latency.
const maxBlockBytes = 4 << 20

// Writer builds one object in memory.
type Writer struct {
	data       []byte
	blocks     []blockInfo
	blockBytes int64
	nonce      uint64
}

// Summary describes a finished object.
type Summary struct {
	// Bytes is the size of the batches.
	Bytes int64
	// MaxTimestamp is -1 if no batch has a timestamp.
	MaxTimestamp int64
}

// NewWriter returns a Writer that reuses the memory of buf, which may be nil.
func NewWriter(buf []byte) *Writer { return &Writer{data: buf[:0], blockBytes: maxBlockBytes} }

// Label binds the object to the nonce in its name, so that it counts as corrupt under any other name.
func (w *Writer) Label(nonce uint64) { w.nonce = nonce }

// Bytes returns the size of the batches so far.
func (w *Writer) Bytes() int64 { return int64(len(w.data)) }

// Append copies whole batches, whose offsets must be increasing. It returns storage.ErrCorruptMessage for an invalid
// batch. If a corrupt segment were uploaded, the other replicas would delete their intact copies.
func (w *Writer) Append(batches []byte) error {
	for len(batches) > 0 {
		h, err := firstBatch(batches)
		if err != nil {
			return fmt.Errorf("%w: after offset %d: %w", storage.ErrCorruptMessage, w.nextOffset()-1, err)
		}
		b := batches[:h.Size()]
		switch {
		case !batch.ValidCRC(b):
			return fmt.Errorf("%w: wrong checksum for the batch at offset %d", storage.ErrCorruptMessage, h.BaseOffset)
		case h.BaseOffset < w.nextOffset():
			return fmt.Errorf("%w: offset %d follows offset %d", storage.ErrCorruptMessage, h.BaseOffset, w.nextOffset()-1)
		}
		if n := len(w.blocks); n == 0 || w.blocks[n-1].bytes+int64(len(b)) > w.blockBytes {
			w.blocks = append(w.blocks, blockInfo{position: w.Bytes(), maxTimestamp: batch.NoTimestamp})
		}
		last := &w.blocks[len(w.blocks)-1]
		last.bytes += int64(len(b))
		last.nextOffset, last.maxTimestamp = h.NextOffset(), max(last.maxTimestamp, h.MaxTimestamp)
		w.data, batches = append(w.data, b...), batches[len(b):]
	}
	return nil
}

func (w *Writer) nextOffset() int64 {
	if len(w.blocks) == 0 {
		return 0
	}
	return w.blocks[len(w.blocks)-1].nextOffset
}

// SizeWith returns the size that Finish would give the object without a state.
func (w *Writer) SizeWith(aborted []storage.AbortedTxn) int64 {
	x := &index{blocks: w.blocks, aborted: aborted, nonce: w.nonce}
	return w.Bytes() + int64(len(x.appendTo(nil))) + trailerBytes
}

// Finish returns the object. The aborted parameter must list every aborted transaction that overlaps the batches, in
// the order of the abort markers, even if the marker is in a later segment. The state parameter is stored as it is, and
// can be read with ReadState. The Writer can't be used afterwards.
func (w *Writer) Finish(aborted []storage.AbortedTxn, state []byte) ([]byte, Summary) {
	s := Summary{Bytes: w.Bytes(), MaxTimestamp: batch.NoTimestamp}
	for i := range w.blocks {
		b := &w.blocks[i]
		b.checksum = checksum(w.data[b.position : b.position+b.bytes])
		s.MaxTimestamp = max(s.MaxTimestamp, b.maxTimestamp)
	}
	data := append(w.data, state...)
	indexStart := len(data)
	data = (&index{blocks: w.blocks, aborted: aborted, nonce: w.nonce}).appendTo(data)
	encoded := data[indexStart:]
	return trailer{uint32(len(state)), checksum(state), uint32(len(encoded)), checksum(encoded)}.appendTo(data), s
}
