package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"sync"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// decompressor streams a batch's decompressed records. Read returns io.EOF at the end; other errors wrap ErrCorrupt or
// ErrTooLarge. It isn't safe for concurrent use, and must not be used after release has returned it to its pool.
type decompressor interface {
	io.Reader
	release()
}

// These pools hold reusable decompressors. A decompressor is reset before each use, so all brokers in the process can
// share the pools.
var (
	gzipReaders   = sync.Pool{New: func() any { return new(gzipReader) }}
	snappyReaders = sync.Pool{New: func() any { return new(snappyReader) }}
	lz4Readers    = sync.Pool{New: func() any { return new(lz4Reader) }}
	zstdReaders   = sync.Pool{New: func() any { return newZstdReader() }}
)

// maxPooledBytes is the largest buffer that is kept in a pool.
const maxPooledBytes = 4 << 20

// newDecompressor returns a decompressor for src. limit is the total number of decompressed bytes that the caller
// accepts. Codecs that decompress a whole block at once reject a block that exceeds the limit. In all other cases, the
// caller must enforce the limit.
func newDecompressor(codec Codec, src []byte, limit int) (decompressor, error) {
	switch codec {
	case Gzip:
		r := gzipReaders.Get().(*gzipReader)
		r.src.Reset(src)
		if err := r.z.Reset(&r.src); err != nil {
			r.release()
			return nil, openError(codec, err)
		}
		return r, nil
	case Snappy:
		r := snappyReaders.Get().(*snappyReader)
		r.reset(src, limit)
		return r, nil
	case LZ4:
		r := lz4Readers.Get().(*lz4Reader)
		if err := r.reset(src); err != nil {
			r.release()
			return nil, corrupt(codec, err)
		}
		return r, nil
	case Zstd:
		return openZstd(src, limit)
	case None, Producer:
	}
	return nil, fmt.Errorf("%w: %v", ErrUnsupportedCodec, codec)
}

func corrupt(codec Codec, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, ErrTooLarge) {
		return err
	}
	return fmt.Errorf("%w: %v: %w", ErrCorrupt, codec, err)
}

// openError returns the error for a stream that can't be opened. io.EOF is treated as a truncated stream.
func openError(codec Codec, err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return corrupt(codec, err)
}

type gzipReader struct {
	src bytes.Reader
	z   gzip.Reader
}

func (r *gzipReader) Read(p []byte) (int, error) {
	n, err := r.z.Read(p)
	if err != nil {
		err = corrupt(Gzip, err)
	}
	return n, err
}

func (r *gzipReader) release() {
	r.src.Reset(nil)
	gzipReaders.Put(r)
}

// Java's snappy streams start with an 8-byte magic, the format version, and the minimum compatible version. Both
// versions are ignored here.
const (
	xerialMagic      = "\x82SNAPPY\x00"
	xerialHeaderSize = len(xerialMagic) + 8
)

// maxSnappyRatio is the highest compression ratio that snappy can reach: a 64-byte copy is encoded in 3 bytes.
const maxSnappyRatio = 22

// snappyReader reads raw snappy, which is a single block, and the xerial framing, which is a header followed by blocks
// that are each prefixed with their length as a big-endian int32.
type snappyReader struct {
	src     []byte
	framed  bool
	started bool
	left    int // how many more bytes may be decompressed
	limit   int
	buf     []byte
	out     []byte // the part of buf that wasn't read yet
}

func (r *snappyReader) reset(src []byte, limit int) {
	r.src, r.left, r.limit, r.out, r.started = src, limit, limit, nil, false
	r.framed = len(src) >= xerialHeaderSize && string(src[:len(xerialMagic)]) == xerialMagic
	if r.framed {
		r.src = src[xerialHeaderSize:]
	}
}

func (r *snappyReader) Read(p []byte) (int, error) {
	block, err := r.readBlock()
	n := copy(p, block)
	r.out = block[n:]
	return n, err
}

func (r *snappyReader) readBlock() (out []byte, err error) {
	for len(r.out) == 0 {
		block, err := r.nextBlock()
		if err != nil {
			return nil, corrupt(Snappy, err)
		}
		if err := r.unpack(block); err != nil {
			return nil, corrupt(Snappy, err)
		}
	}
	out, r.out = r.out, nil
	return out, nil
}

func (r *snappyReader) nextBlock() ([]byte, error) {
	if !r.framed {
		if r.started {
			return nil, io.EOF
		}
		r.started = true
		return r.src, nil
	}
	// Several streams may be concatenated, so skip any stream header that appears where a block length is expected.
	for len(r.src) >= xerialHeaderSize && string(r.src[:len(xerialMagic)]) == xerialMagic {
		r.src = r.src[xerialHeaderSize:]
	}
	if len(r.src) == 0 {
		return nil, io.EOF
	}
	if len(r.src) < 4 {
		return nil, io.ErrUnexpectedEOF
	}
	size := binary.BigEndian.Uint32(r.src)
	r.src = r.src[4:]
	if uint64(size) > uint64(len(r.src)) {
		return nil, io.ErrUnexpectedEOF
	}
	block := r.src[:size]
	r.src = r.src[size:]
	return block, nil
}

func (r *snappyReader) unpack(block []byte) error {
	size, err := snappy.DecodedLen(block)
	if err != nil {
		return err
	}
	if size > maxSnappyRatio*len(block) {
		return snappy.ErrCorrupt
	}
	if size > r.left {
		return tooManyBytes(r.limit)
	}
	r.left -= size
	// Of klauspost's decoders, the fast one accepts extensions of snappy that consumers can't decode, and the strict one
	// takes twice as long as this one.
	out, err := snappy.Decode(r.buf[:cap(r.buf)], block)
	if err != nil {
		return err
	}
	r.buf, r.out = out, out
	return nil
}

func (r *snappyReader) release() {
	r.src, r.out = nil, nil
	if cap(r.buf) > maxPooledBytes {
		r.buf = nil
	}
	snappyReaders.Put(r)
}

const (
	// pooledZstdWindow is the largest window that the pooled zstd decoders accept; each decoder holds that much memory.
	// Java, librdkafka and Go clients don't exceed it at their usual compression levels.
	pooledZstdWindow = 8 << 20
	// maxZstdWindow is the largest window that the reference decoder accepts by default. Frames with a window above
	// pooledZstdWindow are decompressed in one step, so that memory grows with their content and not with the declared
	// size.
	maxZstdWindow = 128 << 20
)

type zstdReader struct {
	src bytesReader
	z   *zstd.Decoder
}

// bytesReader hides all methods of a bytes.Reader except Read. The zstd decoder then has to stream the input, and can't
// decompress all of it in one step.
type bytesReader struct{ r bytes.Reader }

func (r *bytesReader) Read(p []byte) (int, error) { return r.r.Read(p) }

func newZstdReader() *zstdReader {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(pooledZstdWindow), zstd.WithDecodeBuffersBelow(0))
	if err != nil {
		panic("batch: zstd options: " + err.Error()) // unreachable, because the options are valid constants
	}
	return &zstdReader{z: z}
}

func openZstd(src []byte, limit int) (decompressor, error) {
	var h zstd.Header
	if err := h.Decode(src); err != nil {
		return nil, openError(Zstd, err)
	}
	window := h.WindowSize
	if h.SingleSegment {
		window = h.FrameContentSize
	}
	switch {
	case h.Skippable, window <= pooledZstdWindow:
	case window > maxZstdWindow && !h.SingleSegment:
		return nil, corrupt(Zstd, zstd.ErrWindowSizeExceeded)
	case h.SingleSegment && window > uint64(limit):
		return nil, tooManyBytes(limit)
	default:
		return openLargeZstd(src, &h, limit)
	}
	r := zstdReaders.Get().(*zstdReader)
	r.src.r.Reset(src)
	if err := r.z.Reset(&r.src); err != nil {
		r.release()
		return nil, openError(Zstd, err)
	}
	return r, nil
}

func (r *zstdReader) Read(p []byte) (int, error) {
	n, err := r.z.Read(p)
	if err != nil {
		err = corrupt(Zstd, err)
	}
	return n, err
}

func (r *zstdReader) release() {
	r.src.r.Reset(nil)
	if err := r.z.Reset(nil); err != nil {
		return // don't return a broken decoder to the pool
	}
	zstdReaders.Put(r)
}

// largeZstd is the decompressed content of a frame with a large window.
type largeZstd struct{ bytes.Reader }

func (*largeZstd) release() {}

const (
	zstdMagic        = "\x28\xb5\x2f\xfd"
	zstdChecksumFlag = 0x04

	// Bits 3 and up of a window descriptor hold log2 of the window size, minus minZstdWindowLog.
	minZstdWindowLog = 10
	maxZstdWindowLog = 27
)

// openLargeZstd decompresses src, a frame with a large window, into a buffer that grows with the actual content. It
// replaces the frame header with one that declares no content size, so that the decoder can't size an allocation from
// an untrusted value.
func openLargeZstd(src []byte, h *zstd.Header, limit int) (decompressor, error) {
	if h.DictionaryID != 0 {
		return nil, corrupt(Zstd, zstd.ErrUnknownDictionary)
	}
	flags := byte(0)
	if h.HasCheckSum {
		flags |= zstdChecksumFlag
	}
	// The window needn't be larger than the limit on the decompressed size, because larger content is rejected anyway.
	windowLog := min(max(bits.Len(uint(limit)), minZstdWindowLog), maxZstdWindowLog)
	frame := append([]byte(zstdMagic), flags, byte(windowLog-minZstdWindowLog)<<3)
	frame = append(frame, src[h.HeaderSize:]...)

	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderMaxMemory(uint64(max(limit, 1<<windowLog))))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	out, err := z.DecodeAll(frame, nil)
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return nil, tooManyBytes(limit)
	case err != nil:
		return nil, corrupt(Zstd, err)
	}
	r := new(largeZstd)
	r.Reset(out)
	return r, nil
}
