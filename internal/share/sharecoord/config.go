package sharecoord

import (
	"github.com/kbroker/kbroker/storage/batch"
)

// Config holds the coordinator's configuration. Most fields correspond to Kafka properties.
type Config struct {
	// NumPartitions is share.coordinator.state.topic.num.partitions. It is used only until the topic exists.
	NumPartitions int32
	// UpdatesPerSnapshot is share.coordinator.snapshot.update.records.per.snapshot.
	UpdatesPerSnapshot int
	// ColdSnapshotMillis is share.coordinator.cold.partition.snapshot.interval.ms. PruneMillis is
	// share.coordinator.state.topic.prune.interval.ms. Both are internal configs in Kafka.
	ColdSnapshotMillis, PruneMillis int64
	// WriteTimeoutMillis is share.coordinator.write.timeout.ms.
	WriteTimeoutMillis int64
	// Codec is share.coordinator.state.topic.compression.codec.
	Codec  batch.Codec
	Limits Limits
}

// Limits caps the state that requests can create in a coordinator. Kafka has no such limits. The defaults are far above
// what share groups need.
type Limits struct {
	// PartitionsPerShard is the maximum number of share partitions per __share_group_state partition.
	PartitionsPerShard int
	// BatchesPerPartition is the maximum number of state batches in a share partition. A group has at most 10,000
	// in-flight records per partition, and a snapshot with that many batches fits into a 1 MB record.
	BatchesPerPartition int
	// BatchesPerShard is the maximum total number of state batches in a shard.
	BatchesPerShard int
	// Queued is the maximum number of operations waiting for one shard or one remote broker.
	Queued int
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{
		NumPartitions:      50,
		UpdatesPerSnapshot: 500,
		ColdSnapshotMillis: 300_000,
		PruneMillis:        300_000,
		WriteTimeoutMillis: 5000,
		Limits: Limits{
			PartitionsPerShard:  100_000,
			BatchesPerPartition: 25_000,
			BatchesPerShard:     4_000_000,
			Queued:              100_000,
		},
	}
}
