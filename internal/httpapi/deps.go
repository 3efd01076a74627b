package httpapi

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/groups"
)

// Topics lists topics, partitions and brokers for the metrics. Its methods are called sequentially, with no locks held.
type Topics interface {
	// EachTopic calls fn for every topic of the cluster.
	EachTopic(fn func(Topic))
	// EachPartition calls fn for every partition of the cluster.
	EachPartition(fn func(Partition))
	// Brokers lists the active brokers.
	Brokers() []Broker
}

// Topic holds the metrics of a topic.
type Topic struct {
	Name       string
	Partitions int
	// Elsewhere is true if another broker exports the topic's partition count. Exactly one broker of the cluster exports
	// that metric, so that sums over all brokers are correct.
	Elsewhere bool
	// Stats is nil if this broker hosts none of the topic's partitions.
	Stats *replica.TopicStats
}

// Partition holds the metrics of a partition.
type Partition struct {
	Topic     string
	Partition int32
	// Elsewhere is true if another broker exports the partition's metrics. They are exported by the partition's leader or,
	// if there is no leader, by the first active broker. This keeps sums over all brokers correct. In either case, this
	// broker exports the metrics of its own log.
	Elsewhere        bool
	Leader           int32 // -1 if there is none
	PreferredLeader  int32
	Replicas, InSync int
	// Hosted is true if this broker has the partition's log. Otherwise the fields below are not set.
	Hosted                                   bool
	LogStartOffset, HighWatermark, LogEndOff int64
	SizeBytes                                int64
}

// Broker holds the metrics of a broker.
type Broker struct {
	ID      int32
	Address string // HOST:PORT, or auto
}

// Coordinators returns the metrics of this broker's coordinators.
type Coordinators interface {
	// Coordinators returns false if a coordinator's lock wasn't free in time. The caller may reorder the groups.
	Coordinators() (CoordinatorStats, bool)
}

// CoordinatorStats are the metrics of the groups and transactional IDs that this broker coordinates.
type CoordinatorStats struct {
	Groups       []Group
	Transactions TransactionStats
}

// Group holds the metrics of a group.
type Group struct {
	groups.Group
	// LogStarts holds the log start offsets of the group's partitions, where known.
	LogStarts map[PartitionID]int64
}

// PartitionID identifies a partition.
type PartitionID struct {
	Topic     string
	Partition int32
}

// TransactionStats are the metrics of the transactional IDs that this broker coordinates.
type TransactionStats struct {
	// IDs counts the transactional IDs by state.
	IDs map[string]int
	// Open counts the transactional IDs whose transaction is open, or is being committed or aborted.
	Open int
	// OldestOpenSeconds is the age of the oldest of those transactions.
	OldestOpenSeconds float64
}

// Connections returns the metrics of the Kafka connections.
type Connections interface {
	Connections() ConnectionStats
}

// ConnectionStats are the metrics of the Kafka connections.
type ConnectionStats struct {
	Open               int
	Accepted, Rejected uint64
	// ParkedRequests is the number of requests that are waiting for data or for a commit.
	ParkedRequests int
	// Authentications counts authentications on the SASL listeners, by listener.
	Authentications map[string]AuthenticationStats
}

// AuthenticationStats counts the authentications on a listener. Expired counts connections that were closed because the
// client did not reauthenticate in time.
type AuthenticationStats struct{ Succeeded, Failed, Expired uint64 }

// Budget is a limit on memory.
type Budget struct {
	// Name identifies what the budget covers: requests or records.
	Name string
	// State returns how many bytes are in use, and the limit.
	State func() (used, limit int64)
}

// Disk returns the metrics of the logs on disk.
type Disk interface{ Disk() DiskStats }

// DiskStats are the metrics of the logs on this broker's disks.
type DiskStats struct {
	// UsedBytes is the total size of segments, indexes, and files that are pending deletion. BudgetBytes is 0 if there is
	// no budget.
	UsedBytes, BudgetBytes int64
	// EarlyDeletionBytes is the size above which unexpired records are deleted, or 0 if they never are.
	EarlyDeletionBytes int64
	// EarlyDroppedBytes counts bytes that were deleted early, before their retention time had elapsed, to free space.
	// RejectedWrites counts writes that were rejected for lack of space. Both counters start at 0 when the process starts.
	EarlyDroppedBytes, RejectedWrites int64
	// OfflineDirs is the number of data directories that have failed.
	OfflineDirs int
	// Full is true if produce requests are rejected for lack of space.
	Full bool
	// InMemory is true if the logs are stored in memory, so that the memory budget is what limits their size.
	InMemory bool
	// Syncs is nil during startup, and on a dedicated controller.
	Syncs *replica.SyncStats
}

// Cleaner returns the metrics of log compaction.
type Cleaner interface{ Cleaner() CleanerStats }

// CleanerStats are the metrics of log compaction since the start of the process.
type CleanerStats struct {
	Runs                    int64
	BytesRead, BytesWritten int64
	// UncleanablePartitions is the number of corrupt partitions, which aren't compacted.
	UncleanablePartitions int64
	// LastRunMillis is when the last cleaning ended, in Unix milliseconds; 0 if there was none.
	LastRunMillis int64
	// MaxDirtyRatio is the dirty ratio of the dirtiest log, from 0 to 1.
	MaxDirtyRatio float64
}

// Advertised reads and changes the addresses that are advertised to clients.
type Advertised interface {
	// Listeners returns the listener names.
	Listeners() []string
	// Advertised returns the address that a listener advertises; auto if it depends on the connection.
	Advertised(listener string) string
	// SetAdvertised changes the address that a listener advertises. An empty host undoes any earlier call for that
	// listener.
	SetAdvertised(listener, host string, port int32)
}
