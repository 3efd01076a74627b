package batch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
)

// Clients from before Kafka 0.11 send and expect message sets of magic 0 or 1. The request handlers convert them to and
// from batches, so message sets are never stored. A message set is a sequence of messages:
//
//	 0  offset      int64
//	 8  length      int32   bytes that follow this field
//	12  CRC-32      uint32  IEEE, of everything from the magic on
//	16  magic       int8    0 or 1
//	17  attributes  int8    bits 0-2 codec, 3 timestamp type (magic 1)
//	18  timestamp   int64   ms; magic 1 only
//	    key, value          each an int32 length, -1 for null, and the bytes
//
// A compressed message is a wrapper whose value is a compressed message set, and whose offset is that of its last
// message. The offsets of the inner messages are absolute with magic 0, and relative with magic 1.

const (
	offLegacyCRC        = 12
	offLegacyAttributes = 17

	// maxLegacyBytes limits the decompressed size of a message or batch that is converted, because the conversion holds it
	// in memory.
	maxLegacyBytes = 32 << 20
)

// legacyMessage is a message of magic 0 or 1.
type legacyMessage struct {
	offset     int64
	magic      int8
	attributes int8
	timestamp  int64
	key, value []byte
}

func (m *legacyMessage) codec() Codec { return Codec(m.attributes & 7) }

// IsLegacy reports whether records start with a message of magic 0 or 1.
func IsLegacy(records []byte) bool { return len(records) > offMagic && records[offMagic] < Magic }

// parseLegacy parses and verifies one whole message, as Split returns it.
func parseLegacy(b []byte) (legacyMessage, error) {
	m := legacyMessage{offset: int64(binary.BigEndian.Uint64(b)), magic: int8(b[offMagic]), timestamp: NoTimestamp}
	if m.magic >= Magic {
		return m, fmt.Errorf("%w: a legacy message set contains a record batch", ErrInvalidRecord)
	}
	if crc32.ChecksumIEEE(b[offMagic:]) != binary.BigEndian.Uint32(b[offLegacyCRC:]) {
		return m, fmt.Errorf("%w: message checksum mismatch", ErrCorrupt)
	}
	m.attributes = int8(b[offLegacyAttributes])
	rest := b[offLegacyAttributes+1:]
	if m.magic == 1 { // Split has checked that the message is long enough to hold the timestamp
		m.timestamp, rest = int64(binary.BigEndian.Uint64(rest)), rest[8:]
	}
	for _, field := range []*[]byte{&m.key, &m.value} {
		if len(rest) < 4 {
			return m, fmt.Errorf("%w: a message ends before its key or value length", ErrCorrupt)
		}
		n := int(int32(binary.BigEndian.Uint32(rest)))
		rest = rest[4:]
		if n > len(rest) {
			return m, fmt.Errorf("%w: a key or value is longer than its message", ErrCorrupt)
		}
		if n >= 0 {
			*field, rest = rest[:n:n], rest[n:]
		}
	}
	return m, nil
}

// eachLegacy calls fn for each message of a set. As in Kafka, an incomplete message at the end is ignored.
func eachLegacy(set []byte, fn func(m legacyMessage) error) error {
	for {
		b, rest, ok, err := Split(set)
		if err != nil || !ok {
			return err
		}
		m, err := parseLegacy(b)
		if err != nil {
			return err
		}
		if err := fn(m); err != nil {
			return err
		}
		set = rest
	}
}

// FromLegacy converts a produced message set into one batch with the same compression. Messages of magic 0 have no
// timestamp. Errors wrap ErrCorrupt, ErrInvalidRecord or ErrTooLarge.
func FromLegacy(set []byte) ([]byte, error) {
	builder, compressed := NewBuilder(), false
	err := eachLegacy(set, func(m legacyMessage) error {
		wrapperAfterOthers := m.codec() != None && builder.Len() > 0
		switch {
		case compressed || wrapperAfterOthers:
			return fmt.Errorf("%w: a compressed message set must contain exactly one wrapper message", ErrInvalidRecord)
		case m.magic != int8(set[offMagic]):
			return fmt.Errorf("%w: the messages in a set have different magic values", ErrInvalidRecord)
		case m.codec() != None:
			compressed = true
			return appendWrapped(builder, m)
		}
		builder.Append(m.timestamp, m.key, m.value)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if builder.Len() == 0 {
		return nil, fmt.Errorf("%w: the message set is empty", ErrInvalidRecord)
	}
	return builder.Build(), nil
}

// appendWrapped adds the messages in a compressed message to a batch.
func appendWrapped(builder *Builder, wrapper legacyMessage) error {
	codec, value := wrapper.codec(), wrapper.value
	if codec > LZ4 || value == nil {
		return fmt.Errorf("%w: invalid wrapper message with compression %s and a value of %d bytes", ErrInvalidRecord, codec,
			len(value))
	}
	if codec == LZ4 && wrapper.magic == 0 {
		value = slices.Clone(value)
		setLZ4Checksum(value, lz4DescriptorStart)
	}
	set, err := Decompress(nil, value, codec, maxLegacyBytes)
	if err != nil {
		return err
	}
	builder.SetCodec(codec, DefaultLevel)
	return eachLegacy(set, func(m legacyMessage) error {
		if m.codec() != None || m.magic != wrapper.magic {
			return fmt.Errorf("%w: an inner message is compressed or has a different magic value than its wrapper",
				ErrInvalidRecord)
		}
		builder.Append(m.timestamp, m.key, m.value)
		return nil
	})
}

// lz4DescriptorStart is the position of the first byte that the header checksum of an lz4 frame covers. Clients that
// use magic 0 have a bug: their checksum starts at the frame's first byte instead (KIP-57).
const lz4DescriptorStart = 4

// setLZ4Checksum recomputes a frame's header checksum over the header bytes from position start onward.
func setLZ4Checksum(frame []byte, start int) {
	end := lz4DescriptorStart + 2
	if len(frame) > end && frame[lz4DescriptorStart]&lz4FlagContentSize != 0 {
		end += 8
	}
	if len(frame) > end {
		frame[end] = byte(xxh32(frame[start:end]) >> 8)
	}
}

// appendTo appends the message to a set.
func (m *legacyMessage) appendTo(set []byte) []byte {
	start := len(set)
	set = binary.BigEndian.AppendUint64(set, uint64(m.offset))
	set = append(set, 0, 0, 0, 0, 0, 0, 0, 0, byte(m.magic), byte(m.attributes))
	if m.magic == 1 {
		set = binary.BigEndian.AppendUint64(set, uint64(m.timestamp))
	}
	for _, field := range [][]byte{m.key, m.value} {
		n := int32(len(field))
		if field == nil {
			n = -1
		}
		set = append(binary.BigEndian.AppendUint32(set, uint32(n)), field...)
	}
	b := set[start:]
	binary.BigEndian.PutUint32(b[Overhead-4:], uint32(len(b)-Overhead))
	binary.BigEndian.PutUint32(b[offLegacyCRC:], crc32.ChecksumIEEE(b[offMagic:]))
	return set
}

// AppendLegacy down-converts a stored batch to messages of magic 0 or 1 with the same compression, and appends them to
// set. As in Kafka, it drops record headers, control batches, and uncompressed records before firstOffset. It returns
// ErrUnsupportedCodec for zstd, which old clients can't read.
func AppendLegacy(set, batch []byte, magic int8, firstOffset int64) ([]byte, error) {
	h, err := ParseHeader(batch)
	if err != nil || h.IsControl() {
		return set, err
	}
	codec := h.Codec()
	if codec > LZ4 {
		return set, fmt.Errorf("%w: %s is not supported in message format %d", ErrUnsupportedCodec, codec, magic)
	}
	// Verify the checksum first, because the conversion computes new checksums, which would hide any corruption.
	if !ValidCRC(batch) {
		return set, fmt.Errorf("%w: checksum mismatch in the batch at offset %d", ErrCorrupt, h.BaseOffset)
	}
	m := legacyMessage{magic: magic}
	if magic == 1 && h.TimestampType() == LogAppendTime {
		m.attributes = attrLogAppendTime
	}
	wrapper := legacyMessage{offset: -1, magic: magic, attributes: m.attributes | int8(codec), timestamp: h.MaxTimestamp}
	messages, base := set, int64(0)
	if codec != None {
		messages = nil
	}
	err = ScanRecords(batch, maxLegacyBytes, func(i int, r Record, _ Headers) error {
		offset := h.BaseOffset + int64(r.OffsetDelta)
		if codec == None && offset < firstOffset {
			return nil
		}
		if i == 0 && codec != None && magic == 1 {
			base = offset
		}
		m.offset, m.timestamp, m.key, m.value = offset-base, h.Timestamp(r), r.Key, r.Value
		messages, wrapper.offset = m.appendTo(messages), offset
		if codec != None && len(messages) > maxLegacyBytes {
			return tooManyBytes(maxLegacyBytes)
		}
		return nil
	})
	switch {
	// The batch may have no record at or after firstOffset, because compaction may have removed its last records.
	case err != nil || wrapper.offset < firstOffset:
		return set, err
	case codec == None:
		return messages, nil
	}
	if wrapper.value, err = compress(nil, messages, codec, DefaultLevel); err != nil {
		return set, err
	}
	if codec == LZ4 && magic == 0 {
		setLZ4Checksum(wrapper.value, 0)
	}
	return wrapper.appendTo(set), nil
}
