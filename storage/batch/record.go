package batch

import (
	"errors"
	"fmt"
	"iter"
	"slices"
)

// Record is one record of a batch. Key, Value and the headers' values point into the bytes that the record was parsed
// from. A nil key or value represents Kafka's null, which is distinct from an empty key or value.
type Record struct {
	Attributes     int8
	TimestampDelta int64 // milliseconds since the batch's base timestamp
	OffsetDelta    int32
	Key, Value     []byte
	Headers        []RecordHeader
}

// RecordHeader is one header of a record.
type RecordHeader struct {
	Key   string
	Value []byte
}

// ErrInvalidRecord marks a batch or record whose contents violate the format or a rule of the topic (Kafka's
// INVALID_RECORD).
var ErrInvalidRecord = errors.New("invalid record")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrInvalidRecord}, args...)...)
}

var (
	errRecordStructure = malformed("found invalid record structure")
	errRecordSize      = malformed("record size does not match its declared length")
	errRecordsEnd      = malformed("incorrect declared batch size, premature end reached")
	errRecordsRemain   = malformed("incorrect declared batch size, records still remaining")
	errHeaderCount     = malformed("found invalid number of record headers")
	errHeaderKey       = malformed("invalid negative header key size")
)

// span describes where a record's parts are in the bytes that it was read from. Ends are exclusive. A start of -1 means
// null.
type span struct {
	attributes           int8
	timestampDelta       int64
	offsetDelta          int32
	keyStart, keyEnd     int
	valueStart, valueEnd int
	headers              int // position of the first header
	numHeaders           int
	end                  int
}

// maxHeadSize is the maximum combined size of a record's length, attributes and deltas.
const maxHeadSize = 5 + 1 + 10 + 5

// scan finds the parts of the record at pos of b and checks the record's whole structure. It allocates nothing.
func scan(b []byte, pos int, s *span) error {
	size, n := varint32At(b, pos)
	if n == 0 {
		if size, n = varint32(b[pos:]); n == 0 {
			return errRecordsEnd
		}
	}
	pos += n
	if size < 0 || int(size) > len(b)-pos {
		return errRecordSize
	}
	b = b[:pos+int(size)]
	pos, err := scanDeltas(b, pos, s)
	if err != nil {
		return err
	}
	return scanBody(b, pos, s)
}

// scanDeltas reads attributes and deltas, which follow the record's length.
func scanDeltas(b []byte, pos int, s *span) (next int, err error) {
	if pos >= len(b) {
		return 0, errRecordStructure
	}
	s.attributes = int8(b[pos])
	pos++
	var n int
	if s.timestampDelta, n = varint64(b[pos:]); n == 0 {
		return 0, errRecordStructure
	}
	pos += n
	if s.offsetDelta, n = varint32At(b, pos); n == 0 {
		if s.offsetDelta, n = varint32(b[pos:]); n == 0 {
			return 0, errRecordStructure
		}
	}
	return pos + n, nil
}

// scanBody reads the key, value and headers, which must end exactly at the end of b.
func scanBody(b []byte, pos int, s *span) error {
	var ok bool
	if s.keyStart, s.keyEnd, pos, ok = scanBytes(b, pos); !ok {
		return errRecordStructure
	}
	if s.valueStart, s.valueEnd, pos, ok = scanBytes(b, pos); !ok {
		return errRecordStructure
	}
	num, n := varint32At(b, pos)
	if n == 0 {
		if num, n = varint32(b[pos:]); n == 0 {
			return errRecordStructure
		}
	}
	pos += n
	if num < 0 || int(num) > len(b)-pos {
		return errHeaderCount
	}
	s.headers, s.numHeaders = pos, int(num)
	for range num {
		var start int
		if start, _, pos, ok = scanBytes(b, pos); !ok {
			return errRecordStructure
		}
		if start < 0 {
			return errHeaderKey
		}
		if _, _, pos, ok = scanBytes(b, pos); !ok {
			return errRecordStructure
		}
	}
	if pos != len(b) {
		return errRecordSize
	}
	s.end = pos
	return nil
}

// scanBytes reads a length and that many bytes. As in Kafka, any negative length means null.
func scanBytes(b []byte, pos int) (start, end, next int, ok bool) {
	l, n := varint32At(b, pos)
	if n == 0 {
		if l, n = varint32(b[pos:]); n == 0 {
			return 0, 0, 0, false
		}
	}
	pos += n
	if l < 0 {
		return -1, -1, pos, true
	}
	if int(l) > len(b)-pos {
		return 0, 0, 0, false
	}
	return pos, pos + int(l), pos + int(l), true
}

// part returns b[start:end], or nil if start is negative, which means a null field. Its capacity is limited, so
// appending to it doesn't change b.
func part(b []byte, start, end int) []byte {
	if start < 0 {
		return nil
	}
	return b[start:end:end]
}

// record returns the record without its headers.
func (s *span) record(b []byte) Record {
	return Record{
		Attributes:     s.attributes,
		TimestampDelta: s.timestampDelta,
		OffsetDelta:    s.offsetDelta,
		Key:            part(b, s.keyStart, s.keyEnd),
		Value:          part(b, s.valueStart, s.valueEnd),
	}
}

func (s *span) headersOf(b []byte) Headers {
	return Headers{b: b[:s.end], pos: s.headers, n: s.numHeaders}
}

// appendRecord appends r in its wire form to dst.
func appendRecord(dst []byte, r *Record) []byte {
	size := 1 + sizeVarint64(r.TimestampDelta) + sizeVarint32(r.OffsetDelta) + sizeBytes(r.Key) + sizeBytes(r.Value) +
		sizeVarint32(int32(len(r.Headers)))
	for i := range r.Headers {
		h := &r.Headers[i]
		size += sizeVarint32(int32(len(h.Key))) + len(h.Key) + sizeBytes(h.Value)
	}
	dst = appendVarint32(slices.Grow(dst, sizeVarint32(int32(size))+size), int32(size))
	dst = append(dst, byte(r.Attributes))
	dst = appendVarint64(dst, r.TimestampDelta)
	dst = appendVarint32(dst, r.OffsetDelta)
	dst = appendBytes(dst, r.Key)
	dst = appendBytes(dst, r.Value)
	dst = appendVarint32(dst, int32(len(r.Headers)))
	for i := range r.Headers {
		h := &r.Headers[i]
		dst = appendVarint32(dst, int32(len(h.Key)))
		dst = append(dst, h.Key...)
		dst = appendBytes(dst, h.Value)
	}
	return dst
}

func sizeBytes(b []byte) int {
	if b == nil {
		return 1
	}
	return sizeVarint32(int32(len(b))) + len(b)
}

func appendBytes(dst, b []byte) []byte {
	if b == nil {
		return appendVarint32(dst, -1)
	}
	return append(appendVarint32(dst, int32(len(b))), b...)
}

// EachRecord calls fn for each record of batch, which must be exactly one batch, in order. If fn returns an error,
// EachRecord stops and returns it. The records' keys, values and header values may point into batch, so they are valid
// only while batch is unchanged. The checksum isn't verified. EachRecord's own errors are ErrInvalidRecord for
// malformed records, ErrCorrupt if the records can't be decompressed, ErrUnsupportedCodec, and ErrTooLarge if the
// records decompress to more than maxDecompressed bytes.
func EachRecord(batch []byte, maxDecompressed int, fn func(i int, r Record) error) error {
	return ScanRecords(batch, maxDecompressed, func(i int, r Record, headers Headers) error {
		r.Headers = headers.collect()
		return fn(i, r)
	})
}

// ScanRecords is like EachRecord, for untrusted bytes. It leaves the headers encoded until fn iterates over them, so a
// record with millions of headers takes no memory beyond its own bytes. Record.Headers is empty.
func ScanRecords(batch []byte, maxDecompressed int, fn func(i int, r Record, headers Headers) error) error {
	h, err := ParseHeader(batch)
	if err != nil {
		return err
	}
	if h.NumRecords < 0 {
		return malformed("found invalid record count %d", h.NumRecords)
	}
	records := batch[HeaderSize:]
	if c := h.Codec(); c != None && h.NumRecords > 0 {
		if records, err = Decompress(nil, records, c, maxDecompressed); err != nil {
			return err
		}
	}
	var s span
	pos := 0
	for i := range int(h.NumRecords) {
		if err := scan(records, pos, &s); err != nil {
			return err
		}
		if err := fn(i, s.record(records), s.headersOf(records)); err != nil {
			return err
		}
		pos = s.end
	}
	if pos != len(records) {
		return errRecordsRemain
	}
	return nil
}

// Headers are a record's headers in wire format. Their structure has already been validated.
type Headers struct {
	b      []byte
	pos, n int
}

// Len returns the number of headers.
func (h Headers) Len() int { return h.n }

// All iterates over the keys and values, which point into the record's bytes. A nil value is null.
func (h Headers) All() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		pos := h.pos
		for range h.n {
			var start, end int
			start, end, pos, _ = scanBytes(h.b, pos)
			key := part(h.b, start, end)
			start, end, pos, _ = scanBytes(h.b, pos)
			if !yield(key, part(h.b, start, end)) {
				return
			}
		}
	}
}

func (h Headers) collect() []RecordHeader {
	if h.n == 0 {
		return nil
	}
	headers := make([]RecordHeader, 0, h.n)
	for key, value := range h.All() {
		headers = append(headers, RecordHeader{Key: string(key), Value: value})
	}
	return headers
}

// Timestamp returns the timestamp, in ms, of record r in a batch with header h.
func (h Header) Timestamp(r Record) int64 {
	if h.TimestampType() == LogAppendTime {
		return h.MaxTimestamp
	}
	return h.BaseTimestamp + r.TimestampDelta
}
