package batch

import (
	"encoding/binary"
)

// KeyedRecord holds those fields of a record that log compaction needs. Key points into the bytes that the record was
// read from.
type KeyedRecord struct {
	// Start and End are the record's position in the bytes that it was read from.
	Start, End     int
	TimestampDelta int64 // milliseconds since the batch's base timestamp
	OffsetDelta    int32
	// Key is nil if the record's key is null.
	Key []byte
	// Tombstone means that the value is null.
	Tombstone bool
	// The unexported field key is the position of the record's key length. The bytes from that position to the end of the
	// record don't depend on the batch header, so they can be copied unchanged into a rewritten batch.
	key int
}

// Next reads the record at position pos of records. The records must be uncompressed, and the caller must have verified
// their batch's checksum. It allocates nothing and skips fields that the cleaner doesn't need, such as headers.
// ErrInvalidRecord means that there is no valid record at pos.
func (r *KeyedRecord) Next(records []byte, pos int) error {
	r.Start = pos
	size, n := varint32At(records, pos)
	if n == 0 {
		if size, n = varint32(records[min(pos, len(records)):]); n == 0 {
			return errRecordsEnd
		}
	}
	pos += n
	if size < 0 || int(size) > len(records)-pos {
		return errRecordSize
	}
	end := pos + int(size)
	b := records[:end]
	r.End = end
	pos++ // skip the attributes byte
	if pos >= end {
		return errRecordStructure
	}
	if c := b[pos]; c < 0x80 {
		r.TimestampDelta = int64(c>>1) ^ -int64(c&1)
		pos++
	} else {
		if r.TimestampDelta, n = varint64(b[pos:]); n == 0 {
			return errRecordStructure
		}
		pos += n
	}
	if r.OffsetDelta, n = varint32At(b, pos); n == 0 {
		if r.OffsetDelta, n = varint32(b[min(pos, end):]); n == 0 {
			return errRecordStructure
		}
	}
	pos += n
	r.key = pos
	start, keyEnd, pos, ok := scanBytes(b, min(pos, end))
	if !ok {
		return errRecordStructure
	}
	r.Key = part(b, start, keyEnd)
	size, n = varint32At(b, pos)
	if n == 0 {
		if size, n = varint32(b[pos:]); n == 0 {
			return errRecordStructure
		}
	}
	if int(size) > end-pos-n {
		return errRecordStructure
	}
	r.Tombstone = size < 0
	return nil
}

// AppendMoved appends the record to dst with new timestamp and offset deltas. records must be the slice that Next read
// the record from.
func (r *KeyedRecord) AppendMoved(dst, records []byte, timestampDelta int64, offsetDelta int32) []byte {
	rest := records[r.key:r.End]
	dst = appendVarint32(dst, int32(1+sizeVarint64(timestampDelta)+sizeVarint32(offsetDelta)+len(rest)))
	dst = append(dst, 0)
	dst = appendVarint64(dst, timestampDelta)
	dst = appendVarint32(dst, offsetDelta)
	return append(dst, rest...)
}

// Rewritten is the new content of a batch from which a log cleaner removed records.
type Rewritten struct {
	// Records are the remaining records, uncompressed.
	Records []byte
	// NumRecords is the number of remaining records.
	NumRecords int32
	// BaseTimestamp is the base of the records' timestamp deltas. It must be the delete horizon if SetHorizon is true or
	// the batch already has one.
	BaseTimestamp int64
	MaxTimestamp  int64
	SetHorizon    bool
	// Level is the compression level.
	Level int
}

// AppendRewritten appends a batch with header h and the records in r to dst. Offsets, epoch, producer, sequences,
// attributes and codec are taken from h (Kafka's MemoryRecords.filterTo).
func AppendRewritten(dst []byte, h Header, r Rewritten) ([]byte, error) {
	at := len(dst)
	h.NumRecords = r.NumRecords
	h.BaseTimestamp, h.MaxTimestamp = r.BaseTimestamp, r.MaxTimestamp
	if r.SetHorizon {
		h.Attributes |= attrDeleteHorizon
	}
	if r.NumRecords == 0 {
		h.Attributes &^= attrCodec | attrDeleteHorizon
	}
	dst = h.AppendTo(dst)
	if c := h.Codec(); c == None || r.NumRecords == 0 {
		dst = append(dst, r.Records...)
	} else {
		var err error
		if dst, err = compress(dst, r.Records, c, r.Level); err != nil {
			return dst[:at], err
		}
	}
	b := dst[at:]
	binary.BigEndian.PutUint32(b[offLength:], uint32(len(b)-Overhead))
	SetCRC(b)
	return dst, nil
}
