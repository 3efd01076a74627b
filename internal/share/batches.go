package share

import (
	"errors"
	"io"
	"sort"
	"sync"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// scanBuffer is how many bytes are read at a time to locate batches. For large batches, only the header is read.
const scanBuffer = 8 << 10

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
	txns := abortedByProducer(aborted)
	for pos := int64(0); pos < r.Bytes; pos += int64(size) {
		if pos+batch.HeaderSize > haveAt+int64(len(have)) {
			want := int64(scanBuffer)
			if size > scanBuffer/2 {
				want = batch.HeaderSize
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
		found = append(found, foundBatch{Batch{First: h.BaseOffset, Last: h.LastOffset(), Aborted: txns.contains(&h)},
			pos, pos + int64(size)})
		if h.LastOffset() >= upTo {
			break
		}
	}
	return found, nil
}

// abortedTxns holds aborted transactions by producer ID, in offset order. One producer's transactions don't overlap.
type abortedTxns map[int64][]storage.AbortedTxn

func abortedByProducer(aborted []storage.AbortedTxn) abortedTxns {
	if len(aborted) == 0 {
		return nil
	}
	txns := abortedTxns{}
	for _, t := range aborted {
		txns[t.ProducerID] = append(txns[t.ProducerID], t)
	}
	return txns
}

// contains reports whether a batch belongs to one of the transactions.
func (t abortedTxns) contains(h *batch.Header) bool {
	if t == nil || !h.IsTransactional() || h.IsControl() {
		return false
	}
	of := t[h.ProducerID]
	i := sort.Search(len(of), func(i int) bool { return of[i].LastOffset >= h.BaseOffset })
	return i < len(of) && of[i].FirstOffset <= h.BaseOffset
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
