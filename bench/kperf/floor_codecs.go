package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// floorDecoder decompresses a batch in the cheapest way that each library has, and doesn't look at the records. It
// relies on kperf repeating the same request on a connection.
type floorDecoder struct {
	codec      kgo.CompressionCodecType
	start, end int // position of the compressed records in a frame
	out        []byte
	gzip       gzip.Reader
	zstd       *zstd.Decoder
}

// floorDecoders keeps the cost of allocating buffers out of the measurements.
var floorDecoders = sync.Pool{New: func() any { return new(floorDecoder) }}

// newFloorDecoder returns a decoder for Produce frames like the given one.
func newFloorDecoder(frame []byte) (*floorDecoder, error) {
	const clientIDAt = 10
	req := kmsg.ProduceRequest{Version: 9}
	if err := req.ReadFrom(frame[clientIDAt+binary.BigEndian.Uint16(frame[clientIDAt-2:])+1:]); err != nil {
		return nil, err
	}
	var b kmsg.RecordBatch
	err := b.ReadFrom(req.Topics[0].Partitions[0].Records)
	start := bytes.Index(frame, b.Records)
	d := floorDecoders.Get().(*floorDecoder)
	d.codec, d.start, d.end = kgo.CompressionCodecType(b.Attributes&7), start, start+len(b.Records)
	if err == nil && d.codec != kgo.CodecNone && d.out == nil {
		d.out = make([]byte, 4<<20)
		d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	}
	return d, err
}

func (d *floorDecoder) decompress(frame []byte) (err error) {
	switch src := frame[d.start:d.end]; d.codec {
	case kgo.CodecGzip:
		if err = d.gzip.Reset(bytes.NewReader(src)); err == nil {
			_, err = d.gzip.WriteTo(io.Discard)
		}
	case kgo.CodecSnappy:
		_, err = s2.Decode(d.out, src)
	case kgo.CodecLz4:
		const frameHeader, stored = 7, 1 << 31
		for src = src[frameHeader:]; err == nil && binary.LittleEndian.Uint32(src) != 0; {
			size := binary.LittleEndian.Uint32(src)
			if size < stored {
				_, err = lz4.UncompressBlock(src[4:4+size], d.out)
			}
			src = src[4+size&^stored:]
		}
	case kgo.CodecZstd:
		_, err = d.zstd.DecodeAll(src, d.out[:0])
	}
	return err
}
