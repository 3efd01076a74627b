package broker

import (
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage/batch"
)

// groupConfig reads the group coordinator's settings.
func groupConfig(s *config.Static) groupcoord.Config {
	c := groupcoord.DefaultConfig()
	c.NumPartitions = int32(s.Int("offsets.topic.num.partitions"))
	c.InitialRebalanceDelayMillis = int32(s.Int("group.initial.rebalance.delay.ms"))
	c.MinSessionTimeoutMillis = int32(s.Int("group.min.session.timeout.ms"))
	c.MaxSessionTimeoutMillis = int32(s.Int("group.max.session.timeout.ms"))
	c.MaxSize = int32(s.Int("group.max.size"))
	c.OffsetsRetentionMillis = int64(s.Int("offsets.retention.minutes")) * 60_000
	c.OffsetsRetentionCheckMillis = s.Long("offsets.retention.check.interval.ms")
	c.OffsetMetadataMaxChars = int32(s.Int("offset.metadata.max.bytes"))
	c.CommitTimeoutMillis = int32(s.Int("offsets.commit.timeout.ms"))
	c.ExactCommitEpoch = s.KafkaVersion() < config.Kafka43
	c.OmitTopicIDs = s.KafkaVersion() < config.Kafka41
	c.Codec = batch.Codec(s.Int("offsets.topic.compression.codec"))
	return c
}

// txnConfig reads the transaction coordinator's settings.
func txnConfig(s *config.Static) txncoord.Config {
	c := txncoord.DefaultConfig()
	c.NumPartitions = int32(s.Int("transaction.state.log.num.partitions"))
	c.IDExpirationMillis = int64(s.Int("transactional.id.expiration.ms"))
	c.RemoveExpiredIntervalMillis = int64(s.Int("transaction.remove.expired.transaction.cleanup.interval.ms"))
	c.FenceCommitAfterAbort = s.KafkaVersion() == config.Kafka43
	return c
}
