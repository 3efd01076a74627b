package main

import (
	"bytes"
	cryptorand "crypto/rand"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// recordBatch builds a batch of incompressible values.
func recordBatch(records, size int) []byte {
	var body []byte
	for i := range int32(records) {
		value := make([]byte, size)
		cryptorand.Read(value)
		body = appendRecord(body, kmsg.Record{OffsetDelta: i, Value: value})
	}
	return encodeBatch(kmsg.RecordBatch{NumRecords: int32(records), FirstTimestamp: time.Now().UnixMilli(), Records: body})
}

var codecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

// jsonBatch builds a batch of keyed JSON events of about 250 bytes, compressed as franz-go does it. The records are the
// same in each run.
func jsonBatch(records int, codecName string) ([]byte, error) {
	codec, ok := codecs[codecName]
	if !ok {
		return nil, fmt.Errorf("unknown codec %q", codecName)
	}
	compressor, err := kgo.DefaultCompressor(codec)
	if err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(1, 2))
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	b := kmsg.RecordBatch{NumRecords: int32(records), FirstTimestamp: time.Now().UnixMilli()}
	for i := range b.NumRecords {
		customer := fmt.Appendf(nil, "customer-%d", random.IntN(200_000))
		event := fmt.Appendf(nil, `{"id":"%016x","type":"order.%s","time":"2025-03-14T09:26:%06.3fZ","customer":%q,`+
			`"country":%q,"channel":%q,"items":[{"sku":"SKU-%d","quantity":%d,"price":%.2f}],"currency":"EUR","gift":%t}`,
			random.Uint64(), oneOf("created", "paid", "shipped", "cancelled"), float64(i)/333, customer,
			oneOf("DE", "FR", "NL", "ES", "IT", "PL"), oneOf("web", "ios", "android", "marketplace"), random.IntN(5000),
			1+random.IntN(4), 200*random.Float64(), random.IntN(10) == 0)
		b.Records = appendRecord(b.Records, kmsg.Record{OffsetDelta: i, Key: customer, Value: event})
	}
	if compressor != nil {
		compressed, used := compressor.Compress(new(bytes.Buffer), b.Records)
		b.Records, b.Attributes = compressed, int16(used)
	}
	return encodeBatch(b), nil
}

func appendRecord(dst []byte, r kmsg.Record) []byte {
	// The length prefix counts the bytes after it, so the record is encoded once to find its length.
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	return r.AppendTo(dst)
}

// encodeBatch completes the header of a batch without a producer, whose records all have the same timestamp.
func encodeBatch(b kmsg.RecordBatch) []byte {
	b.Magic, b.LastOffsetDelta, b.MaxTimestamp = 2, b.NumRecords-1, b.FirstTimestamp
	b.PartitionLeaderEpoch, b.ProducerID, b.ProducerEpoch, b.FirstSequence = -1, -1, -1, -1
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}
