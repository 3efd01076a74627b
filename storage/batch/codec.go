package batch

import (
	"errors"
	"fmt"
	"io"
)

// Codec is a compression type, numbered as in Kafka.
type Codec int8

const (
	// Producer is the topic config compression.type=producer, which retains the producer's compression. No batch has this
	// codec.
	Producer Codec = -1
	// The constants from None to Zstd are the codecs that a batch can have.
	None   Codec = 0
	Gzip   Codec = 1
	Snappy Codec = 2
	LZ4    Codec = 3
	Zstd   Codec = 4
)

// DefaultLevel selects the default level of each codec.
const DefaultLevel = -1 << 31

// Valid reports whether c is one of the codecs that a batch can have.
func (c Codec) Valid() bool { return c >= None && c <= Zstd }

// String returns the codec's name as used in compression.type, except that None is "none" rather than "uncompressed".
func (c Codec) String() string {
	switch c {
	case Producer:
		return "producer"
	case None:
		return "none"
	case Gzip:
		return "gzip"
	case Snappy:
		return "snappy"
	case LZ4:
		return "lz4"
	case Zstd:
		return "zstd"
	}
	return fmt.Sprintf("codec %d", int8(c))
}

// CodecByName returns the codec for a value of compression.type: uncompressed (or none), gzip, snappy, lz4, zstd,
// producer.
func CodecByName(name string) (Codec, bool) {
	switch name {
	case "producer":
		return Producer, true
	case "uncompressed", "none":
		return None, true
	case "gzip":
		return Gzip, true
	case "snappy":
		return Snappy, true
	case "lz4":
		return LZ4, true
	case "zstd":
		return Zstd, true
	}
	return None, false
}

var (
	// ErrCorrupt marks corrupt bytes, for example an invalid checksum or data that can't be decompressed (Kafka's
	// CORRUPT_MESSAGE).
	ErrCorrupt = errors.New("corrupt batch")
	// ErrUnsupportedCodec marks a codec that is unknown or not allowed in the message format
	// (UNSUPPORTED_COMPRESSION_TYPE).
	ErrUnsupportedCodec = errors.New("unsupported compression type")
	// ErrTooLarge marks a batch that exceeds a size limit, as sent or decompressed (MESSAGE_TOO_LARGE).
	ErrTooLarge = errors.New("batch too large")
)

const (
	// DefaultMaxDecompressedBytes is Kafka's default of max.decompressed.message.bytes. In practice, this value means no
	// limit.
	DefaultMaxDecompressedBytes = 2147483639

	// maxDecompressedRatio and minDecompressedBytes determine decompressedLimit.
	maxDecompressedRatio = 100
	minDecompressedBytes = 64 << 20
)

// decompressedLimit returns the maximum decompressed size of a batch's records during validation. The limit is the
// largest of three values: the batch's size multiplied by maxDecompressedRatio, the constant minDecompressedBytes, and
// twice the topic's max.message.bytes. This accepts legitimate batches regardless of their compression ratio, and still
// bounds the work per batch. If the topic sets max.decompressed.message.bytes to a value above all three, that value is
// the limit. Kafka has no per-batch limit: it applies that config to individual records, and the default is unlimited.
func decompressedLimit(batchBytes, maxMessageBytes, maxDecompressedBytes int) int {
	limit := max(maxDecompressedRatio*batchBytes, minDecompressedBytes, 2*maxMessageBytes)
	if maxDecompressedBytes < DefaultMaxDecompressedBytes {
		limit = max(limit, maxDecompressedBytes)
	}
	return min(limit, DefaultMaxDecompressedBytes)
}

// Decompress appends the decompressed src to dst. It returns ErrTooLarge as soon as the result exceeds maxBytes. Its
// other errors are ErrCorrupt and ErrUnsupportedCodec. Snappy data may be raw or use the xerial framing.
func Decompress(dst, src []byte, codec Codec, maxBytes int) ([]byte, error) {
	if codec == None {
		if len(src) > maxBytes {
			return dst, ErrTooLarge
		}
		return append(dst, src...), nil
	}
	d, err := newDecompressor(codec, src, maxBytes)
	if err != nil {
		return dst, err
	}
	defer d.release()
	base := len(dst)
	if cap(dst)-base == 0 {
		grown := make([]byte, base, base+min(maxBytes, max(2*len(src), minGrow))+1)
		copy(grown, dst)
		dst = grown
	}
	for {
		if len(dst) == cap(dst) {
			// Double the buffer, so that its size stays proportional to the output. One extra byte is added so that, if the
			// output fills the buffer exactly, Read can return io.EOF without the buffer being doubled again.
			grown := make([]byte, len(dst), base+min(maxBytes, 2*(len(dst)-base)+minGrow)+1)
			copy(grown, dst)
			dst = grown
		}
		n, err := d.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if len(dst)-base > maxBytes {
			return dst[:base], tooManyBytes(maxBytes)
		}
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return dst[:base], err
		}
	}
}

// minGrow is the minimum growth of a buffer for decompressed bytes.
const minGrow = 512

func tooManyBytes(limit int) error {
	return fmt.Errorf("%w: its records decompress to more than %d bytes", ErrTooLarge, limit)
}

// compress appends the compressed src to dst. Snappy uses the xerial framing, which all clients can read. Levels are
// the same as in Kafka: 1 to 9 and -1 for gzip, 1 to 17 for lz4, and up to 22 for zstd. DefaultLevel selects the
// codec's default. Snappy has no levels.
func compress(dst, src []byte, codec Codec, level int) ([]byte, error) {
	if codec == None {
		return append(dst, src...), nil
	}
	out := sink{b: dst, max: -1}
	w, err := newCompressor(codec, level, &out)
	if err != nil {
		return dst, err
	}
	defer w.release()
	if _, err := w.Write(src); err != nil {
		return dst, err
	}
	if err := w.Close(); err != nil {
		return dst, err
	}
	return out.b, nil
}

// sink is a writer that collects up to max bytes, or any number if max is -1. When the limit is exceeded, it sets
// overflowed and silently discards the rest.
type sink struct {
	b          []byte
	max        int
	overflowed bool
}

func (s *sink) Write(p []byte) (int, error) {
	exceedsMax := s.max >= 0 && len(s.b)+len(p) > s.max
	if s.overflowed || exceedsMax {
		s.overflowed = true
		return len(p), nil
	}
	s.b = append(s.b, p...)
	return len(p), nil
}
