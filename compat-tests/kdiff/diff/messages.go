package diff

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	magicAt = 16
	// lz4ChecksumAt is the position of an lz4 frame's header checksum, if it declares no size.
	lz4ChecksumAt = 6
)

// decodeMessage turns one message of magic 0 or 1 into a tree, with the messages that it wraps.
func decodeMessage(b []byte) any {
	var m kmsg.MessageV1
	var err error
	if b[magicAt] == 0 {
		var old kmsg.MessageV0
		err = old.ReadFrom(b)
		m = kmsg.MessageV1{Offset: old.Offset, CRC: old.CRC, Attributes: old.Attributes, Timestamp: -1, Key: old.Key,
			Value: old.Value}
	} else {
		err = m.ReadFrom(b)
	}
	if err != nil {
		return "unparsable message"
	}
	o := object{
		{"Offset", m.Offset},
		{"Magic", int64(m.Magic)},
		{"CRC", uint32(m.CRC) == crc32.ChecksumIEEE(b[magicAt:])},
		{"Attributes", int64(m.Attributes)},
		{"Timestamp", symbol{kindTime, m.Timestamp}},
		{"Key", text(m.Key)},
	}
	codec := kgo.CompressionCodecType(m.Attributes & 7)
	if codec == kgo.CodecNone {
		return append(o, field{"Value", text(m.Value)})
	}
	if codec == kgo.CodecLz4 && m.Magic == 0 && len(m.Value) > lz4ChecksumAt {
		// Its checksum is wrong on purpose (KIP-57). Compare it, then use that of the frames that Kafka writes.
		o = append(o, field{"LZ4Header", int64(binary.BigEndian.Uint32(m.Value[lz4ChecksumAt-3:]))})
		m.Value = bytes.Clone(m.Value)
		m.Value[lz4ChecksumAt] = 0x82
	}
	inner, err := decompressor().Decompress(m.Value, codec)
	if err != nil {
		return append(o, field{"Messages", "cannot be decompressed"})
	}
	return append(o, field{"Messages", decodeBatches(inner)})
}
