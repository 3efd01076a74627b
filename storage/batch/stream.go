package batch

import (
	"errors"
	"io"
	"sync"
)

// streamWindow is the number of decompressed bytes that are held in memory at a time during validation.
const streamWindow = 64 << 10

// recordStream reads records sequentially from a decompressor. It holds only a fixed-size window of the data in memory,
// however large the records are. For each record, call head and then body.
type recordStream struct {
	src   io.Reader
	limit int // how many bytes src may return in total
	total int // how many bytes src has returned
	err   error

	own        []byte // has streamWindow bytes
	buf        []byte // own, or the first block of a blockReader
	start, end int    // the part of buf that wasn't consumed yet

	prefix []byte // buffer in which rewriter.begin encodes a record's length and deltas
}

// streams is a pool of recordStreams.
var streams = sync.Pool{New: func() any {
	return &recordStream{own: make([]byte, streamWindow), prefix: make([]byte, 0, maxHeadSize)}
}}

func openStream(src io.Reader, limit int) *recordStream {
	s := streams.Get().(*recordStream)
	s.src, s.limit, s.total, s.err, s.start, s.end = src, limit, 0, nil, 0, 0
	s.buf = s.own
	if blocks, ok := src.(blockReader); ok { // most batches are a single block, which then needn't be copied
		s.buf, s.err = blocks.readBlock()
		s.received(len(s.buf))
	}
	return s
}

// blockReader is a decompressor that works a block at a time.
type blockReader interface {
	// readBlock is like Read, but returns the next block in place. The block is valid until the next read.
	readBlock() ([]byte, error)
}

func (s *recordStream) release() {
	s.src, s.err, s.buf = nil, nil, nil
	streams.Put(s)
}

// ensure reads until the window has n bytes; n must not exceed streamWindow. If fewer bytes are available, s.err has
// the cause.
func (s *recordStream) ensure(n int) {
	if s.end-s.start >= n {
		return
	}
	s.end = copy(s.own, s.buffered())
	s.buf, s.start = s.own, 0
	for s.end < n && s.err == nil {
		var got int
		got, s.err = s.src.Read(s.buf[s.end:])
		s.received(got)
	}
}

// received adds n bytes from the source to the window.
func (s *recordStream) received(n int) {
	s.end += n
	s.total += n
	if s.total > s.limit {
		s.err = tooManyBytes(s.limit)
		s.end = s.start
	}
}

// buffered returns the bytes that are available without reading.
func (s *recordStream) buffered() []byte { return s.buf[s.start:s.end] }

// window returns the next n bytes, or fewer if the stream ends first.
func (s *recordStream) window(n int) []byte {
	s.ensure(n)
	return s.buf[s.start:min(s.end, s.start+n)]
}

// cause returns the decompressor's error, or, if the stream simply ended, the error that the caller passed in.
func (s *recordStream) cause(missing error) error {
	if s.err == nil || errors.Is(s.err, io.EOF) {
		return missing
	}
	return s.err
}

// head reads the start of a record, and stores the record's attributes and deltas in sp. It fails if the record is
// longer than maxRecord. left is the number of unread bytes in the record.
func (s *recordStream) head(maxRecord int, sp *span) (left int, err error) {
	b := s.window(maxHeadSize)
	size, n := varint32(b)
	switch {
	case n == 0 && len(b) < 5:
		return 0, s.cause(errRecordsEnd)
	case n == 0, size < 0:
		return 0, errRecordSize
	case int(size) > maxRecord:
		return 0, malformed("a record of %d bytes exceeds the configured maximum record size of %d", size, maxRecord)
	}
	if len(b)-n > int(size) {
		b = b[:n+int(size)]
	}
	pos, err := scanDeltas(b, n, sp)
	if err != nil {
		if len(b)-n < int(size) {
			err = s.cause(err)
		}
		return 0, err
	}
	s.start += pos
	return n + int(size) - pos, nil
}

// body reads the rest of a record, which is left bytes long, and writes it to w unless w is nil. It sets the key and
// value ranges in sp. Only the lengths of these ranges are meaningful; a start of -1 means null.
func (s *recordStream) body(left int, sp *span, w io.Writer) error {
	if left <= streamWindow {
		b := s.window(left)
		if len(b) < left {
			return s.cause(errRecordsEnd)
		}
		if err := scanBody(b, 0, sp); err != nil {
			return err
		}
		s.start += left
		return write(w, b)
	}
	c := bodyCursor{s: s, left: left, w: w}
	sp.keyStart, sp.keyEnd = c.bytes()
	sp.valueStart, sp.valueEnd = c.bytes()
	num := c.varint()
	if c.err == nil && (num < 0 || int(num) > c.left) {
		return errHeaderCount
	}
	for i := int32(0); i < num && c.err == nil; i++ {
		if start, _ := c.bytes(); c.err == nil && start < 0 {
			return errHeaderKey
		}
		c.bytes()
	}
	if c.err == nil && c.left != 0 {
		return errRecordSize
	}
	return c.err
}

// atEnd returns an error if the stream has unread bytes or the decompressor has failed.
func (s *recordStream) atEnd() error {
	if len(s.window(1)) > 0 {
		return errRecordsRemain
	}
	return s.cause(nil)
}

func write(w io.Writer, b []byte) error {
	if w == nil {
		return nil
	}
	_, err := w.Write(b)
	return err
}

// bodyCursor reads the body of a record that doesn't fit into the window.
type bodyCursor struct {
	s    *recordStream
	left int
	w    io.Writer
	err  error
}

func (c *bodyCursor) varint() int32 {
	if c.err != nil {
		return 0
	}
	want := min(5, c.left)
	b := c.s.window(want)
	v, n := varint32(b)
	if n == 0 {
		c.err = errRecordStructure
		if len(b) < want {
			c.err = c.s.cause(errRecordsEnd)
		}
		return 0
	}
	c.take(b[:n])
	return v
}

func (c *bodyCursor) bytes() (start, end int) {
	size := int(c.varint())
	if c.err != nil || size < 0 {
		return -1, -1
	}
	if size > c.left {
		c.err = errRecordStructure
		return -1, -1
	}
	for left := size; left > 0 && c.err == nil; {
		want := min(left, streamWindow)
		if have := c.s.end - c.s.start; have > 0 {
			want = min(want, have) // consume the buffered bytes first, to avoid moving them
		}
		b := c.s.window(want)
		if len(b) == 0 {
			c.err = c.s.cause(errRecordsEnd)
			break
		}
		left -= len(b)
		c.take(b)
	}
	return 0, size
}

func (c *bodyCursor) take(b []byte) {
	c.s.start += len(b)
	c.left -= len(b)
	if err := write(c.w, b); err != nil {
		c.err = err
	}
}
