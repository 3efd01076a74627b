package kafkaclient

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProducerOptions returns the client options for the Java producer's compression.type and acks. An empty value selects
// the Java default.
func ProducerOptions(codec, acks string) ([]kgo.Opt, error) {
	compression, known := map[string]kgo.CompressionCodec{"": kgo.NoCompression(), "none": kgo.NoCompression(),
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
		"zstd": kgo.ZstdCompression()}[strings.ToLower(codec)]
	if !known {
		return nil, fmt.Errorf("Unknown compression name: %s", codec)
	}
	opts := []kgo.Opt{kgo.ProducerBatchCompression(compression)}
	switch acks {
	case "", "-1", "all":
		return opts, nil
	case "0":
		return append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), nil
	case "1":
		return append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), nil
	}
	return nil, fmt.Errorf("Invalid value %s for configuration acks: String must be one of: all, -1, 0, 1", acks)
}
