package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Rules are the requirements for batches that a leader appends to a topic.
type Rules struct {
	// Partition is the partition's name, such as "topic-0", for error messages.
	Partition string
	// CompactedTopic means that records without a key are rejected.
	CompactedTopic bool
	// TimestampType is the topic's message.timestamp.type.
	TimestampType TimestampType
	// TimestampBeforeMaxMillis and TimestampAfterMaxMillis are how far a record's timestamp may be before and after
	// NowMillis on a CreateTime topic.
	TimestampBeforeMaxMillis, TimestampAfterMaxMillis int64
	// TargetCodec is the topic's compression.type: Producer, or the codec that every batch is converted to.
	TargetCodec                    Codec
	GzipLevel, LZ4Level, ZstdLevel int
	// MaxMessageBytes is the topic's max.message.bytes. It applies to the batch both as sent and after recompression. 0
	// means no limit.
	MaxMessageBytes int
	// MaxDecompressedBytes is the topic's max.decompressed.message.bytes. As in Kafka it limits each individual record of
	// a compressed batch; it can also raise the limit for the whole batch (see decompressedLimit). 0 means
	// DefaultMaxDecompressedBytes.
	MaxDecompressedBytes int
	// AllowControl is set for batches that a coordinator writes. It turns off the checks that apply only to clients: that
	// the base offset is 0, that the record count and the base sequence are valid, and that the batch isn't a control
	// batch.
	AllowControl bool
	// NowMillis is the broker's time.
	NowMillis int64
}

// Validated is an accepted batch. It still has the sender's base offset and leader epoch (see SetBaseOffset,
// SetLeaderEpoch).
type Validated struct {
	// Batch is the batch to append. If the batch was recompressed, this is a new slice. Otherwise it shares memory with
	// the original batch, whose timestamp fields may have been changed in place.
	Batch []byte
	// Header is the header of Batch.
	Header Header
	// MaxTimestamp is the largest timestamp of the records in ms, or NowMillis on a LogAppendTime topic.
	MaxTimestamp int64
	// OffsetOfMaxTimestampDelta is the offset that a time index stores for MaxTimestamp, relative to the base offset. As
	// in Kafka, this is the offset of the batch's last record.
	OffsetOfMaxTimestampDelta int32
	NumRecords                int32
	// Recompressed is true if the batch was converted to another codec. Batch is then a new slice.
	Recompressed bool
}

// RecordError describes a rejected record (KIP-467).
type RecordError struct {
	Index   int32
	Message string
}

// Error describes why a batch was rejected. Err is ErrInvalidRecord, ErrInvalidTimestamp, ErrCorrupt,
// ErrUnsupportedCodec or ErrTooLarge.
type Error struct {
	Err     error
	Message string
	// RecordErrors describes up to maxRecordErrors of the rejected records. Kafka sends the field Message to the client
	// only if RecordErrors isn't empty.
	RecordErrors []RecordError
	// InRecords is true if the batch's header and checksum are valid, but its records can't be read.
	InRecords bool
}

func (e *Error) Error() string { return e.Err.Error() + ": " + e.Message }
func (e *Error) Unwrap() error { return e.Err }

// ErrInvalidTimestamp marks a batch with a timestamp that the topic doesn't accept (INVALID_TIMESTAMP).
var ErrInvalidTimestamp = errors.New("invalid timestamp")

// maxRecordErrors limits how many rejected records of a batch are described. Error.Message still includes the total
// count.
const maxRecordErrors = 1000

func rejectBatch(err error, format string, args ...any) error {
	return &Error{Err: err, Message: fmt.Sprintf(format, args...)}
}

// Split returns the first batch in records and the bytes after it, as Kafka's MemoryRecords does. ok is false if there
// are too few bytes for a whole batch. ErrCorrupt means that the length or the magic is invalid. Even on success, the
// batch may be shorter than HeaderSize.
func Split(records []byte) (batch, rest []byte, ok bool, err error) {
	if len(records) < Overhead {
		return nil, nil, false, nil
	}
	length := int32(binary.BigEndian.Uint32(records[offLength:]))
	if length < minLegacyLength {
		return nil, nil, false, rejectBatch(ErrCorrupt, "record size %d is less than the minimum record overhead (%d)",
			length, minLegacyLength)
	}
	if len(records) < headerUpToMagic {
		return nil, nil, false, nil
	}
	if magic := int8(records[offMagic]); magic < 0 || magic > Magic {
		return nil, nil, false, rejectBatch(ErrCorrupt, "invalid magic found in record: %d", magic)
	}
	if int64(len(records)) < Overhead+int64(length) {
		return nil, nil, false, nil
	}
	size := Overhead + int(length)
	return records[:size:size], records[size:], true, nil
}

// minLegacyLength is the smallest value of the length field that is valid in any message format.
const minLegacyLength = 14

// Validate applies the same checks to a produced batch as a Kafka partition leader (UnifiedLog and LogValidator), and
// then applies the topic's compression and timestamp type. Sequence numbers are checked by the log, not here. An
// uncompressed batch is validated without allocating or copying; a compressed batch is streamed through a fixed-size
// window. Errors are of type *Error, and leave the batch unchanged.
func Validate(sent Batch, r Rules) (Validated, error) {
	b, h := sent.bytes, sent.Header
	if err := checkHeader(b, &h, &r); err != nil {
		return Validated{}, err
	}

	source, target := h.Codec(), r.TargetCodec
	uncompressedControl := source == None && h.IsControl()
	if target == Producer || uncompressedControl {
		target = source
	}

	// The checker gets copies of r and h, because pointers would make them escape to the heap.
	c := checker{rules: r, h: h, maxTimestamp: NoTimestamp}
	var err error
	switch {
	case source != target:
		return recompress(b, target, &c) // it checks the records on the way (PROD-32)
	case source == None:
		err = c.checkUncompressed(b[HeaderSize:])
	default:
		err = c.checkCompressed(b[HeaderSize:])
	}
	if err == nil {
		err = c.result()
	}
	if err != nil {
		return Validated{}, asError(err)
	}

	if r.TimestampType == LogAppendTime {
		c.maxTimestamp = r.NowMillis
	}
	setTimestamps(b, &h, r.TimestampType, c.maxTimestamp)
	return validated(b, h, c.maxTimestamp), nil
}

func validated(b []byte, h Header, maxTimestamp int64) Validated {
	return Validated{
		Batch:                     b,
		Header:                    h,
		MaxTimestamp:              maxTimestamp,
		OffsetOfMaxTimestampDelta: h.LastOffsetDelta,
		NumRecords:                h.NumRecords,
	}
}

// asError converts an error from reading records to an *Error.
func asError(err error) error {
	if e := (*Error)(nil); errors.As(err, &e) {
		return e
	}
	for _, sentinel := range [...]error{ErrInvalidRecord, ErrCorrupt, ErrTooLarge, ErrUnsupportedCodec} {
		if errors.Is(err, sentinel) {
			return &Error{Err: sentinel, Message: strings.TrimPrefix(err.Error(), sentinel.Error()+": "), InRecords: true}
		}
	}
	return &Error{Err: ErrCorrupt, Message: err.Error(), InRecords: true}
}

// checkHeader performs all checks that don't need the records, in Kafka's order.
func checkHeader(b []byte, h *Header, r *Rules) error {
	client := !r.AllowControl
	if client && h.BaseOffset != 0 {
		return rejectBatch(ErrInvalidRecord,
			"the base offset of the record batch in the append to %s should be 0, but it is %d", r.Partition, h.BaseOffset)
	}
	if r.MaxMessageBytes > 0 && len(b) > r.MaxMessageBytes {
		return rejectBatch(ErrTooLarge,
			"the record batch size in the append to %s is %d bytes which exceeds the maximum configured value of %d",
			r.Partition, len(b), r.MaxMessageBytes)
	}
	if sum := checksum(b); sum != h.CRC {
		return rejectBatch(ErrCorrupt, "record batch for partition %s is corrupt (stored crc = %d, computed crc = %d)",
			r.Partition, h.CRC, sum)
	}
	if c := h.Codec(); !c.Valid() {
		return rejectBatch(ErrUnsupportedCodec, "unknown compression type id: %d", c)
	}
	if h.NumRecords < 0 {
		return rejectBatch(ErrInvalidRecord, "invalid reported count for record batch: %d in topic partition %s",
			h.NumRecords, r.Partition)
	}
	if !client {
		return nil
	}

	switch {
	case h.LastOffsetDelta < 0:
		return rejectBatch(ErrInvalidRecord, "batch has an invalid offset range: [%d, %d] in topic partition %s",
			h.BaseOffset, h.LastOffset(), r.Partition)
	case h.NumRecords == 0:
		return rejectBatch(ErrInvalidRecord, "invalid reported count for record batch: %d in topic partition %s",
			h.NumRecords, r.Partition)
	case int64(h.LastOffsetDelta)+1 != int64(h.NumRecords):
		return rejectBatch(ErrInvalidRecord,
			"inconsistent batch offset range [%d, %d] and count of records %d in topic partition %s",
			h.BaseOffset, h.LastOffset(), h.NumRecords, r.Partition)
	case h.IsControl():
		return rejectBatch(ErrInvalidRecord, "clients are not allowed to write control records in topic partition %s",
			r.Partition)
	case h.HasProducerID() && h.BaseSequence < 0:
		return rejectBatch(ErrInvalidRecord,
			"invalid sequence number %d in record batch with producer id %d in topic partition %s",
			h.BaseSequence, h.ProducerID, r.Partition)
	}
	return nil
}

// checker checks the records of a batch in order.
type checker struct {
	rules        Rules
	h            Header
	maxTimestamp int64
	index        int32

	wrongOffset   int32 // index of the first record whose offset delta differs from its index
	offsetsDiffer bool

	rejected         int // number of rejected records; errs describes up to maxRecordErrors of them
	errs             []RecordError
	invalidTimestamp bool // whether a record was rejected for its timestamp
}

// checkUncompressed checks the records of an uncompressed batch. Like Kafka it ignores their offset deltas, which are
// stored as sent.
func (c *checker) checkUncompressed(records []byte) error {
	if latest, ok := c.skim(records); ok {
		c.maxTimestamp = latest
		return nil
	}
	return c.checkEach(records)
}

// checkEach checks the records of an uncompressed batch one by one.
func (c *checker) checkEach(records []byte) error {
	var s span
	pos := 0
	for range c.h.NumRecords {
		if err := scan(records, pos, &s); err != nil {
			return err
		}
		c.checkRecord(&s, "DefaultRecord")
		pos = s.end
	}
	if pos != len(records) {
		return errRecordsRemain
	}
	return nil
}

// checkCompressed checks the records of a compressed batch. The batch is stored as sent, so it is rejected unless its
// offset deltas count up from 0.
func (c *checker) checkCompressed(payload []byte) error {
	if c.h.NumRecords == 0 {
		if len(payload) > 0 {
			return errRecordsRemain
		}
		return nil
	}
	if err := c.checkStream(payload, nil); err != nil {
		return err
	}
	if c.offsetsDiffer && c.rejected == 0 {
		return malformed("record %d of the compressed batch in topic partition %s is out of order", c.wrongOffset,
			c.rules.Partition)
	}
	return nil
}

// checkStream checks the records in payload. If out isn't nil, it writes the accepted records to out.
func (c *checker) checkStream(payload []byte, out *rewriter) error {
	maxDecompressed := c.rules.MaxDecompressedBytes
	if maxDecompressed <= 0 {
		maxDecompressed = DefaultMaxDecompressedBytes
	}

	var src io.Reader
	limit := decompressedLimit(len(payload)+HeaderSize, c.rules.MaxMessageBytes, maxDecompressed)
	if codec := c.h.Codec(); codec == None {
		src, limit, maxDecompressed = &plainReader{payload}, len(payload), len(payload)
	} else {
		d, err := newDecompressor(codec, payload, limit)
		if err != nil {
			return err
		}
		defer d.release()
		src = d
	}
	st := openStream(src, limit)
	defer st.release()

	kind := "PartialDefaultRecord"
	if out != nil {
		kind = "DefaultRecord"
	}
	var s span
	skims := out == nil && c.maySkim()
	for c.index < c.h.NumRecords {
		// The fast path checks the records that are in the buffer (skim.go). The code below takes the one where it stops.
		if skims {
			var skimmedBytes int
			skimmedBytes, skims = c.skimDecompressed(st.buffered(), maxDecompressed)
			if skimmedBytes > 0 {
				st.start += skimmedBytes
				continue
			}
		}

		left, err := st.head(maxDecompressed, &s)
		if err != nil {
			return err
		}
		var w io.Writer
		if out != nil && c.rejected == 0 {
			if w, err = out.begin(st, left, c.timestampOf(&s)); err != nil {
				return err
			}
		}
		if err := st.body(left, &s, w); err != nil {
			return err
		}

		if s.offsetDelta != c.index && !c.offsetsDiffer {
			c.offsetsDiffer = true
			c.wrongOffset = c.index
		}
		c.checkRecord(&s, kind)
	}
	return st.atEnd()
}

// plainReader reads the records of an uncompressed batch.
type plainReader struct{ b []byte }

func (r *plainReader) Read(p []byte) (int, error) {
	if len(r.b) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.b)
	r.b = r.b[n:]
	return n, nil
}

func (c *checker) timestampOf(s *span) int64 {
	if c.h.Attributes&attrLogAppendTime != 0 {
		return c.h.MaxTimestamp
	}
	return c.h.BaseTimestamp + s.timestampDelta
}

// checkRecord checks a record's key and timestamp. kind is the Java class name that Kafka's error message would show
// for the record: DefaultRecord or PartialDefaultRecord.
func (c *checker) checkRecord(s *span, kind string) {
	ts := c.timestampOf(s)
	index := c.index
	c.index++

	if c.rules.CompactedTopic && s.keyStart < 0 {
		c.rejectRecord(index, "Compacted topic cannot accept message without key in topic partition "+c.rules.Partition)
		return
	}

	if c.rules.TimestampType == CreateTime && ts != NoTimestamp {
		// These differences may overflow, as they do in Kafka.
		age := c.rules.NowMillis - ts
		if age > c.rules.TimestampBeforeMaxMillis || -age > c.rules.TimestampAfterMaxMillis {
			c.invalidTimestamp = true
			c.rejectRecord(index, fmt.Sprintf(
				"Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
				ts, c.h.BaseOffset+int64(s.offsetDelta), c.rules.NowMillis-c.rules.TimestampBeforeMaxMillis,
				c.rules.NowMillis+c.rules.TimestampAfterMaxMillis))
			return
		}
	} else if c.h.TimestampType() == LogAppendTime {
		c.invalidTimestamp = true
		c.rejectRecord(index, fmt.Sprintf(
			"Invalid timestamp type in message %s(offset=%d, timestamp=%d, key=%d bytes, value=%d bytes). "+
				"Producer should not set timestamp type to LogAppendTime.", kind, c.h.BaseOffset+int64(s.offsetDelta), ts,
			printedSize(kind, s.keyStart, s.keyEnd), printedSize(kind, s.valueStart, s.valueEnd)))
		return
	}
	c.maxTimestamp = max(c.maxTimestamp, ts)
}

// printedSize returns a field's length as Kafka prints it. Kafka prints a null field as 0 for a DefaultRecord, and as
// -1 for a PartialDefaultRecord.
func printedSize(kind string, start, end int) int {
	if start < 0 {
		if kind == "DefaultRecord" {
			return 0
		}
		return -1
	}
	return end - start
}

func (c *checker) rejectRecord(index int32, message string) {
	c.rejected++
	if len(c.errs) < maxRecordErrors {
		c.errs = append(c.errs, RecordError{Index: index, Message: message})
	}
}

// result returns the error for the whole batch. A single invalid record causes the batch to be rejected.
func (c *checker) result() error {
	switch {
	case c.rejected == 0:
		return nil
	case c.invalidTimestamp:
		return &Error{
			Err:          ErrInvalidTimestamp,
			Message:      "One or more records have been rejected due to invalid timestamp",
			RecordErrors: slices.Clip(c.errs),
		}
	}
	var shown strings.Builder
	for i, e := range c.errs[:min(len(c.errs), 3)] {
		if i > 0 {
			shown.WriteString(", ")
		}
		fmt.Fprintf(&shown, "RecordError(batchIndex=%d, message='%s')", e.Index, e.Message)
	}
	return &Error{
		Err: ErrInvalidRecord,
		Message: fmt.Sprintf(
			"One or more records have been rejected due to %d record errors in total, and only showing the first three "+
				"errors at most: [%s]",
			c.rejected, shown.String()),
		RecordErrors: slices.Clip(c.errs),
	}
}
