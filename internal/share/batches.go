package share

import (
	"errors"
	"io"
	"sync"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// scanBuffer is how many bytes are read at a time to locate batches.
	scanBuffer = 8 << 10
	// maxEmptyBytes is enough for a batch with a transaction marker. No more than that is read of large batches.
	maxEmptyBytes = 128
)

var scanBuffers = sync.Pool{New: func() any { return new([scanBuffer]byte) }}

var errIncompleteBatch = errors.New("a record batch that was read from the log is incomplete")

// foundBatch is a batch with its byte range in the fetched data.
type foundBatch struct {
	Batch
	from, to int64
}

// findBatches appends the batches in r to found, up to the one that contains offset upTo.
func findBatches(found []foundBatch, r *storage.Records, aborted []storage.AbortedTxn, upTo int64) ([]foundBatch,
	error) {
	buf := scanBuffers.Get().(*[scanBuffer]byte)
	defer scanBuffers.Put(buf)
	have, haveAt, size := buf[:0], int64(0), 0
	txns := storage.NewAbortedSet(aborted)
	for pos := int64(0); pos < r.Bytes; pos += int64(size) {
		if min(pos+maxEmptyBytes, r.Bytes) > haveAt+int64(len(have)) {
			want := int64(scanBuffer)
			if size > scanBuffer/2 {
				want = maxEmptyBytes
			}
			have, haveAt = buf[:min(want, r.Bytes-pos)], pos
			if err := ReadChunks(r.Chunks, have, pos); err != nil {
				return found, err
			}
		}
		h, err := batch.ParseHeader(have[pos-haveAt:])
		if err != nil {
			return found, errors.Join(errIncompleteBatch, err)
		}
		if size = h.Size(); size < batch.HeaderSize || h.LastOffset() < h.BaseOffset {
			return found, errIncompleteBatch
		}
		b := Batch{First: h.BaseOffset, Last: h.LastOffset(), Aborted: txns.Contains(&h),
			Empty: isEmpty(&h, have[pos-haveAt:], r.MayHaveEmptyBatches)}
		found = append(found, foundBatch{b, pos, pos + int64(size)})
		if h.LastOffset() >= upTo {
			break
		}
	}
	return found, nil
}

// isEmpty returns Batch.Empty for the batch at the start of b. A corrupt batch may have had records, and those of a
// placeholder may return, so neither is empty.
func isEmpty(h *batch.Header, b []byte, compacted bool) bool {
	// Elsewhere, a member gets the same markers as from Kafka, whose tests wait for their acknowledgement (SHARE-09).
	isCompactedMarker := compacted && h.IsControl()
	if h.NumRecords != 0 && !isCompactedMarker {
		return false
	}
	return !storage.IsPlaceholder(h) && h.Size() <= len(b) && batch.ValidCRC(b[:h.Size()])
}

// ReadChunks fills b from the concatenated chunks, starting at byte position pos.
func ReadChunks(chunks []vfs.Chunk, b []byte, pos int64) error {
	for i := range chunks {
		c := &chunks[i]
		if n := c.Len(); pos >= n {
			pos -= n
			continue
		}
		n := int(min(int64(len(b)), c.Len()-pos))
		if c.Bytes != nil {
			copy(b, c.Bytes[pos:])
		} else if m, err := c.File.ReadAt(b[:n], c.Off+pos); m < n {
			return err
		}
		b = b[n:]
		if len(b) == 0 {
			return nil
		}
		pos = 0
	}
	return io.ErrUnexpectedEOF
}
