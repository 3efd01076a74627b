package httpapi

import "github.com/kbroker/kbroker/cluster/replica"

// Topics lists topics, partitions and brokers for the metrics. Its functions are called one after another, with no
// locks held.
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
	// Elsewhere says that another broker exports Partitions. Exactly one broker of the cluster does, so that sums over
	// all brokers are right.
	Elsewhere bool
	// Stats is nil if this broker hosts none of the topic's partitions.
	Stats *replica.TopicStats
}

// Partition holds the metrics of a partition.
type Partition struct {
	Topic     string
	Partition int32
	// Elsewhere says that another broker exports the partition: its leader or, if it has none, the first active broker.
	// So sums over all brokers are right. This broker still exports the metrics of its own log.
	Elsewhere        bool
	Leader           int32 // -1 if there is none
	PreferredLeader  int32
	Replicas, InSync int
	// Hosted says that this broker has the partition's log. Otherwise the fields below are not set.
	Hosted                                   bool
	LogStartOffset, HighWatermark, LogEndOff int64
	SizeBytes                                int64
}

// Broker holds the metrics of a broker.
type Broker struct {
	ID      int32
	Address string // HOST:PORT, or auto
}

// Groups lists the groups that this broker coordinates, for the metrics.
type Groups interface {
	EachGroup(fn func(Group))
}

// Group holds the metrics of a group.
type Group struct {
	Name    string
	State   string
	Members int
	Offsets []CommittedOffset
	// LogStarts has the first offsets of partitions without a committed offset, whose lag counts from there.
	LogStarts map[PartitionID]int64
}

// CommittedOffset is a group's committed offset in one partition; -1 if it has none.
type CommittedOffset struct {
	Topic     string
	Partition int32
	Offset    int64
}

// PartitionID identifies a partition.
type PartitionID struct {
	Topic     string
	Partition int32
}

// Transactions returns the metrics of the transactional ids that this broker coordinates.
type Transactions interface{ Transactions() TransactionStats }

// TransactionStats are the metrics of the transactional ids that this broker coordinates.
type TransactionStats struct {
	// IDs counts the transactional ids by state.
	IDs map[string]int
	// Open counts the ids whose transaction is open or being ended.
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
	Open              int
	Accepted, Refused uint64
	// ParkedRequests is the number of requests that wait for something before they are answered.
	ParkedRequests int
	// Logins are those of the listeners that ask for one, by listener.
	Logins map[string]LoginStats
}

// LoginStats counts the logins of a listener. Expired are connections that ended because the client didn't log in
// again.
type LoginStats struct{ Succeeded, Failed, Expired uint64 }

// Budget is a limit on memory.
type Budget struct {
	// Name says what the memory is for: requests or records.
	Name string
	// State returns how many bytes are in use, and the limit.
	State func() (used, limit int64)
}

// Disk returns the metrics of the logs on disk.
type Disk interface{ Disk() DiskStats }

// DiskStats are the metrics of the logs on this broker's disks.
type DiskStats struct {
	// UsedBytes are the bytes of batches, indexes and deleted files that still exist. BudgetBytes is 0 if there is no
	// budget.
	UsedBytes, BudgetBytes int64
	// EarlyDroppedBytes counts bytes that were deleted early to make room. RefusedWrites counts writes that found no
	// room. Both count since the start of the process.
	EarlyDroppedBytes, RefusedWrites int64
	// OfflineDirs is the number of data directories that have failed.
	OfflineDirs int
	// Full says that producers are refused because there is no room.
	Full bool
	// InMemory says that the room is the memory budget.
	InMemory bool
}

// Cleaner returns the metrics of log compaction.
type Cleaner interface{ Cleaner() CleanerStats }

// CleanerStats are the metrics of log compaction since the start of the process.
type CleanerStats struct {
	Runs                    int64
	BytesRead, BytesWritten int64
	// UncleanablePartitions is the number of damaged partitions, which aren't compacted.
	UncleanablePartitions int64
	// LastRunMillis is when the last cleaning ended, in ms since 1970; 0 if there was none.
	LastRunMillis int64
	// MaxDirtyRatio is the dirty ratio of the dirtiest log, from 0 to 1.
	MaxDirtyRatio float64
}

// Advertised reads and changes the addresses that clients are told to connect to.
type Advertised interface {
	// Listeners names the listeners.
	Listeners() []string
	// Advertised returns the address that a listener advertises; auto if it depends on the connection.
	Advertised(listener string) string
	// SetAdvertised changes the address that a listener advertises. An empty host undoes the change.
	SetAdvertised(listener, host string, port int32)
}
