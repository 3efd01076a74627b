package storage

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// batchReader reads the batches of a .log file sequentially, in large chunks.
//
//	for r.next() { use r.batch, r.header, r.pos until the next call }
//	if r.err != nil { reading failed, or there is no valid batch at r.pos }
type batchReader struct {
	file   vfs.File
	end    int64
	pos    int64 // where the current batch begins
	batch  []byte
	header batch.Header
	err    error
	// throttle is called with the number of bytes before each read. If it returns an error, the reader stops.
	throttle func(bytes int) error

	buf    []byte // grows to hold a large batch; the start method shrinks it again
	size   int    // normal size of buf
	data   []byte // buffered bytes of the file, starting at pos
	readAt int64  // position of the next read
}

func (r *batchReader) start(f vfs.File, pos, end int64) {
	r.file, r.pos, r.end, r.readAt = f, pos, end, pos
	if len(r.buf) != r.size {
		r.buf = make([]byte, r.size)
	}
	r.batch, r.data, r.err = nil, nil, nil
}

// next advances to the next batch. It checks that the header is valid and that the batch fits into the file. It doesn't
// verify the checksum.
func (r *batchReader) next() bool {
	r.pos += int64(len(r.batch))
	r.data = r.data[len(r.batch):]
	r.batch = nil
	left := r.end - r.pos
	if left <= 0 || r.err != nil {
		return false
	}
	if len(r.data) < batch.HeaderSize && !r.fill(batch.HeaderSize, left) {
		return false
	}
	h, err := batch.ParseHeader(r.data)
	if err == nil {
		err = CheckStoredHeader(&h, left, r.data[:batch.HeaderSize])
	}
	if err != nil {
		r.err = err
		return false
	}
	if size := h.Size(); len(r.data) < size && !r.fill(size, left) {
		return false
	}
	r.header, r.batch = h, r.data[:h.Size()]
	return true
}

// fill reads until data has at least n bytes. left is the number of bytes in the file after pos.
func (r *batchReader) fill(n int, left int64) bool {
	if left < int64(n) {
		r.err = ErrTornBatch
		return false
	}
	buf := r.buf
	if n > len(buf) {
		buf = make([]byte, n+n/4)
		r.buf = buf
	}
	have := copy(buf, r.data)
	want := int(min(int64(len(buf)-have), r.end-r.readAt))
	if r.err = r.throttle(want); r.err != nil {
		return false
	}
	if err := vfs.ReadFull(r.file, buf[have:have+want], r.readAt); err != nil {
		r.err = err
		if errors.Is(err, vfs.ErrShortRead) {
			r.err = fmt.Errorf("%w: %w", ErrTornBatch, err)
		}
		return false
	}
	r.readAt += int64(want)
	r.data = buf[:have+want]
	return true
}
