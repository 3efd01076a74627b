package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
)

const (
	// HeaderSize is the length of a batch's header in bytes; the records follow.
	HeaderSize = 61
	// Overhead is the combined size of the base offset and length fields, which a batch's length doesn't include.
	Overhead = 12
	// Magic is the only magic value that is accepted and written.
	Magic = 2

	// NoTimestamp, NoProducerID, NoProducerEpoch, NoSequence and NoLeaderEpoch are the values of absent fields.
	NoTimestamp     int64 = -1
	NoProducerID    int64 = -1
	NoProducerEpoch int16 = -1
	NoSequence      int32 = -1
	NoLeaderEpoch   int32 = -1
)

const (
	offLength          = 8
	offLeaderEpoch     = 12
	offMagic           = 16
	offCRC             = 17
	offAttributes      = 21
	offLastOffsetDelta = 23
	offBaseTimestamp   = 27
	offMaxTimestamp    = 35
	offProducerID      = 43
	offProducerEpoch   = 51
	offBaseSequence    = 53
	offNumRecords      = 57

	// headerUpToMagic is how many bytes are needed to read a batch's length and magic.
	headerUpToMagic = offMagic + 1
)

const (
	attrCodec         = 0x07
	attrLogAppendTime = 0x08
	attrTransactional = 0x10
	attrControl       = 0x20
	attrDeleteHorizon = 0x40
)

// ErrShort means that the data is shorter than a batch header, or shorter than the header's length field specifies.
var ErrShort = errors.New("the record batch is truncated")

// TimestampType is the source of a batch's timestamps.
type TimestampType int8

const (
	// CreateTime means that the producer set the timestamps.
	CreateTime TimestampType = iota
	// LogAppendTime means that the broker set the timestamp. All records of the batch then have the batch's max timestamp.
	LogAppendTime
)

func (t TimestampType) String() string {
	if t == LogAppendTime {
		return "LogAppendTime"
	}
	return "CreateTime"
}

// Header is a batch's header. Timestamps are in milliseconds.
type Header struct {
	BaseOffset      int64
	Length          int32
	LeaderEpoch     int32
	Magic           int8
	CRC             uint32
	Attributes      int16
	LastOffsetDelta int32
	BaseTimestamp   int64
	MaxTimestamp    int64
	ProducerID      int64
	ProducerEpoch   int16
	BaseSequence    int32
	NumRecords      int32
}

// ParseHeader reads the header at the beginning of b. It only checks that b has HeaderSize bytes; otherwise it returns
// ErrShort.
func ParseHeader(b []byte) (Header, error) {
	if len(b) < HeaderSize {
		return Header{}, ErrShort
	}
	b = b[:HeaderSize]
	be := binary.BigEndian
	return Header{
		BaseOffset:      int64(be.Uint64(b)),
		Length:          int32(be.Uint32(b[offLength:])),
		LeaderEpoch:     int32(be.Uint32(b[offLeaderEpoch:])),
		Magic:           int8(b[offMagic]),
		CRC:             be.Uint32(b[offCRC:]),
		Attributes:      int16(be.Uint16(b[offAttributes:])),
		LastOffsetDelta: int32(be.Uint32(b[offLastOffsetDelta:])),
		BaseTimestamp:   int64(be.Uint64(b[offBaseTimestamp:])),
		MaxTimestamp:    int64(be.Uint64(b[offMaxTimestamp:])),
		ProducerID:      int64(be.Uint64(b[offProducerID:])),
		ProducerEpoch:   int16(be.Uint16(b[offProducerEpoch:])),
		BaseSequence:    int32(be.Uint32(b[offBaseSequence:])),
		NumRecords:      int32(be.Uint32(b[offNumRecords:])),
	}, nil
}

// AppendTo appends the header to dst. It writes the CRC stored in h without recomputing it (see SetCRC).
func (h Header) AppendTo(dst []byte) []byte {
	be := binary.BigEndian
	dst = be.AppendUint64(dst, uint64(h.BaseOffset))
	dst = be.AppendUint32(dst, uint32(h.Length))
	dst = be.AppendUint32(dst, uint32(h.LeaderEpoch))
	dst = append(dst, byte(h.Magic))
	dst = be.AppendUint32(dst, h.CRC)
	dst = be.AppendUint16(dst, uint16(h.Attributes))
	dst = be.AppendUint32(dst, uint32(h.LastOffsetDelta))
	dst = be.AppendUint64(dst, uint64(h.BaseTimestamp))
	dst = be.AppendUint64(dst, uint64(h.MaxTimestamp))
	dst = be.AppendUint64(dst, uint64(h.ProducerID))
	dst = be.AppendUint16(dst, uint16(h.ProducerEpoch))
	dst = be.AppendUint32(dst, uint32(h.BaseSequence))
	return be.AppendUint32(dst, uint32(h.NumRecords))
}

// Size returns the size of the whole batch in bytes, as the header declares it. In a malicious header it can be
// negative or huge.
func (h Header) Size() int { return Overhead + int(h.Length) }

// Codec returns the compression type of the records. It may be invalid (see Codec.Valid).
func (h Header) Codec() Codec { return Codec(h.Attributes & attrCodec) }

// IsTransactional reports whether the batch is part of a transaction.
func (h Header) IsTransactional() bool { return h.Attributes&attrTransactional != 0 }

// IsControl reports whether the batch is a control batch, which consumers don't return to applications.
func (h Header) IsControl() bool { return h.Attributes&attrControl != 0 }

// TimestampType returns the source of the timestamps.
func (h Header) TimestampType() TimestampType {
	if h.Attributes&attrLogAppendTime != 0 {
		return LogAppendTime
	}
	return CreateTime
}

// DeleteHorizonMillis returns the time after which the cleaner may remove the batch's tombstones or marker (KIP-534).
// It returns false if the batch has no delete horizon. The horizon is stored as the base timestamp, so the records'
// timestamp deltas are relative to it.
func (h Header) DeleteHorizonMillis() (int64, bool) {
	return h.BaseTimestamp, h.Attributes&attrDeleteHorizon != 0
}

// LastOffset returns the offset of the batch's last record.
func (h Header) LastOffset() int64 { return h.BaseOffset + int64(h.LastOffsetDelta) }

// NextOffset returns the offset after the batch's last record.
func (h Header) NextOffset() int64 { return h.LastOffset() + 1 }

// HasProducerID reports whether an idempotent producer sent the batch.
func (h Header) HasProducerID() bool { return h.ProducerID > NoProducerID }

// LastSequence returns the sequence number of the last record, or NoSequence. Sequence numbers wrap to 0 after the
// largest int32.
func (h Header) LastSequence() int32 {
	if h.BaseSequence == NoSequence {
		return NoSequence
	}
	return AddSequence(h.BaseSequence, h.LastOffsetDelta)
}

// AddSequence adds n, which must not be negative, to a sequence number. It wraps to 0 after the largest int32.
func AddSequence(seq, n int32) int32 {
	if seq > math.MaxInt32-n {
		return n - (math.MaxInt32 - seq) - 1
	}
	return seq + n
}

func (h Header) String() string {
	return fmt.Sprintf(
		"batch(offsets %d..%d, %d records, %d bytes, producer %d/%d, sequence %d..%d, attributes %#x, epoch %d)",
		h.BaseOffset, h.LastOffset(), h.NumRecords, h.Size(), h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.LastSequence(),
		h.Attributes, h.LeaderEpoch)
}

// SetBaseOffset overwrites the base offset of the batch at the beginning of b. The checksum doesn't cover this field,
// so it stays valid.
func SetBaseOffset(b []byte, offset int64) { binary.BigEndian.PutUint64(b, uint64(offset)) }

// SetLeaderEpoch overwrites the partition leader epoch of the batch at the beginning of b. The checksum doesn't cover
// this field, so it stays valid.
func SetLeaderEpoch(b []byte, epoch int32) {
	binary.BigEndian.PutUint32(b[offLeaderEpoch:], uint32(epoch))
}

// castagnoli is the CRC-32C table for batch checksums.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum computes the CRC-32C of b, which must be exactly one batch of at least HeaderSize bytes.
func checksum(b []byte) uint32 { return crc32.Checksum(b[offAttributes:], castagnoli) }

// ValidCRC reports whether the checksum of b, which must be exactly one batch, matches its header.
func ValidCRC(b []byte) bool {
	return len(b) >= HeaderSize && binary.BigEndian.Uint32(b[offCRC:]) == checksum(b)
}

// SetCRC computes the checksum of b, which must be exactly one batch, and sets it in place.
func SetCRC(b []byte) { binary.BigEndian.PutUint32(b[offCRC:], checksum(b)) }

// SetLogAppendTime sets the append time in b, which must be exactly one batch, and in its header h.
func SetLogAppendTime(b []byte, h *Header, millis int64) { setTimestamps(b, h, LogAppendTime, millis) }

// setTimestamps sets the timestamp type and the max timestamp in place and updates the checksum. It does nothing if
// both already have these values.
func setTimestamps(b []byte, h *Header, t TimestampType, maxTimestamp int64) {
	if h.TimestampType() == t && h.MaxTimestamp == maxTimestamp {
		return
	}
	h.Attributes &^= attrLogAppendTime
	if t == LogAppendTime {
		h.Attributes |= attrLogAppendTime
	}
	h.MaxTimestamp = maxTimestamp
	binary.BigEndian.PutUint16(b[offAttributes:], uint16(h.Attributes))
	binary.BigEndian.PutUint64(b[offMaxTimestamp:], uint64(maxTimestamp))
	h.CRC = checksum(b)
	binary.BigEndian.PutUint32(b[offCRC:], h.CRC)
}
