package metadata

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Layers returns the config layers for a topic on a node. If topic is empty, it returns only the node's layers.
func (i *Image) Layers(static *config.Static, nodeID int32, topic string) config.Layers {
	l := config.Layers{
		Broker:  i.Configs(ConfigResource{Type: ResourceBroker, Name: strconv.Itoa(int(nodeID))}),
		Cluster: i.Configs(ConfigResource{Type: ResourceBroker}),
		Static:  static,
	}
	if topic != "" {
		l.Topic = i.Configs(ConfigResource{Type: ResourceTopic, Name: topic})
	}
	if i.ImpliesCompaction(static, topic) {
		own := l.Topic
		l.Topic = map[string]string{"cleanup.policy": "compact"}
		maps.Copy(l.Topic, own)
	}
	return l
}

// ImpliesCompaction reports whether a topic is compacted only because it stores the schemas of the node's registry. A
// mirror has its source's policy, and a tiered topic can't be compacted.
func (i *Image) ImpliesCompaction(static *config.Static, topic string) bool {
	if !static.IsSchemasTopic(topic) {
		return false
	}
	own := i.Configs(ConfigResource{Type: ResourceTopic, Name: topic})
	_, hasPolicy := own["cleanup.policy"]
	mirror, _ := i.MirrorState(topic)
	return !hasPolicy && !mirror.IsMirror() && !enablesTiering(own)
}

// GroupLayers returns the config layers for a group on a node.
func (i *Image) GroupLayers(static *config.Static, nodeID int32, group string) config.Layers {
	l := i.Layers(static, nodeID, "")
	l.Group = i.Configs(ConfigResource{Type: ResourceGroup, Name: group})
	return l
}

// LogConfig converts a topic's configs to a storage.LogConfig.
func LogConfig(l config.Layers) storage.LogConfig {
	c := storage.LogConfig{
		SegmentBytes:           l.Int(config.Topic, "segment.bytes"),
		SegmentMillis:          l.Long(config.Topic, "segment.ms"),
		SegmentJitterMillis:    l.Long(config.Topic, "segment.jitter.ms"),
		SegmentIndexBytes:      l.Int(config.Topic, "segment.index.bytes"),
		IndexIntervalBytes:     l.Int(config.Topic, "index.interval.bytes"),
		RetentionMillis:        l.Long(config.Topic, "retention.ms"),
		RetentionBytes:         l.Long(config.Topic, "retention.bytes"),
		MaxMessageBytes:        l.Int(config.Topic, "max.message.bytes"),
		MinCleanableRatio:      l.Double(config.Topic, "min.cleanable.dirty.ratio"),
		DeleteRetentionMillis:  l.Long(config.Topic, "delete.retention.ms"),
		MinCompactionLagMillis: l.Long(config.Topic, "min.compaction.lag.ms"),
		MaxCompactionLagMillis: l.Long(config.Topic, "max.compaction.lag.ms"),
		GzipLevel:              l.Int(config.Topic, "compression.gzip.level"),
		LZ4Level:               l.Int(config.Topic, "compression.lz4.level"),
		ZstdLevel:              l.Int(config.Topic, "compression.zstd.level"),
		TimestampBeforeMillis:  l.Long(config.Topic, "message.timestamp.before.max.ms"),
		TimestampAfterMillis:   l.Long(config.Topic, "message.timestamp.after.max.ms"),
		FileDeleteDelayMillis:  l.Long(config.Topic, "file.delete.delay.ms"),
		FlushMessages:          l.Long(config.Topic, "flush.messages"),
		FlushMillis:            l.Long(config.Topic, "flush.ms"),
		MaxDecompressedBytes:   l.Int(config.Topic, "max.decompressed.message.bytes"),
		Preallocate:            l.Bool(config.Topic, "preallocate"),
	}
	if strings.EqualFold(strings.TrimSpace(l.Topic[RemoteStorageEnable]), "true") {
		c.Tiering = tieringConfig(l, &c)
	}
	if l.Effective(config.Topic, "internal.segment.bytes") != "" {
		c.SegmentBytes = l.Int(config.Topic, "internal.segment.bytes")
	}
	policies := l.List(config.Topic, "cleanup.policy")
	c.Delete, c.Compact = slices.Contains(policies, "delete"), slices.Contains(policies, "compact")
	// A tiered topic is never compacted, because remote segments can't be. This check is needed because the broker's
	// default cleanup policy may change after the topic was tiered.
	c.Compact = c.Compact && !c.Tiering.Enabled
	if l.Effective(config.Topic, "message.timestamp.type") == "LogAppendTime" {
		c.TimestampType = batch.LogAppendTime
	}
	c.TargetCodec = batch.Producer
	if codec, ok := batch.CodecByName(l.Effective(config.Topic, "compression.type")); ok {
		c.TargetCodec = codec
	}
	return c
}

// tieringConfig returns the configs of a tiered topic. Special values that mean "same as another config" are resolved.
func tieringConfig(l config.Layers, c *storage.LogConfig) storage.TieringConfig {
	setting := func(name string, inherit, inherited int64) int64 {
		if value := l.Long(config.Topic, name); value != inherit {
			return value
		}
		return inherited
	}
	t := storage.TieringConfig{
		Enabled:              true,
		CopyDisabled:         l.Bool(config.Topic, "remote.log.copy.disable"),
		LocalRetentionMillis: setting("local.retention.ms", -2, c.RetentionMillis),
		LocalRetentionBytes:  setting("local.retention.bytes", -2, c.RetentionBytes),
	}
	t.CopyLagMillis = setting("remote.copy.lag.ms", -1, t.LocalRetentionMillis)
	t.CopyLagBytes = setting("remote.copy.lag.bytes", -1, t.LocalRetentionBytes)
	return t
}

// ProducerExpiryMillis returns how long a node's logs retain the state of an idle producer.
func ProducerExpiryMillis(l config.Layers) int64 {
	return l.Long(config.Broker, "producer.id.expiration.ms")
}

// MinInSyncReplicasOf returns a topic's min.insync.replicas. PartitionInfo.EffectiveMinISR caps it at the replication
// factor.
func MinInSyncReplicasOf(l config.Layers) int { return l.Int(config.Topic, MinInsyncReplicas) }
