package txncoord

// Config holds the coordinator's configuration. Most fields correspond to Kafka properties.
type Config struct {
	// NumPartitions is transaction.state.log.num.partitions. It is used only until the topic exists.
	NumPartitions int32
	// IDExpirationMillis is transactional.id.expiration.ms. RemoveExpiredIntervalMillis is
	// transaction.remove.expired.transaction.cleanup.interval.ms.
	IDExpirationMillis, RemoveExpiredIntervalMillis int64
	// CommitTimeoutMillis is how long a write to __transaction_state may wait for its commit.
	CommitTimeoutMillis int64
	// FenceCommitAfterAbort makes a commit with the epoch of an aborted transaction fail with PRODUCER_FENCED instead of
	// INVALID_TXN_STATE. Kafka 4.3.2 does this, but 4.4.0 doesn't.
	FenceCommitAfterAbort bool
	Limits                Limits
}

// Limits caps the state that clients can create in a coordinator, and how long requests wait. Kafka has no such limits.
// The defaults are far above what well-behaved clients need.
type Limits struct {
	// IDsPerShard limits the transactional IDs per __transaction_state partition. At the limit, the longest-idle IDs are
	// expired early.
	IDsPerShard int
	// PartitionsPerTransaction is the maximum number of partitions in a transaction.
	PartitionsPerTransaction int
	// DelayedPerTransaction is the maximum number of requests waiting for a transaction's markers.
	DelayedPerTransaction int
	// MaxDelayMillis is how long a request waits for markers before it fails with CONCURRENT_TRANSACTIONS.
	MaxDelayMillis int64
	// EndTxnWaitMillis is the maximum time that an EndTxn response waits for the markers to be written.
	EndTxnWaitMillis int64
	// RetryMillis is how long the coordinator waits before it retries a failed write.
	RetryMillis int64
	// AbortRetryMillis is how long the coordinator waits before it retries aborting a timed-out transaction.
	AbortRetryMillis int64
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{
		NumPartitions:               50,
		IDExpirationMillis:          7 * 24 * 3600 * 1000,
		RemoveExpiredIntervalMillis: 3600 * 1000,
		CommitTimeoutMillis:         5000,
		Limits: Limits{
			IDsPerShard:              100_000,
			PartitionsPerTransaction: 20_000,
			DelayedPerTransaction:    32,
			MaxDelayMillis:           1000,
			EndTxnWaitMillis:         100,
			RetryMillis:              100,
			AbortRetryMillis:         1000,
		},
	}
}
