// Package txncoord is the transaction coordinator (KIP-98, KIP-360, KIP-588, KIP-890). Shard is its core: a
// coord.Machine that holds the transactional IDs of one partition of __transaction_state. Service is the shell around
// it: it finds the shard for a request, gets producer IDs, and writes markers.
//
// # A transaction's life
//
//	Empty, CompleteCommit, CompleteAbort --add partitions--> Ongoing --end, timeout, fence--> PrepareCommit, PrepareAbort
//	PrepareCommit --all markers committed--> CompleteCommit;  PrepareAbort --all markers committed--> CompleteAbort
//
// Every change is a record in __transaction_state, in Kafka's format. A request gets its response once its record is
// committed. The markers of a decision (PrepareCommit or PrepareAbort) are written only after its record is committed.
// The transaction becomes complete only after every marker is committed in its partition. So a new coordinator finds
// every decision whose markers may be missing, and writes them again. Writing a marker twice does no harm.
//
// A standalone broker omits some of these records, and syncs fewer: see unwritten. So a small transaction of the second
// protocol that follows another one takes one record here. It waits for two syncs: that of its own records, with the
// marker of the transaction before, and that of its decision.
//
// Clients use one of two protocols; the request's version determines which. In the first (EndTxn below version 5), many
// transactions share an epoch. So a partition's leader asks the coordinator whether the first write belongs to the
// current transaction (verification). In the second (KIP-890), each end raises the epoch, so that no late request can
// touch a later transaction.
//
// ProduceRules, OffsetRules and Verification are cores for the partition's leader: they decide which batches and
// offsets need the coordinator, and what its response means for the append. Admission is the shell that queries the
// coordinator, on whichever broker it is.
//
// # What waits
//
// A request may find that the transaction's markers are still being written. Kafka returns CONCURRENT_TRANSACTIONS
// immediately. This coordinator parks the request until they are written, for Limits.MaxDelayMillis at most; on a
// single node that takes microseconds.
//
// EndTxn responds when the markers are written, but at the latest Limits.EndTxnWaitMillis after the decision was
// committed. So a consumer that reads committed records finds them as soon as the commit is acknowledged, unless that
// wait ran out. Where markers must be synced and the broker is standalone, EndTxn doesn't wait for that sync, and
// consumers find the records a little later. InitProducerId aborts an open transaction, waits for its markers in the
// same way, and continues.
//
// # Bounds
//
// Limits bounds the transactional IDs of a shard, the partitions of a transaction and its parked requests.
// transaction.max.timeout.ms bounds how long a transaction may stay open, and transactional.id.expiration.ms how long
// an ID may be idle.
package txncoord
