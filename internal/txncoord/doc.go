// Package txncoord is the transaction coordinator (KIP-98, KIP-360, KIP-588, KIP-890). Shard is its deterministic state
// machine: a coord.Machine that holds the transactional IDs of one __transaction_state partition. Service does the I/O:
// it routes requests to shards, allocates producer IDs, and writes transaction markers.
//
// # Transaction lifecycle
//
//	Empty, CompleteCommit, CompleteAbort --add partitions--> Ongoing --end, timeout, fence--> PrepareCommit, PrepareAbort
//	PrepareCommit --all markers committed--> CompleteCommit;  PrepareAbort --all markers committed--> CompleteAbort
//
// Every state change is a record in __transaction_state, in Kafka's format, and a request gets its response once its
// record is committed. In this package, a "decision" is the transition to PrepareCommit or PrepareAbort. Markers are
// written only after the decision is committed, and the transaction is completed only after every marker is committed
// in its partition. A new coordinator therefore finds every decision whose markers may be missing, and writes them
// again. Duplicate markers are harmless.
//
// A standalone broker omits some of these records and performs fewer fsyncs; see unwritten.go. With transaction version
// 2, back-to-back small transactions then need only one __transaction_state record each. Such a transaction waits for
// two fsyncs. The first covers its data records and the previous transaction's marker, and the second covers its
// decision.
//
// The request version determines the transaction protocol. In transaction version 1 (EndTxn below v5), many
// transactions share a producer epoch, so the partition leader asks the coordinator to verify that a producer's first
// write to the partition belongs to the current transaction. In transaction version 2 (KIP-890), every commit or abort
// bumps the epoch, so that a late request cannot affect a later transaction.
//
// ProduceRules, OffsetRules and Verification hold the partition leader's logic, without I/O: they decide which batches
// and offset commits must be verified, and what the coordinator's response means for the append. Admission sends the
// verification requests to the coordinator, which may be on any broker.
//
// If a partition loses a marker with a part of its log, no coordinator writes it again. On the partition's leader,
// LostMarkers asks the coordinators through a Finder whether the transaction is still open, and ends it otherwise.
//
// A partition that was mirrored or imported may remember a higher coordinator epoch than this cluster has reached. The
// coordinator then has its own epoch raised; see coordinator_epoch.go.
//
// # Delayed requests
//
// A request may arrive while the transaction's markers are still being written. Kafka returns CONCURRENT_TRANSACTIONS
// immediately. This coordinator delays the request until the markers are written, for at most Limits.MaxDelayMillis. On
// a standalone broker, writing the markers takes microseconds.
//
// EndTxn responds once the markers are written, but no later than Limits.EndTxnWaitMillis after the decision was
// committed. Unless that timeout expires, read_committed consumers see the records as soon as the commit is
// acknowledged. On a standalone broker with fsync enabled, EndTxn doesn't wait for the markers to be flushed, and
// consumers see the records slightly later. InitProducerId aborts an ongoing transaction, waits for its markers in the
// same way, and then continues.
//
// # Limits
//
// Limits caps the transactional IDs per shard, and the partitions and delayed requests per transaction.
// transaction.max.timeout.ms limits how long a transaction may stay open, and transactional.id.expiration.ms limits how
// long an ID may be idle.
//
// IDs such as TXN-13 refer to the rules in docs/contributing/kafka-rules.md.
package txncoord
