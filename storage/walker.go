package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// These errors describe data that isn't a valid batch. Recovery truncates the log at the first such data, and logs a
// warning with the error.
var (
	ErrTornBatch    = errors.New("torn batch: the file ends in the middle of a batch")
	ErrZeroedBatch  = errors.New("zeroed batch: the file has zeros where a batch should begin")
	ErrInvalidBatch = errors.New("invalid batch")
)

// isInvalidBatch reports whether err is one of the errors above.
func isInvalidBatch(err error) bool {
	return errors.Is(err, ErrTornBatch) || errors.Is(err, ErrZeroedBatch) || errors.Is(err, ErrInvalidBatch)
}

// walkBuffer is how many bytes a walker reads at a time. If batches are large, it reads only their headers.
const walkBuffer = 16 << 10

var walkBuffers = sync.Pool{New: func() any { return new([walkBuffer]byte) }}

// walker steps through the batch headers of a .log file between two positions.
//
//	for w.next() { use w.header, w.pos }
//	if w.err != nil { there is no valid batch at w.pos, before w.end }
type walker struct {
	file   vfs.Readable
	end    int64
	pos    int64        // position where the current batch begins
	header batch.Header // header of the current batch
	err    error

	// bad are the damaged places that the walker steps over. skipped is true if one lies before the current batch.
	bad     []badExtent
	skipped bool
	// gapless is true if a gap between two batches would be damage that isn't known yet.
	gapless bool

	size   int64 // size of the current batch in bytes
	buf    *[walkBuffer]byte
	bufPos int64
	bufLen int
}

func newWalker(f vfs.Readable, pos, end int64) walker { return walker{file: f, pos: pos, end: end} }

// newWalker returns a walker for the segment's .log file, which h holds open. It steps over known damage.
func (s *segment) newWalker(h *handle, pos, end int64) walker {
	return walker{file: h.log, pos: pos, end: end, bad: s.holes(), gapless: s.badExtents() == nil && s.mustBeGapless()}
}

func (w *walker) close() {
	if w.buf != nil {
		walkBuffers.Put(w.buf)
		w.buf = nil
	}
}

// next advances to the next batch. It returns false at the end. It also returns false, and sets err, if there is no
// complete batch at pos.
func (w *walker) next() bool {
	w.pos += w.size
	w.size = 0
	w.skipped = false
	for ; len(w.bad) > 0 && w.bad[0].pos <= w.pos; w.bad = w.bad[1:] {
		if end := min(w.bad[0].end, w.end); end > w.pos {
			w.pos, w.skipped = end, true
		}
	}

	left := w.end - w.pos
	if left <= 0 || w.err != nil {
		return false
	}
	if left < batch.HeaderSize {
		w.err = ErrTornBatch
		if b, err := w.bytes(int(left)); err == nil && allZero(b) {
			w.err = ErrZeroedBatch
		}
		return false
	}

	b, err := w.bytes(batch.HeaderSize)
	if err != nil {
		w.err = err
		return false
	}
	h, err := batch.ParseHeader(b)
	if err != nil {
		w.err = err
		return false
	}
	if w.err = CheckStoredHeader(&h, left, b); w.err != nil {
		return false
	}
	w.header, w.size = h, int64(h.Size())
	return true
}

// retry rereads the file after next has found no valid batch, because a running broker may have written a batch there
// since the walker filled its buffer.
func (w *walker) retry() bool {
	if !isInvalidBatch(w.err) || w.bufPos == w.pos {
		return false
	}
	w.err, w.bufLen = nil, 0
	return w.next()
}

// CheckStoredHeader returns an error if a batch's header is invalid. b starts with the encoded header, and left is the
// number of bytes from the start of the batch to the end of the .log file.
func CheckStoredHeader(h *batch.Header, left int64, b []byte) error {
	switch {
	case allZero(b):
		return ErrZeroedBatch
	case h.Magic != batch.Magic:
		return fmt.Errorf("%w: unsupported magic %d", ErrInvalidBatch, h.Magic)
	case int64(h.Length) < batch.HeaderSize-batch.Overhead:
		return fmt.Errorf("%w: length %d is too small for a batch header", ErrInvalidBatch, h.Length)
	case h.BaseOffset < 0 || h.LastOffsetDelta < 0 || h.LastOffset() < h.BaseOffset:
		return fmt.Errorf("%w: invalid offset range %d to %d", ErrInvalidBatch, h.BaseOffset, h.LastOffset())
	case int64(h.Size()) > left:
		return ErrTornBatch
	}
	return nil
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// bytes returns the n bytes at pos. n is at most the size of a header.
func (w *walker) bytes(n int) ([]byte, error) {
	if w.buf == nil {
		w.buf = walkBuffers.Get().(*[walkBuffer]byte)
	}
	buffered := w.pos >= w.bufPos && w.pos+int64(n) <= w.bufPos+int64(w.bufLen)
	if !buffered {
		if err := w.fill(n); err != nil {
			return nil, err
		}
	}
	start := int(w.pos - w.bufPos)
	return w.buf[start : start+n], nil
}

// fill reads at least n bytes at pos into the buffer.
func (w *walker) fill(n int) error {
	want := int64(walkBuffer)
	if w.header.Size() >= walkBuffer/2 { // after a large batch, reading ahead is unlikely to reach another header
		want = batch.HeaderSize
	}
	if len(w.bad) > 0 {
		want = min(want, w.bad[0].pos-w.pos)
	}
	want = max(int64(n), min(want, w.end-w.pos))

	w.bufLen = 0
	got, err := w.file.ReadAt(w.buf[:want], w.pos)
	if got < n && vfs.Unreadable(err) { // the bad sector may lie behind the wanted bytes
		got, err = w.file.ReadAt(w.buf[:n], w.pos)
	}
	if got < n {
		if err == nil || errors.Is(err, io.EOF) {
			return ErrTornBatch
		}
		return err
	}
	w.bufPos, w.bufLen = w.pos, got
	return nil
}

// batch reads the whole current batch. The allocation is safe, because next has checked that the batch fits in the
// file.
func (w *walker) batch() ([]byte, error) {
	b := make([]byte, w.size)
	if err := vfs.ReadFull(w.file, b, w.pos); err != nil {
		return nil, err
	}
	return b, nil
}

// castagnoli is the CRC-32C table for batch checksums.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// attributesAt is the position in a batch at which the checksummed part starts.
const attributesAt = 21

// validCRC verifies the current batch's checksum. It reads the batch in chunks into buf, because a batch may be very
// large.
func (w *walker) validCRC(buf []byte) (bool, error) {
	crc := uint32(0)
	for pos, end := w.pos+attributesAt, w.pos+w.size; pos < end; {
		n := min(int64(len(buf)), end-pos)
		if err := vfs.ReadFull(w.file, buf[:n], pos); err != nil {
			return false, err
		}
		crc = crc32.Update(crc, castagnoli, buf[:n])
		pos += n
	}
	return crc == w.header.CRC, nil
}

// parseMarker returns the transaction marker in a control batch. ok is false if the batch has none, for example because
// compaction emptied it.
func parseMarker(b []byte) (m marker, ok bool) {
	err := batch.EachRecord(b, maxControlBatch, func(i int, r batch.Record) error {
		if i > 0 || len(r.Key) < 4 || len(r.Value) < 6 {
			return nil
		}
		kind := int16(binary.BigEndian.Uint16(r.Key[2:]))
		if kind != markerAbort && kind != markerCommit {
			return nil
		}
		m = marker{abort: kind == markerAbort, coordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}
		ok = true
		return nil
	})
	return m, ok && err == nil
}

const (
	markerAbort  = 0
	markerCommit = 1
	// maxControlBatch limits the decompressed size of a control batch.
	maxControlBatch = 1 << 20
)

// marker is the record that commits or aborts a transaction.
type marker struct {
	abort            bool
	coordinatorEpoch int32
}
