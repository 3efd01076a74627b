package storage

import (
	"math"

	"github.com/kbroker/kbroker/storage/batch"
)

// LogConfig has the topic configs that apply to a log. A log's config can be replaced while the log is open (rule
// LOG-15 in kafka-rules.md).
type LogConfig struct {
	SegmentBytes        int   // segment.bytes
	SegmentMillis       int64 // segment.ms
	SegmentJitterMillis int64 // segment.jitter.ms
	SegmentIndexBytes   int   // segment.index.bytes
	IndexIntervalBytes  int   // index.interval.bytes
	RetentionMillis     int64 // retention.ms; -1 means no limit
	RetentionBytes      int64 // retention.bytes; -1 means no limit
	Delete, Compact     bool  // cleanup.policy
	MaxMessageBytes     int   // max.message.bytes

	// The following configs control compaction.
	MinCleanableRatio      float64 // min.cleanable.dirty.ratio
	DeleteRetentionMillis  int64   // delete.retention.ms
	MinCompactionLagMillis int64   // min.compaction.lag.ms
	MaxCompactionLagMillis int64   // max.compaction.lag.ms

	// TargetCodec is compression.type. With batch.Producer, batches stay as the client compressed them.
	TargetCodec batch.Codec
	GzipLevel   int // compression.gzip.level
	LZ4Level    int // compression.lz4.level
	ZstdLevel   int // compression.zstd.level

	TimestampType         batch.TimestampType // message.timestamp.type
	TimestampBeforeMillis int64               // message.timestamp.before.max.ms
	TimestampAfterMillis  int64               // message.timestamp.after.max.ms
	FileDeleteDelayMillis int64               // file.delete.delay.ms
	FlushMessages         int64               // flush.messages
	FlushMillis           int64               // flush.ms
	MaxDecompressedBytes  int                 // max.decompressed.message.bytes
	// Preallocate is the preallocate config. It is reported to clients but has no effect: a new segment always starts as
	// an empty file.
	Preallocate bool

	Tiering TieringConfig
}

// TieringConfig has the configs of a topic with tiered storage. For other topics it has the zero value.
type TieringConfig struct {
	// Enabled is remote.storage.enable. If it is set, the log keeps the leader epochs below its local log start offset.
	Enabled bool
	// CopyDisabled is remote.log.copy.disable.
	CopyDisabled bool
	// LocalRetentionMillis and LocalRetentionBytes are the effective local.retention.ms and .bytes; -1 means no limit.
	LocalRetentionMillis, LocalRetentionBytes int64
	// CopyLagMillis and CopyLagBytes are the effective remote.copy.lag.ms and remote.copy.lag.bytes. A segment is copied
	// once it reaches that age, or once that many bytes have been appended after it. A value of -1 disables that field's
	// condition.
	CopyLagMillis, CopyLagBytes int64
}

// maxSegmentMillis returns the maximum time for which a segment stays active. In a compacted topic, a record must be in
// a closed segment before max.compaction.lag.ms has elapsed (Kafka's LogConfig.maxSegmentMs).
func (c *LogConfig) maxSegmentMillis() int64 {
	if c.Compact && c.MaxCompactionLagMillis > 0 {
		return min(c.SegmentMillis, c.MaxCompactionLagMillis)
	}
	return c.SegmentMillis
}

// DefaultLogConfig returns Kafka's defaults.
func DefaultLogConfig() LogConfig {
	return LogConfig{
		SegmentBytes:           1 << 30,
		SegmentMillis:          7 * 24 * 3600 * 1000,
		SegmentIndexBytes:      10 << 20,
		IndexIntervalBytes:     4096,
		RetentionMillis:        7 * 24 * 3600 * 1000,
		RetentionBytes:         -1,
		Delete:                 true,
		MaxMessageBytes:        1048588,
		MinCleanableRatio:      0.5,
		DeleteRetentionMillis:  24 * 3600 * 1000,
		MaxCompactionLagMillis: math.MaxInt64,
		TargetCodec:            batch.Producer,
		GzipLevel:              -1,
		LZ4Level:               9,
		ZstdLevel:              3,
		TimestampType:          batch.CreateTime,
		TimestampBeforeMillis:  math.MaxInt64,
		TimestampAfterMillis:   3600 * 1000,
		FileDeleteDelayMillis:  60 * 1000,
		FlushMessages:          math.MaxInt64,
		FlushMillis:            math.MaxInt64,
		MaxDecompressedBytes:   math.MaxInt32 - 8,
	}
}
